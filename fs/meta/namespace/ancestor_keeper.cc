#include "fs/meta/namespace/ancestor_keeper.h"

#include <algorithm>
#include <utility>

#include "fs/meta/model/change_set.h"
#include "fs/meta/model/conflict.h"
#include "fs/meta/model/keys.h"

namespace kvfs::fs {

bool AncestorKeeper::GoesOn(const pb::Inode& before, const LoadedInode& after, uint64_t branch) {
  const pb::Inode now = AncestryOf(after.record);
  const Ino ino = now.ino();
  std::lock_guard lock(mutex_);
  return std::exchange(latest_[ino % latest_.size()], {ino, RevisionOf(now), branch}) ==
         Published{ino, RevisionOf(AncestryOf(before)), branch};
}

bool AncestorKeeper::IsWorthKeeping(const pb::Inode& before, const LoadedInode& after,
                                    uint64_t branch) {
  const bool goes_on = GoesOn(before, after, branch);
  // Blocks of an overlay, which a lone mount has left, go with the publish that replaces them.
  if (before.size() == 0 || before.content().overlay() != 0) {
    return false;
  }
  if (branch != kBranchInTouch) {
    return !goes_on;
  }
  // A link may have failed unnoticed, so any save can conflict. Each ancestor costs a background
  // job, which is affordable at the pace of people but not at that of programs.
  constexpr int64_t kMicrosEach = 500'000;
  constexpr int64_t kBurst = 32;
  const int64_t now = clock_->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  const int64_t spent = std::max(allowance_spent_micros_, now) + kMicrosEach;
  const bool is_allowed = spent - now <= kBurst * kMicrosEach;
  allowance_spent_micros_ = is_allowed ? spent : allowance_spent_micros_;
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
