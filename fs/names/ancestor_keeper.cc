#include "fs/names/ancestor_keeper.h"

#include <algorithm>
#include <utility>

#include "fs/model/change_set.h"
#include "fs/model/conflict.h"
#include "fs/model/keys.h"

namespace kvfs::fs {

bool AncestorKeeper::IsWorthKeeping(const pb::Inode& before, const LoadedInode& after,
                                    uint64_t branch) {
  const pb::Inode ancestry = AncestryOf(after.record);
  const Ino ino = ancestry.ino();
  const std::lock_guard lock(mutex_);
  Slot& slot = slots_[ino % slots_.size()];
  // Whether `before` was published into the same branch, so that no other side has seen it.
  const bool goes_on = std::exchange(slot.latest, {ino, RevisionOf(ancestry), branch}) ==
                       Published{ino, RevisionOf(AncestryOf(before)), branch};
  // Blocks of an overlay, which a lone mount has left, go with the publish that replaces them.
  // Databases and git's index cannot be merged line by line.
  if (before.size() == 0 || before.content().overlay() != 0 ||
      !before.family().companions().empty() || before.family().has_database() ||
      !before.edition().digest().empty()) {
    return false;
  }
  if (branch != kBranchInTouch || !goes_on) {
    slot.allowance_spent_micros = 0;
    return !goes_on;
  }
  // A link may have failed unnoticed, so any save can conflict. Of a file that a program rewrites
  // in a loop only some revisions are kept, and the resolver takes the nearest.
  constexpr int64_t kMicrosEach = 500'000;
  constexpr int64_t kBurst = 32;
  const int64_t now = clock_->MonotonicMicros();
  // Editors save whole files. A patch is from a log or an image, and travels again with the merge.
  const int64_t cost = kMicrosEach * (before.content().patch() != 0 ? 8 : 1);
  const int64_t spent = std::max(slot.allowance_spent_micros, now) + cost;
  const bool is_allowed = spent - now <= kBurst * kMicrosEach;
  slot.allowance_spent_micros = is_allowed ? spent : slot.allowance_spent_micros;
  return is_allowed;
}

Task<void> AncestorKeeper::KeepReplaced(const pb::Inode* before, const LoadedInode* after,
                                        uint64_t branch) {
  if (!IsWorthKeeping(*before, *after, branch)) {
    co_return;
  }
  std::shared_ptr<const Bytes> inline_before;
  if (HasInlineBytes(*before)) {
    const InodeRef ref{.ino = before->ino(), .home = before->home()};
    std::vector<client::ItemKey> wanted;
    wanted.push_back(keys::RecordItem(ref));
    wanted.emplace_back(keys::DirectoryPk(ref.home), keys::Inline(ref.ino));
    const auto items = co_await client_->GetMany(std::move(wanted));
    if (!items.ok() || !(*items)[0] || !(*items)[1]) {
      co_return;
    }
    // A file that was only renamed aside may have been written since.
    const auto record = DecodeInode((*items)[0]->value());
    auto bytes = InlineBytesOf(*before, *(*items)[1]);
    if (!record.ok() || RevisionOf(*record) != RevisionOf(*before) || !bytes) {
      co_return;
    }
    inline_before = std::make_shared<const Bytes>(std::move(*bytes));
  }
  co_await Save(before, std::move(inline_before), after, branch);
}

Task<void> AncestorKeeper::Keep(const pb::Inode* before, std::shared_ptr<const Bytes> inline_before,
                                const LoadedInode* after, uint64_t branch) {
  if (IsWorthKeeping(*before, *after, branch)) {
    co_await Save(before, std::move(inline_before), after, branch);
  }
}

Task<void> AncestorKeeper::Save(const pb::Inode* before, std::shared_ptr<const Bytes> inline_before,
                                const LoadedInode* after, uint64_t branch) {
  pb::Ancestor ancestor;
  ancestor.set_size(before->size());
  ancestor.set_allocated_bytes(before->allocated_bytes());
  *ancestor.mutable_content() = before->content();
  *ancestor.mutable_mtime() = before->mtime();
  if (inline_before != nullptr) {
    ancestor.set_inline_content(*inline_before);
  }
  const pb::Inode ancestry = AncestryOf(*before);
  const InodeRef ref{.ino = ancestry.ino(), .home = after->ref.home};
  ChangeSet changes;
  changes.Put(ref.home, keys::Ancestor(ref.ino, RevisionOf(ancestry)),
              ancestor.SerializeAsString());
  int64_t due_millis = clock_->WallNanos() / 1'000'000;
  if (branch == kBranchInTouch) {
    // The job merges the directory ahead of lagging replicas, which then cannot prune their
    // journals. All saves of one minute therefore share a job.
    constexpr int64_t kMinuteMillis = 60'000;
    due_millis = (due_millis / kMinuteMillis + 2) * kMinuteMillis;
  }
  changes.PutWork(ref.home, keys::Work(keys::WorkKind::kAncestors, ref, due_millis),
                  Bytes(ref.ino == after->ref.ino ? "" : kOfSuccessor));
  (void)co_await changes.Commit(client_);
}

}  // namespace kvfs::fs
