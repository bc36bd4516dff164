#include "fs/history/restore/databases_in_use.h"

#include "fs/model/posix.h"
#include "fs/model/sqlite_format.h"

namespace kvfs::fs::history {
namespace {

// LevelDB and RocksDB hold it for as long as they have their directory open.
constexpr ByteView kDirectoryLockName = "LOCK";

struct Candidate {
  Bytes path;
  std::optional<InodeRef> ref{};  // if it is known
  bool is_database = false;       // false: only if its content says so
};
using Candidates = std::map<std::pair<Ino, Bytes>, Candidate>;  // by directory and name

// Adds the file, and those beside it that a program which uses it would have open.
void AddCandidates(const RewindAction& step, Candidates* candidates) {
  const size_t slash = step.path.rfind('/') + 1;
  const Bytes name = step.path.substr(slash);
  const auto add = [&](const Bytes& other) -> Candidate& {
    Candidate& candidate = (*candidates)[{step.directory, other}];
    candidate.path = step.path.substr(0, slash) + other;
    return candidate;
  };
  add(name).ref = step.displaced->ref;
  add(Bytes(kDirectoryLockName)).is_database = true;
  if (const auto companion = sqlite::ParseCompanion(name)) {
    add(companion->database).is_database = true;
  }
  for (const Bytes& lock : NamesBeside(name, FileRole::kLmdbLock)) {
    add(lock).is_database = true;
  }
}

Task<FsResult<bool>> IsSqliteDatabase(const Parts* parts, InodeRef ref) {
  KVFS_CO_ASSIGN_OR_RETURN(LoadedInode inode, co_await LoadInode(parts->client, ref));
  const PastFile file{.origin = ref, .source = std::move(inode)};
  Restorer reader(parts, parts->client, false);
  const FsResult<Bytes> head = co_await reader.Read(&file, 0, sqlite::kMagicBytes);
  co_return file.source.record.has_family() || (head.ok() && sqlite::IsDatabase(*head));
}

Task<FsResult<std::optional<FileInUse>>> FindFileInUse(const Parts* parts, bool is_undo,
                                                       Candidates candidates) {
  for (auto& [place, file] : candidates) {
    if (!file.ref.has_value()) {
      KVFS_CO_ASSIGN_OR_RETURN(const auto found, co_await FindPresent(parts->client, parts->names,
                                                                      place.first, place.second));
      if (!found.has_value() || !S_ISREG(found->record.mode())) {
        continue;
      }
      file.ref = found->ref;
    }
    // A program that has a database open would go on with files of two different times.
    if (parts->files->IsOpen(file.ref->ino)) {
      // What a program goes on writing to a replaced file is lost. Only a rewind accepts that.
      if (is_undo && parts->is_open_for_writing(file.ref->ino)) {
        co_return std::optional(FileInUse{file.path});
      }
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_sqlite, co_await IsSqliteDatabase(parts, *file.ref));
      if (file.is_database || is_sqlite) {
        co_return std::optional(FileInUse{file.path});
      }
    }
    KVFS_CO_ASSIGN_OR_RETURN(const auto machine, co_await parts->locked_on(*file.ref));
    if (machine.has_value()) {
      co_return std::optional(FileInUse{file.path, machine});
    }
  }
  co_return std::optional<FileInUse>();
}

}  // namespace

Task<FsResult<Survey>> SurveyRewind(const Parts* parts, RewindRequest request, const Past* past) {
  Survey survey;
  Candidates candidates;
  request.is_dry_run = true;
  request.report = [&](const RewindAction& action) {
    if (action.kind == RewindAction::Kind::kRestored ||
        action.kind == RewindAction::Kind::kRemoved) {
      Bytes above = action.path.substr(0, action.path.rfind('/'));
      while (!above.empty() && survey.changed.insert(above).second) {
        above.resize(above.rfind('/'));
      }
    }
    if (action.displaced != nullptr && S_ISREG(action.displaced->record.mode())) {
      AddCandidates(action, &candidates);
    }
    survey.is_outdated |= action.error == kNotConfirmed;
  };
  Rewinder rewinder(parts, &request, past);
  KVFS_CO_RETURN_IF_ERROR(co_await rewinder.Run());
  KVFS_CO_ASSIGN_OR_RETURN(survey.in_use, co_await FindFileInUse(parts, past->selection != nullptr,
                                                                 std::move(candidates)));
  co_return survey;
}

}  // namespace kvfs::fs::history
