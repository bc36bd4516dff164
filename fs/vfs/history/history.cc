#include "fs/vfs/history/history.h"

#include <algorithm>
#include <map>
#include "fs/meta/model/posix.h"
#include "fs/vfs/history/entry_walk.h"
#include "fs/vfs/history/versions.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs::history {
namespace {

constexpr env::JobKind kHistoryJob{"history", "expire the history"};
constexpr env::JobKind kVersionJob{"history-version", "keep a file's version before it changes"};

// The other entries only serve a rewind. A removed directory has one under its name too.
bool IsVersion(const StoredEntry& one) {
  return one.entry.cause() != Entry::NAMED &&
         !(one.entry.has_directory() && one.entry.cause() == Entry::DELETED);
}

}  // namespace

void History::Report(Errno outcome) const {
  // Without history, the other jobs say enough about a store that does not answer.
  const env::Job job(parts_.jobs, kHistoryJob);
  if (parts_.recorder->is_on() || !env::IsUnanswered(ToJobStatus(outcome))) {
    job.Report(ToJobStatus(outcome), 5 * kSecond);
  }
}

Task<void> History::Reload() {
  const auto setting = co_await parts_.recorder->LoadSetting();
  Report(setting.ok() ? Errno() : setting.error());
}

Task<void> History::BeforeChange(InodeRef ref, Entry::Cause cause) {
  if (parts_.recorder->is_on()) {
    const Errno kept = co_await KeepVersion(&parts_, ref, cause, false);
    const bool is_moot = kept == Errno(ENOENT) || kept == Errno(ESTALE) || kept == Errno(ENOSPC);
    env::Job(parts_.jobs, kVersionJob).Report(ToJobStatus(is_moot ? Errno() : kept), 0);
  }
}

Task<void> History::MakeRoom(uint64_t bytes) {
  const Errno made = co_await retention_.MakeRoom(bytes);
  if (!made.ok()) {
    Report(made);
  }
}

Task<int64_t> History::RunUpkeep() {
  const FsResult<int64_t> pause = co_await retention_.Run();
  Report(pause.ok() ? Errno() : pause.error());
  co_return pause.ok() ? *pause : env::BackOff(parts_.jobs);
}

Task<void> History::Flush() {
  const Errno flushed = co_await parts_.recorder->Flush();
  Report(flushed);
}

Task<FsResult<std::optional<pb::HistorySetting>>> History::Reach() {
  KVFS_CO_ASSIGN_OR_RETURN(auto setting, co_await parts_.recorder->LoadSetting());
  if (setting.has_value()) {
    KVFS_CO_ASSIGN_OR_RETURN(const int64_t horizon, co_await ReadHorizon(parts_.client));
    setting->set_since(std::max(
        {setting->since(), horizon, WallMicros(parts_.env.clock) - setting->keep_micros()}));
  }
  co_return setting;
}

Task<FsResult<Usage>> History::Measure() {
  co_await Flush();
  co_return co_await MeasureUsage(parts_.client);
}

Task<Errno> History::SetPeriod(int64_t keep_micros) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto before, co_await Reach());
  pb::HistorySetting setting;
  setting.set_keep_micros(keep_micros);
  setting.set_since(before.has_value() ? before->since() : WallMicros(parts_.env.clock));
  ChangeSet changes;
  changes.AllowReserve();
  changes.Put(kRootIno, SettingItem().ck, setting.SerializeAsString());
  const Errno committed = co_await changes.Commit(parts_.client);
  KVFS_CO_RETURN_IF_ERROR(committed);
  co_await Reload();
  parts_.run_jobs_soon();
  co_return ToErrno(co_await parts_.client->Sync());
}

Task<FsResult<History::Listing>> History::List(Bytes path, Credentials reader, size_t limit) {
  Listing listing;
  std::multimap<int64_t, std::pair<Bytes, Entry>> newest;
  EntryWalk walk(parts_.client, parts_.names, reader,
                 [&](const Bytes* where, const Entries* entries) -> Task<Errno> {
                   for (const StoredEntry& one : *entries) {
                     if (IsVersion(one)) {
                       newest.emplace(one.entry.until(), std::pair(*where, one.entry));
                       if (++listing.count > limit) {
                         newest.erase(newest.begin());
                       }
                     }
                   }
                   co_return Errno();
                 });
  const Errno walked = co_await walk.Run(path);
  KVFS_CO_RETURN_IF_ERROR(walked);
  for (auto& [until, version] : newest) {
    listing.newest.push_back(std::move(version));
  }
  co_return listing;
}

Task<FsResult<uint64_t>> History::Purge(Bytes path, Credentials reader) {
  co_await Flush();
  uint64_t count = 0;
  EntryWalk walk(parts_.client, parts_.names, reader, [&](const Bytes*, const Entries* entries) {
    count += std::ranges::count_if(*entries, IsVersion);
    return history::Purge(&parts_, entries);
  });
  const Errno walked = co_await walk.Run(path);
  parts_.run_jobs_soon();
  KVFS_CO_RETURN_IF_ERROR(walked);
  const Status synced = co_await parts_.client->Sync();
  KVFS_CO_RETURN_IF_ERROR(ToErrno(synced));
  co_return count;
}

Task<FsResult<History::Piece>> History::Read(Bytes path, Credentials reader, int64_t at,
                                             uint64_t offset) {
  constexpr uint64_t kPieceBytes = 4U << 20;
  PastTree tree(parts_.client, parts_.names, reader, at);
  const std::vector<Bytes> names = SplitPath(path);
  KVFS_CO_ASSIGN_OR_RETURN(const auto chain, co_await tree.Resolve(names));
  const PastFile& file = chain.back();
  if (chain.size() <= names.size()) {
    co_return Errno(ENOENT);
  }
  if (!S_ISREG(file.source.record.mode()) || !tree.MayRead(file.source.record)) {
    co_return Errno(S_ISREG(file.source.record.mode()) ? EACCES : EINVAL);
  }
  Restorer restorer(&parts_, false);
  KVFS_CO_ASSIGN_OR_RETURN(Bytes bytes,
                           co_await restorer.Read(&file, offset, offset + kPieceBytes));
  co_return Piece{std::move(bytes), file.since, file.is_exact};
}

Task<Errno> History::Rewind(const RewindRequest* request, int64_t* began) {
  const Errno published = co_await parts_.files->PublishAll();
  KVFS_CO_RETURN_IF_ERROR(published);
  // A whole millisecond, which is short to type, and earlier than all that follows.
  *began = (parts_.recorder->Now() / 1000 + 1) * 1000;
  co_await env::SleepFor(parts_.env.scheduler, *began + 1000 - WallMicros(parts_.env.clock));
  Rewinder rewinder(&parts_, request);
  const Errno done = co_await rewinder.Run();
  parts_.run_jobs_soon();
  const Status synced = co_await parts_.client->Sync();
  co_return done.ok() ? ToErrno(synced) : done;
}

}  // namespace kvfs::fs::history
