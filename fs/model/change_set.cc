#include "fs/model/change_set.h"

#include <utility>

namespace kvfs::fs {

size_t ChangeSet::OnPk(Bytes pk) {
  for (size_t i = 0; i < commit_.txns.size(); ++i) {
    if (commit_.txns[i].pk == pk) {
      return i;
    }
  }
  commit_.txns.push_back({.pk = std::move(pk), .asserts = {}, .writes = {}});
  otherwise_.emplace_back();
  return commit_.txns.size() - 1;
}

void ChangeSet::AddAssert(Ino home, client::Assert assertion, Errno otherwise) {
  const size_t txn = On(home);
  commit_.txns[txn].asserts.push_back(std::move(assertion));
  otherwise_[txn].push_back(otherwise);
}

void ChangeSet::AssertAbsent(Ino home, Bytes ck, Errno otherwise) {
  AddAssert(home, {.kind = client::Assert::Kind::kAbsent, .ck = std::move(ck), .version = {}},
            otherwise);
}

void ChangeSet::AssertPresent(Ino home, Bytes ck, Errno otherwise) {
  AddAssert(home, {.kind = client::Assert::Kind::kPresent, .ck = std::move(ck), .version = {}},
            otherwise);
}

void ChangeSet::AssertVersion(Ino home, Bytes ck, client::VersionId version) {
  AddAssert(home, {.kind = client::Assert::Kind::kVersion, .ck = std::move(ck), .version = version},
            kRetry);
}

void ChangeSet::AssertNoneWithPrefix(Ino home, Bytes prefix, Errno otherwise) {
  AddAssert(home,
            {.kind = client::Assert::Kind::kPrefixEmpty, .ck = std::move(prefix), .version = {}},
            otherwise);
}

void ChangeSet::Put(Ino home, Bytes ck, Bytes value) {
  commit_.txns[On(home)].writes.push_back(
      {.kind = client::Write::Kind::kPut, .ck = std::move(ck), .value = std::move(value)});
}

void ChangeSet::Erase(Ino home, Bytes ck) {
  commit_.txns[On(home)].writes.push_back(
      {.kind = client::Write::Kind::kErase, .ck = std::move(ck), .value = {}});
}

void ChangeSet::PutRealm(Ino home, Ino realm) {
  if (realm == 0) {
    Erase(home, keys::Realm());
  } else {
    Put(home, keys::Realm(), client::EncodeRealm(realm));
  }
}

void ChangeSet::AssertRealm(Ino home, Ino realm) {
  if (realm == 0) {
    AssertAbsent(home, keys::Realm());
  } else {
    AssertPresent(home, keys::Realm());
  }
}

void ChangeSet::PutWork(Ino home, client::WorkKey key, Bytes value) {
  commit_.txns[On(home)].work_puts.emplace_back(std::move(key), std::move(value));
}

void ChangeSet::EraseWork(Ino home, client::WorkKey key) {
  commit_.txns[On(home)].work_erases.push_back(std::move(key));
}

void ChangeSet::EraseWorkOfKey(Bytes pk, client::WorkKey key) {
  const size_t txn = OnPk(std::move(pk));
  commit_.txns[txn].work_erases.push_back(std::move(key));
}

void ChangeSet::PutNote(Bytes ck, Bytes value) {
  notes_.push_back(
      {.kind = client::Write::Kind::kPut, .ck = std::move(ck), .value = std::move(value)});
}

void ChangeSet::Update(const LoadedInode& loaded) {
  in_conflict_ |= loaded.in_conflict;
  is_frozen_ |= loaded.record.is_frozen();
  if (!RecordFits(loaded.record)) {
    record_too_large_ = true;
    return;
  }
  AddAssert(loaded.ref.home, AssertRecord(loaded), kRetry);
  commit_.txns[On(loaded.ref.home)].writes.push_back(PutRecord(loaded));
}

void ChangeSet::EraseRecord(const LoadedInode& loaded) {
  in_conflict_ |= loaded.in_conflict;
  is_frozen_ |= loaded.record.is_frozen();
  AddAssert(loaded.ref.home, AssertRecord(loaded), kRetry);
  commit_.txns[On(loaded.ref.home)].writes.push_back(fs::EraseRecord(loaded));
}

void ChangeSet::TouchDirectory(Ino home, TimeSpec now, client::HybridTime set_at) {
  commit_.txns[On(home)].writes.push_back(PutDirectoryTimes(now, set_at));
}

uint64_t BranchOf(const client::CommitResult& result, client::Client* client) {
  if (result.degraded && !result.versions.empty()) {
    return result.versions.front().high;
  }
  const client::LocalReplica* const replica = client->local_replica();
  if (replica == nullptr || client->ReplicasOf(keys::DirectoryPk(kRootIno)) < 2) {
    return 0;
  }
  const uint64_t isolation = replica->isolation();
  return isolation != 0 ? isolation : kBranchInTouch;
}

Task<Errno> ChangeSet::Commit(client::Client* client) {
  if (record_too_large_) {
    co_return EIO;
  }
  if (is_frozen_ && !may_change_frozen_) {
    co_return EROFS;
  }
  if (in_conflict_) {
    co_return kUnresolved;
  }
  for (client::Write& note : notes_) {
    const size_t txn = OnPk(keys::ConflictsPk(client->info().realm));
    commit_.txns[txn].writes.push_back(std::move(note));
  }
  client::CommitResult result = co_await client->Submit(std::move(commit_));
  if (result.status.code() != Code::kConflict) {
    branch_ = result.status.ok() ? BranchOf(result, client) : 0;
    co_return ToErrno(result.status);
  }
  if (result.failed_txn < otherwise_.size() &&
      result.failed_assert < otherwise_[result.failed_txn].size()) {
    co_return otherwise_[result.failed_txn][result.failed_assert];
  }
  co_return kRetry;
}

}  // namespace kvfs::fs
