#include "fs/history/restore/object_keeper.h"

#include <algorithm>

#include "fs/model/program_names.h"
#include "fs/names/paths.h"
#include "fs/programs/unit_keeper.h"
#include "kvcore/api/local_replica.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::history {
namespace {

constexpr ByteView kGitWorkPk = "G";
constexpr ByteView kGitWorkTag = "\x56";

// The item's value.
struct GitWork {
  uint64_t node = 0;     // the writer
  uint64_t last_gc = 0;  // the time of the latest `git gc` that it knew of
};

Bytes GitWorkKey(Ino repository) {
  Bytes key(kGitWorkTag);
  PutBigEndian64(&key, repository);
  return key;
}

GitWork ParseGitWork(ByteView value) {
  GitWork work;
  return GetBigEndian64(&value, &work.node) && GetBigEndian64(&value, &work.last_gc) ? work
                                                                                     : GitWork();
}

}  // namespace

Task<FsResult<std::optional<InodeRef>>> ObjectKeeper::RepositoryOf(InodeRef directory,
                                                                   Bytes name) const {
  if (name == git::kGcPidName || name == git::kHeadName) {  // HEAD, since it may be detached
    KVFS_CO_ASSIGN_OR_RETURN(const InodeRef common,
                             co_await parts_.git->CommonDirectory(directory));
    KVFS_CO_ASSIGN_OR_RETURN(const auto objects, co_await parts_.git->Find(common, "objects"));
    co_return objects.has_value() ? std::optional(common) : std::nullopt;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto ref, co_await parts_.git->RefAt(directory, std::move(name)));
  co_return ref.has_value() ? std::optional(ref->repository) : std::nullopt;
}

Task<Errno> ObjectKeeper::AfterUpdate(InodeRef directory, Bytes name) {
  const client::LocalReplica* const replica = parts_.client->local_replica();
  if (replica == nullptr) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto repository, co_await RepositoryOf(directory, name));
  if (!repository.has_value()) {
    co_return Errno();
  }
  const client::ItemKey key{Bytes(kGitWorkPk), GitWorkKey(repository->ino)};
  const auto earlier = co_await parts_.client->Get(key);
  KVFS_CO_RETURN_IF_ERROR(ToErrno(earlier.status()));
  uint64_t last_gc = name == git::kGcPidName ? parts_.client->Now() : 0;
  for (size_t i = 0; earlier->has_value() && i < (*earlier)->siblings.size(); ++i) {
    last_gc = std::max(last_gc, ParseGitWork((*earlier)->siblings[i].value).last_gc);
  }
  Bytes value;
  PutBigEndian64(&value, replica->node_id());
  PutBigEndian64(&value, last_gc);
  client::Commit commit;
  commit.txns.emplace_back().pk = key.pk;
  commit.txns.back().writes.push_back({client::Write::Kind::kPut, key.ck, std::move(value)});
  const client::CommitResult result = co_await parts_.client->Submit(std::move(commit));
  co_return ToErrno(result.status);
}

bool ObjectKeeper::Note(const std::vector<client::Change>& changes) {
  bool has_news = false;
  for (const client::Change& change : changes) {
    if (change.pk != kGitWorkPk) {
      continue;
    }
    for (ByteView ck : change.cks) {
      const bool has_tag = ck.starts_with(kGitWorkTag);
      ck.remove_prefix(has_tag ? kGitWorkTag.size() : ck.size());
      if (Ino repository = 0; GetBigEndian64(&ck, &repository)) {
        const std::lock_guard lock(mutex_);
        due_.insert(repository);
        has_news = true;
      }
    }
  }
  return has_news;
}

Task<Errno> ObjectKeeper::Run() {
  std::set<Ino> due;
  {
    const std::lock_guard lock(mutex_);
    due.swap(due_);
  }
  Errno first;
  for (const Ino repository : due) {
    const Errno done = co_await Restore(repository);
    if (!done.ok() && done != Errno(ENOENT)) {  // else it is gone
      first = first.ok() && done != kRetry ? done : first;
      const std::lock_guard lock(mutex_);
      due_.insert(repository);
    }
  }
  co_return first;
}

// Fails with kRetry while changes arrive, since the deletions follow the item.
Task<Errno> ObjectKeeper::Restore(Ino repository) {
  client::LocalReplica* const replica = parts_.client->local_replica();
  const client::ItemKey key{Bytes(kGitWorkPk), GitWorkKey(repository)};
  const auto item = co_await parts_.client->Get(key);
  KVFS_CO_RETURN_IF_ERROR(ToErrno(item.status()));
  if (!item->has_value() || !parts_.recorder->uses_moments()) {
    co_return Errno();
  }
  const auto& siblings = (*item)->siblings;
  const auto own = std::ranges::find_if(siblings, [replica](const versioning::Sibling& one) {
    return ParseGitWork(one.value).node == replica->node_id();
  });
  const auto has_other_gc = [&own](const versioning::Sibling& other) {
    return ParseGitWork(other.value).last_gc != ParseGitWork(own->value).last_gc;
  };
  // Siblings that differ in that time mean a `git gc` that one side did not know of. It may have
  // pruned objects that the other side has built on, so each writer brings back its own.
  if (own == siblings.end() || std::ranges::none_of(siblings, has_other_gc)) {
    co_return Errno();
  }
  const bool has_all = co_await replica->AwaitIncoming(kIncomingMicros);
  if (!has_all) {
    co_return kRetry;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                           co_await PathOfDirectory(parts_.client, repository));
  Errno failed;
  // A rewind to a directory fills it, and replaces nothing.
  RewindRequest request{.path = path + "/objects",
                        .at = client::MillisOf(own->time) * 1000,
                        .before_merge = true,
                        .to = path + "/objects"};
  request.report = [&failed](const RewindAction& step) {
    if (step.kind == RewindAction::Kind::kFailed && step.error != Errno(EEXIST)) {
      failed = step.error;
    }
  };
  History::Rewound outcome;
  const Errno done = co_await parts_.history->Rewind(&request, &outcome);
  co_return done.ok() ? failed : done;
}

}  // namespace kvfs::fs::history
