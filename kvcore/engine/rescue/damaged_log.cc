#include "kvcore/engine/rescue/damaged_log.h"

#include <algorithm>
#include <optional>
#include <set>

#include "kvcore/base/coding.h"
#include "kvcore/engine/db/store_key.h"
#include "kvcore/engine/rescue/open_damaged.h"
#include "kvcore/engine/util/file_names.h"
#include "kvcore/engine/wal/log_reader.h"

namespace kvfs::engine {
namespace {

// `bytes` stand at `offset` of a log. Their headers are believed if the lengths add up.
uint64_t CountBatches(ByteView bytes, uint64_t offset) {
  constexpr uint64_t kSmallestCommitBytes = 200;
  constexpr size_t kLengthAt = 4;
  constexpr size_t kTypeAt = 6;
  const uint64_t end = offset + bytes.size();
  uint64_t count = 0;
  uint64_t at = RecordStart(offset);
  while (at + kLogHeaderBytes <= end) {
    const char* const header = bytes.data() + (at - offset);
    const auto type = static_cast<FragmentType>(header[kTypeAt]);
    if (type == FragmentType::kFull || type == FragmentType::kLast) {
      ++count;
    }
    at = RecordStart(at + kLogHeaderBytes + DecodeFixed<uint16_t>(header + kLengthAt));
  }
  const bool adds_up = count > 0 && at == RecordStart(end);
  return adds_up ? count : 1 + (bytes.size() / kSmallestCommitBytes);
}

Result<LogGap> ReadGap(env::FileSystem* files, const std::string& path, uint64_t begin,
                       uint64_t end) {
  LogGap gap;
  KVFS_ASSIGN_OR_RETURN(const auto file, files->OpenRandomAccess(path));
  KVFS_RETURN_IF_ERROR(file->ReadAt(begin, end - begin, &gap.bytes));
  gap.batches = CountBatches(gap.bytes, begin);
  return gap;
}

// Tells the damage that has cost writes from that in a spare log, or in a record without writes.
class GapFilter {
 public:
  GapFilter(std::optional<Position> replayed, const LoggedWriteVisitor& visitor)
      : replayed_(replayed.value_or(0)), last_(replayed), visitor_(visitor) {}

  Status OnGap(const LogGap& gap) {
    pending_.push_back(gap);
    return Status::Ok();
  }

  Status OnBatch(const LogPayload& batch) {
    const bool skips_writes =
        last_.has_value() ? batch.first_sequence > *last_ + 1 : !pending_.empty();
    if (skips_writes) {
      KVFS_RETURN_IF_ERROR(ReportPending());
    }
    is_explained_ = is_explained_ || !pending_.empty();
    pending_.clear();
    last_ = std::max(last_.value_or(0), batch.first_sequence + batch.count - 1);
    for (BatchReader writes(batch.batch); writes.Next();) {
      KVFS_RETURN_IF_ERROR(visitor_.on_write(writes.entry(), batch.first_sequence <= replayed_));
    }
    return Status::Ok();
  }

  // If nothing else explains why the engine's replay has failed, the last log was cut short.
  Status Finish(bool has_replay_failed) {
    const bool is_end_lost = !pending_.empty() || (has_replay_failed && !is_explained_);
    return is_end_lost ? ReportPending() : Status::Ok();
  }

 private:
  Status ReportPending() {
    is_explained_ = true;
    if (pending_.empty()) {
      return visitor_.on_gap(LogGap());
    }
    for (const LogGap& gap : pending_) {
      KVFS_RETURN_IF_ERROR(visitor_.on_gap(gap));
    }
    return Status::Ok();
  }

  const Position replayed_;
  std::optional<Position> last_;  // the latest write so far
  const LoggedWriteVisitor& visitor_;
  std::vector<LogGap> pending_;  // the damage since the last batch
  bool is_explained_ = false;
};

}  // namespace

Status WalkLog(env::FileSystem* files, const std::string& directory, uint64_t number,
               const std::shared_ptr<const Cipher>& cipher, const LogVisitor& visitor) {
  const std::string path = FilePath(directory, FileKind::kLog, number);
  KVFS_ASSIGN_OR_RETURN(auto file, files->OpenRandomAccess(path));
  LogReader log(std::move(file), path, number, cipher);
  Bytes record;
  for (uint64_t offset = 0;;) {
    const uint64_t begin = log.EndOffset();
    const Result<bool> is_read = log.ReadRecord(&record, &offset);
    if (is_read.status().code() == Code::kCorruption) {
      KVFS_RETURN_IF_ERROR(log.SkipDamage());
    } else if (!is_read.ok() || !*is_read) {
      return is_read.status();
    } else if (record.empty()) {
      continue;  // it only says how far the log is synced
    } else if (LogPayload batch; DecodeLogPayload(record, &batch).ok()) {
      KVFS_RETURN_IF_ERROR(visitor.on_batch(batch));
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const LogGap gap, ReadGap(files, path, begin, log.EndOffset()));
    KVFS_RETURN_IF_ERROR(visitor.on_gap(gap));
  }
}

Status ReplayDamagedLogs(Options options, env::Env env, const std::string& directory,
                         const LoggedWriteVisitor& visitor) {
  options.skips_damage = true;
  std::optional<Position> replayed;
  bool has_replay_failed = false;
  if (const auto db = OpenDamaged(options, env, directory); db.ok()) {
    replayed = (*db)->LastPosition();
    has_replay_failed = !(*db)->GetStats().background_error.ok();
  } else if (db.status().code() != Code::kCorruption) {
    return db.status();
  }
  KVFS_ASSIGN_OR_RETURN(const auto cipher,
                        OpenCipher(env.files, directory, options.encryption_key.get()));
  KVFS_ASSIGN_OR_RETURN(const auto names, env.files->List(directory));
  std::set<uint64_t> logs;
  for (const std::string& name : names) {
    const auto file = ParseFileName(name);
    if (file.has_value() && file->kind == FileKind::kLog) {
      logs.insert(file->number);
    }
  }
  if (logs.empty() && !replayed.has_value()) {  // a store that has been opened has one
    return visitor.on_gap(LogGap());
  }
  const auto is_damaged = [&](uint64_t number) {
    const std::string path = FilePath(directory, FileKind::kLog, number);
    return !ScanLog(env.files, path, number, cipher).ok();
  };
  // What follows a torn tail was never durable, and may name content that a power loss has taken.
  if (!has_replay_failed && std::ranges::none_of(logs, is_damaged)) {
    return Status::Ok();
  }
  GapFilter filter(replayed, visitor);
  const LogVisitor filtered{.on_batch = std::bind_front(&GapFilter::OnBatch, &filter),
                            .on_gap = std::bind_front(&GapFilter::OnGap, &filter)};
  for (const uint64_t number : logs) {
    KVFS_RETURN_IF_ERROR(WalkLog(env.files, directory, number, cipher, filtered));
  }
  return filter.Finish(has_replay_failed);
}

}  // namespace kvfs::engine
