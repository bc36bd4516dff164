// ChangeSet: one change of the filesystem while it is put together: transactions on
// the partition keys of one or several directories, and what it means for the caller
// when one of their asserts does not hold.
//
// Built and committed by one coroutine; no synchronisation.
#pragma once

#include <vector>

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "fs/model/types.h"
#include "kvcore/base/task.h"
#include "kvcore/api/client.h"

namespace kvfs::fs {

// What an assert answers when somebody changed what was read: read again and retry.
inline constexpr Errno kRetry = EAGAIN;
// An item has several siblings, and what becomes of them cannot be written down now.
inline constexpr Errno kUnresolved = ETIMEDOUT;

// The branch of a local-first commit while all machines seem to be reachable.
inline constexpr uint64_t kBranchInTouch = UINT64_MAX;
// As ChangeSet::branch(), for any commit that has succeeded.
uint64_t BranchOf(const client::CommitResult& result, client::Client* client);

class ChangeSet {
 public:
  // The directory whose transaction decides the outcome is the one named first.
  void AssertAbsent(Ino home, Bytes ck, Errno otherwise = kRetry);
  void AssertPresent(Ino home, Bytes ck, Errno otherwise = kRetry);
  void AssertVersion(Ino home, Bytes ck, client::VersionId version);
  void AssertNoneWithPrefix(Ino home, Bytes prefix, Errno otherwise = kRetry);
  void Put(Ino home, Bytes ck, Bytes value);
  void Erase(Ino home, Bytes ck);
  void PutWork(Ino home, client::WorkKey key, Bytes value = {});
  void EraseWork(Ino home, client::WorkKey key);
  void EraseWorkOfKey(Bytes pk, client::WorkKey key);

  // The record in the version loaded becomes `loaded.record`, or goes. One in conflict is left
  // alone: the commit answers kUnresolved, for a version that nobody has looked at would go too.
  void Update(const LoadedInode& loaded);
  void EraseRecord(const LoadedInode& loaded);
  // What people are told of a conflict: an item of keys::ConflictsPk.
  void PutNote(Bytes ck, Bytes value);
  void Drop(client::ChunkDrop drop) { commit_.drops.push_back(drop); }
  // An entry of the directory changed at `now`.
  void TouchDirectory(Ino home, TimeSpec now, client::HybridTime set_at);

  // The directory is being made.
  void SetNew(Ino home) { commit_.txns[On(home)].is_new_pk = true; }
  // Whether the directory's partition key does without a majority.
  void SetStrong(Ino home, bool strong) { commit_.txns[On(home)].set_strong = strong; }

  // The directory's partition key is of the realm from now on; 0: of none.
  void PutRealm(Ino home, Ino realm);
  // That it is of one still, or of none, as its record said.
  void AssertRealm(Ino home, Ino realm);

  // It is to be taken on a full disk, because it frees space.
  void AllowReserve() { commit_.may_use_reserve = true; }
  // It is not worth a conflict: ETIMEDOUT at once where no majority answers.
  void NeedMajority() { commit_.needs_majority = true; }
  // Commit() returns when the change is on the disk.
  void MakeDurable() { commit_.sync = true; }
  // Programs have seen the change already, so it ends no pause of the history.
  void MarkAsShown() { commit_.age_micros = INT64_MAX / 2; }
  // Also what lies in a snapshot; else the commit answers EROFS.
  void AllowFrozen() { may_change_frozen_ = true; }

  bool empty() const { return commit_.txns.empty() && notes_.empty(); }
  // Once. The errno of the assert that failed, or of the store.
  Task<Errno> Commit(client::Client* client);
  // After a commit that no majority has decided: a number for the period of isolation. Else 0.
  uint64_t branch() const { return branch_; }

 private:
  friend class ChangeBatch;

  size_t On(Ino home) { return OnPk(keys::DirectoryPk(home)); }
  size_t OnPk(Bytes pk);
  void AddAssert(Ino home, client::Assert assertion, Errno otherwise);

  client::Commit commit_;
  std::vector<std::vector<Errno>> otherwise_;  // per transaction and assert
  std::vector<client::Write> notes_;           // where they go the client says
  uint64_t branch_ = 0;
  bool record_too_large_ = false;
  bool in_conflict_ = false;
  bool is_frozen_ = false;
  bool may_change_frozen_ = false;
};

// Runs `attempt` (a callable returning a Task of FsResult or Errno) until it does not answer
// kRetry. Somebody else got on each time it does, so the bound is only met where the store
// misbehaves: EIO.
template <typename Attempt>
std::invoke_result_t<Attempt> RetryOnConflict(Attempt attempt) {
  constexpr int kMaxAttempts = 200;
  for (int i = 0; i < kMaxAttempts; ++i) {
    auto result = co_await attempt();
    if constexpr (std::is_same_v<decltype(result), Errno>) {
      if (result != kRetry) {
        co_return result;
      }
    } else {
      if (result.ok() || result.error() != kRetry) {
        co_return result;
      }
    }
  }
  co_return Errno(EIO);
}

// The same, at first with what was so a moment ago: `attempt` takes a Freshness, and asserts what
// it has read before it changes anything. An answer that may be owed to the age of that is asked
// for again. `first` is kRecent or kAnyAge.
template <typename Attempt>
std::invoke_result_t<Attempt, Freshness> RecentThenNow(Attempt attempt,
                                                       Freshness first = Freshness::kRecent) {
  auto recent = co_await attempt(first);
  if (recent.ok()) {
    co_return recent;
  }
  // An item of any age can be older than the kernel's name, or than a quota around it.
  const bool may_be_outdated = first == Freshness::kAnyAge &&
                               (recent.error() == Errno(ESTALE) || recent.error() == Errno(EXDEV));
  for (const Errno aged : {kRetry, Errno(ENOENT), Errno(EEXIST), Errno(ENOTEMPTY), Errno(ENOTDIR),
                           Errno(EISDIR), Errno(EINVAL), Errno(EMLINK)}) {
    if (may_be_outdated || recent.error() == aged) {
      auto now = co_await RetryOnConflict([&attempt] { return attempt(Freshness::kNow); });
      co_return now;
    }
  }
  co_return recent;
}

}  // namespace kvfs::fs
