#include "fs/local/border_move.h"

#include "fs/local/node_copy.h"
#include "fs/local/staged_name.h"
#include "fs/local/vfs_sink.h"
#include "fs/model/posix.h"
#include "kvcore/base/hash.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {
namespace {

// A rename holds the kernel's lock on its directories, so it has to be short.
constexpr size_t kMaxRenamedEntries = 256;
constexpr uint64_t kMaxRenamedBytes = uint64_t{1} << 30;
constexpr size_t kMaxCrossingEntries = 2'000'000;

Side OtherSide(Side side) { return side == Side::kLocal ? Side::kShared : Side::kLocal; }

Bytes TemporaryNameFor(Side target, uint64_t number) {
  return (target == Side::kLocal ? ".kvfs-to-local-" : ".kvfs-to-shared-") + std::to_string(number);
}

}  // namespace

struct BorderMover::Plan {
  EntryName from;
  EntryName to;
  Side target = Side::kNone;
  RenameMode mode = RenameMode::kNoReplace;
  Bytes temporary;                              // the name under which the copy is built
  std::vector<TreeEntry> tree;                  // the source; each directory after its children
  std::vector<Side> sides;                      // of their copies
  std::shared_ptr<MovedInodes::OpenFile> open;  // if the source is one file, which is open
  // A program that copies the tree by itself may share files before their list has arrived.
  bool shares_list = false;

  // Whether it is one of Cross(), not of Rename().
  bool is_crossing() const { return from == to; }
};

Task<Errno> BorderMover::ReadSource(Plan* plan, HeldNode top) {
  // The kernel reports the last close of a file a moment after close(2) has returned.
  const int64_t deadline = env_.clock->MonotonicMicros() + 1'000'000;
  uint64_t bytes = 0;
  bool is_any_in_use = false;
  bool are_all_small = true;
  const TreeVisitor add = [&](const TreeEntry* entry) -> Task<Errno> {
    const Attr& attr = *entry->node;
    const auto is_in_use = [&] {
      return plan->open == nullptr &&
             (vfs_->IsOpen(attr.ino) || moved_->FindOpen(attr.ino) != nullptr);
    };
    while (is_in_use() && env_.clock->MonotonicMicros() < deadline) {
      co_await env::SleepFor(env_.scheduler, 500);
    }
    if (moved_->IsReplaced(attr.ino)) {
      co_return ESTALE;  // it stood for the copy of an earlier move
    }
    plan->tree.push_back(*entry);
    bytes += attr.size;
    if (plan->tree.size() > kMaxCrossingEntries || stop_) {
      co_return stop_ ? EINTR : E2BIG;
    }
    // An import has no other way to give the file its name.
    const bool fits = bytes <= kMaxRenamedBytes || ParseStagedName(plan->from.name).has_value();
    const bool is_small =
        plan->tree.size() <= kMaxRenamedEntries && fits &&
        (S_ISDIR(attr.mode) || (attr.nlink == 1 && (S_ISREG(attr.mode) || S_ISLNK(attr.mode))));
    is_any_in_use |= is_in_use();
    are_all_small &= is_small || plan->is_crossing();
    const bool may_share_list = plan->target == Side::kShared && !plan->is_crossing();
    plan->shares_list |= may_share_list && entry->name == kIgnoreFileName && S_ISDIR(top->mode);
    const bool goes_on = may_share_list || (!is_any_in_use && are_all_small);
    co_return attr.is_frozen ? EROFS : goes_on ? 0 : EXDEV;
  };
  const Errno walked = co_await WalkTree(vfs_, plan->from.parent, plan->from.name, &add, top);
  KVFS_CO_RETURN_IF_ERROR(walked);
  if (is_any_in_use || (!are_all_small && !plan->shares_list)) {
    co_return EXDEV;
  }
  KVFS_CO_ASSIGN_OR_RETURN(
      plan->sides,
      co_await border_->SidesFor(&plan->tree, plan->to, plan->target, plan->is_crossing()));
  co_return Errno();
}

Task<FsResult<HeldNode>> BorderMover::CopyNode(HeldNode source, Side side, EntryName place,
                                               HeldNode link) {
  Bytes target;
  if (S_ISLNK(source->mode)) {
    KVFS_CO_ASSIGN_OR_RETURN(target, co_await vfs_->ReadLink(source->ino));
  }
  const SidedVfs::Maker make = [&](Vfs* store, Ino at) {
    return link != nullptr ? store->Link(InoInStore(link->ino), at, place.name)
                           : vfs_sink::Make(store, at, place.name, *source, target);
  };
  KVFS_CO_ASSIGN_OR_RETURN(const HeldNode copy,
                           co_await HoldNode(vfs_, vfs_->MakeOn(side, place, make)));
  if (link == nullptr && S_ISREG(source->mode)) {
    const Errno copied = co_await CopyContent(vfs_, source.get(), copy->ino, &stop_);
    KVFS_CO_RETURN_IF_ERROR(copied);
  }
  co_return copy;
}

Task<FsResult<HeldNode>> BorderMover::Copy(const Plan* plan) {
  const std::vector<TreeEntry>& tree = plan->tree;
  std::vector<HeldNode> copies(tree.size());
  std::map<Ino, HeldNode> by_source;
  for (size_t i = tree.size(); i-- > 0;) {
    KVFS_CO_RETURN_IF_ERROR(Errno(stop_ ? EINTR : 0));
    EntryName place{plan->to.parent, plan->temporary};
    if (i + 1 < tree.size()) {
      place = {by_source.at(tree[i].parent)->ino, tree[i].name};
    }
    HeldNode& earlier = by_source[tree[i].node->ino];  // under another hard link
    if (earlier != nullptr && SideOf(earlier->ino) != plan->sides[i]) {
      earlier = nullptr;
    }
    KVFS_CO_ASSIGN_OR_RETURN(copies[i],
                             co_await CopyNode(tree[i].node, plan->sides[i], place, earlier));
    earlier = copies[i];
  }
  for (size_t i = 0; i < tree.size(); ++i) {
    const Errno copied = co_await CopyAttributes(vfs_, tree[i].node.get(), copies[i]->ino);
    KVFS_CO_RETURN_IF_ERROR(copied);
  }
  co_return copies.back();
}

Task<Errno> BorderMover::Seal(const Plan* plan) {
  for (const TreeEntry& entry : plan->tree) {
    const Attr& before = *entry.node;
    if (plan->open == nullptr) {
      moved_->MarkMoving(before.ino);
    }
    KVFS_CO_ASSIGN_OR_RETURN(const Attr now, co_await vfs_->PeekStored(before.ino));
    if ((plan->open == nullptr && vfs_->IsOpen(before.ino)) || now.ctime != before.ctime ||
        now.size != before.size) {
      co_return EXDEV;
    }
  }
  co_return Errno();
}

Task<Errno> BorderMover::RemoveSource(Plan* plan) {
  Errno done = co_await vfs_->FsyncDirectory(plan->to.parent);
  KVFS_CO_RETURN_IF_ERROR(done);
  if (plan->is_crossing() && plan->target == Side::kShared) {
    // A half-removed local directory would hide its complete copy.
    const EntryName aside{plan->from.parent, plan->temporary};
    done = co_await vfs_->RenameOn(Side::kLocal, plan->from, aside, RenameMode::kNoReplace);
    KVFS_CO_RETURN_IF_ERROR(done);
    plan->tree.back().name = aside.name;
  }
  for (const TreeEntry& entry : plan->tree) {
    const Attr& before = *entry.node;
    const EntryName name{entry.parent, entry.name};
    if (!IsLocalIno(before.ino) && !S_ISDIR(before.mode)) {
      // The seal does not stop other machines. Not by ctime, which removing a hard link changes.
      KVFS_CO_ASSIGN_OR_RETURN(const HeldNode now,
                               co_await HoldNode(vfs_, vfs_->LookUpOn(Side::kShared, name)));
      const bool is_same = now->ino == before.ino && now->mtime == before.mtime;
      KVFS_CO_RETURN_IF_ERROR(Errno(is_same ? 0 : EXDEV));
    }
    done = co_await vfs_->RemoveOn(SideOf(before.ino), name, S_ISDIR(before.mode));
    KVFS_CO_RETURN_IF_ERROR(done);
  }
  co_return Errno();
}

void BorderMover::Unseal(const Plan* plan, bool is_removed) {
  std::map<Ino, uint32_t> links;
  for (const TreeEntry& entry : plan->tree) {
    ++links[entry.node->ino];
  }
  for (const TreeEntry& entry : plan->tree) {
    const Attr& attr = *entry.node;
    const bool is_gone = S_ISDIR(attr.mode) || links[attr.ino] == attr.nlink;
    moved_->EndMove(attr.ino, is_removed && is_gone && plan->open == nullptr);
    if (!is_gone || !is_removed) {
      kernel_->With([&](KernelCache* kernel) { kernel->ForgetName(entry.parent, entry.name); });
    }
  }
  kernel_->With([&](KernelCache* kernel) {
    kernel->ForgetName(plan->to.parent, plan->temporary);
    kernel->ForgetName(plan->to.parent, plan->to.name);
  });
}

Task<Errno> BorderMover::Carry(Plan* plan) {
  const EntryName temporary{plan->to.parent, plan->temporary};
  const FsResult<HeldNode> copy = co_await Copy(plan);
  Errno done = copy.ok() ? Errno() : copy.error();
  env::AsyncMutex::Guard guard;
  FsResult<OpenReply> opened = Errno(EBADF);
  if (done.ok() && plan->open != nullptr) {
    guard = co_await plan->open->mutex.Lock();
    const Credentials root;
    opened = co_await vfs_->Open((*copy)->ino, O_RDWR, PathAttempt::kRepeated, root);
    done = opened.ok() ? Errno() : opened.error();
  }
  if (done.ok()) {
    done = co_await Seal(plan);
  }
  if (done.ok()) {
    done = co_await vfs_->RenameOn(plan->target, temporary, plan->to, plan->mode);
  }
  if (done.ok()) {
    done = co_await RemoveSource(plan);
  } else {
    (void)co_await RemoveTreeAt(vfs_, temporary.parent, temporary.name);  // `done` is the cause
  }
  if (opened.ok() && done.ok()) {
    moved_->Forward(plan->open.get(), *copy, opened->handle);
  } else if (opened.ok()) {
    (void)co_await vfs_->Release((*copy)->ino, opened->handle);  // nothing was written through it
  }
  Unseal(plan, done.ok());
  co_return done;
}

Task<Errno> BorderMover::Rename(EntryName from, EntryName to, Side target, RenameMode mode) {
  Plan plan{from, to, target, mode, TemporaryNameFor(target, env_.random->Next())};
  KVFS_CO_ASSIGN_OR_RETURN(HeldNode top,
                           co_await HoldNode(vfs_, vfs_->LookUpOn(OtherSide(target), from)));
  // In a local directory the kernel would keep the name, with the original's number, for a day.
  if (S_ISREG(top->mode) && vfs_->IsOpen(top->ino) && !IsLocalIno(to.parent)) {
    plan.open = moved_->AddOpen(top);
  }
  FsResult<HeldNode> source = top;
  if (plan.open != nullptr && !top->is_settled) {
    source = co_await CommitBuffered(vfs_, top);
  }
  Errno done = source.ok() ? Errno() : source.error();
  if (done.ok()) {
    done = co_await ReadSource(&plan, *source);
  }
  if (done.ok()) {
    done = co_await Carry(&plan);
  }
  if (plan.open != nullptr) {
    const Errno ended = co_await moved_->EndIfUnused(plan.open.get(), /*awaits_retries=*/false);
    done = done.ok() ? ended : done;
  }
  co_return done == Errno(EXDEV) && plan.shares_list ? Errno(EBUSY) : done;
}

Task<Errno> BorderMover::CheckCopy(const Plan* plan, HeldNode copy) {
  std::map<Ino, HeldNode> directories;
  for (size_t i = plan->tree.size(); i-- > 0;) {
    const TreeEntry& entry = plan->tree[i];
    if (!directories.empty()) {
      const auto found =
          co_await HoldNode(vfs_, vfs_->Lookup(directories.at(entry.parent)->ino, entry.name));
      if (!found.ok()) {
        co_return found.error() == Errno(ENOENT) ? Errno(EEXIST) : found.error();
      }
      copy = *found;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_same,
                             co_await HaveSameContent(vfs_, entry.node.get(), copy.get(), &stop_));
    KVFS_CO_RETURN_IF_ERROR(Errno(is_same ? 0 : EEXIST));
    if (S_ISDIR(copy->mode)) {
      directories[entry.node->ino] = copy;
    }
  }
  co_return Errno();
}

Task<Errno> BorderMover::CrossClaimed(Plan* plan, bool is_dry_run) {
  Errno done;
  if (!is_dry_run) {
    done = co_await RemoveTreeAt(vfs_, plan->to.parent, plan->temporary);
    KVFS_CO_RETURN_IF_ERROR(done);
  }
  const auto top = co_await HoldNode(vfs_, vfs_->LookUpOn(OtherSide(plan->target), plan->from));
  if (!top.ok()) {
    co_return top.error() == Errno(ENOENT) ? Errno() : top.error();
  }
  done = co_await ReadSource(plan, *top);
  KVFS_CO_RETURN_IF_ERROR(done);
  const auto copy = co_await HoldNode(vfs_, vfs_->LookUpOn(plan->target, plan->to));
  if (!copy.ok() && copy.error() == Errno(ENOENT) && !is_dry_run) {
    co_return co_await Carry(plan);
  }
  if (!copy.ok()) {
    co_return copy.error() == Errno(ENOENT) ? Errno() : copy.error();
  }
  done = co_await CheckCopy(plan, *copy);
  if (!done.ok() || is_dry_run) {
    co_return done;
  }
  done = co_await Seal(plan);
  if (done.ok()) {
    done = co_await RemoveSource(plan);
  }
  Unseal(plan, done.ok());
  co_return done;
}

Task<FsResult<BorderMover::Crossing>> BorderMover::Cross(EntryName entry, Side target,
                                                         bool is_dry_run) {
  if (const std::lock_guard lock(mutex_); !crossing_.insert(entry).second) {
    co_return Errno(EXDEV);
  }
  // The name depends on nothing else, so that a second attempt removes what the first has left.
  const SipHashKey machine{border_->parts().client->local_replica()->node_id()};
  Plan plan{entry, entry, target};
  plan.temporary = TemporaryNameFor(target, SipHash24(machine, entry.name));
  const Errno done = co_await CrossClaimed(&plan, is_dry_run);
  Crossing crossing{.is_needed = !plan.tree.empty()};
  for (size_t i = 0; i < plan.sides.size(); ++i) {
    if (const Attr& attr = *plan.tree[i].node; !S_ISDIR(attr.mode)) {
      const bool stays = SideOf(attr.ino) == plan.sides[i];
      ++(stays ? crossing.kept_files : crossing.files);
      crossing.bytes += stays ? 0 : attr.size;
    }
  }
  const std::lock_guard lock(mutex_);
  crossing_.erase(entry);
  KVFS_CO_RETURN_IF_ERROR(done);
  co_return crossing;
}

}  // namespace kvfs::fs
