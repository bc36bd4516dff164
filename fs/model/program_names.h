// The names of other programs' files that kvfs treats specially: SQLite, LMDB, git, editors and
// office programs. Pure.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <vector>
#include "kvcore/base/bytes.h"

namespace kvfs::fs {

enum class FileRole : uint8_t {
  kJournal,        // SQLite's rollback journal
  kWal,            // SQLite's write-ahead log
  kWalIndex,       // shared memory of SQLite's connections
  kSuperJournal,   // exists while SQLite commits to several databases
  kLmdbLock,       // shared memory of LMDB's processes
  kLmdbData,       // has no name of its own: it is the database of a kLmdbLock
  kGitRequired,    // every git directory has it
  kGitState,       // an entry of a git directory that git writes, and people do not edit
  kGitUnfinished,  // exists during an operation whose work is only in the index
  kOfficeLock,     // says who has a document open
  kEditorSwap,     // has the unsaved changes of a file that vim has open
};

namespace git {
inline constexpr ByteView kDirectoryName = ".git";
inline constexpr ByteView kHeadName = "HEAD";
inline constexpr ByteView kIndexName = "index";
inline constexpr ByteView kIndexLockName = "index.lock";
inline constexpr ByteView kPackedRefsName = "packed-refs";
inline constexpr ByteView kGcPidName = "gc.pid";
inline constexpr ByteView kSharedIndexPattern = "sharedindex.*";
}  // namespace git

struct ProgramName {
  ByteView pattern;  // a literal; one `*` stands for any text, and `?` for any byte
  FileRole role;
  ByteView database{};  // the file beside it that it belongs to, with the same text for `*`
};

inline constexpr auto kProgramNames = std::to_array<ProgramName>({
    {"*-journal", FileRole::kJournal, "*"},
    {"*-wal", FileRole::kWal, "*"},
    {"*-shm", FileRole::kWalIndex, "*"},
    {"*-mj?????????", FileRole::kSuperJournal, "*"},
    {"lock.mdb", FileRole::kLmdbLock, "data.mdb"},
    {"*-lock", FileRole::kLmdbLock, "*"},  // with MDB_NOSUBDIR
    {git::kHeadName, FileRole::kGitRequired},
    {"objects", FileRole::kGitRequired},
    {"refs", FileRole::kGitRequired},
    {git::kIndexName, FileRole::kGitState},
    {git::kPackedRefsName, FileRole::kGitState},
    {git::kSharedIndexPattern, FileRole::kGitState},
    {"*.lock", FileRole::kGitState},
    {"*HEAD", FileRole::kGitState},
    {"*MSG", FileRole::kGitState},
    {"AUTO_MERGE", FileRole::kGitState},
    {"MERGE_MODE", FileRole::kGitState},
    {"MERGE_RR", FileRole::kGitState},
    {"gc.log", FileRole::kGitState},
    {"gc.pid", FileRole::kGitState},
    {"logs", FileRole::kGitState},
    {"CHERRY_PICK_HEAD", FileRole::kGitUnfinished},
    {"MERGE_HEAD", FileRole::kGitUnfinished},
    {"REVERT_HEAD", FileRole::kGitUnfinished},
    {"rebase-apply", FileRole::kGitUnfinished},
    {"rebase-merge", FileRole::kGitUnfinished},
    {".~lock.*#", FileRole::kOfficeLock},  // LibreOffice
    {"~$*", FileRole::kOfficeLock},        // Microsoft Office
    {".*.swp", FileRole::kEditorSwap},
    {".*.swo", FileRole::kEditorSwap},
});

// Returns the patterns of a role, as C strings.
template <FileRole kRole>
constexpr auto PatternsOf() {
  std::array<const char*, std::ranges::count(kProgramNames, kRole, &ProgramName::role)> patterns{};
  size_t count = 0;
  for (const ProgramName& known : kProgramNames) {
    if (known.role == kRole) {
      patterns[count++] = known.pattern.data();
    }
  }
  return patterns;
}

// Returns the pattern with `text` in place of its `*`.
Bytes FillPattern(ByteView pattern, ByteView text);

bool MatchesPattern(ByteView pattern, ByteView name);
bool HasRole(ByteView name, FileRole role);
// Whether a program keeps a file of this name only while it has another one open.
inline bool IsSessionFile(ByteView name) {
  return HasRole(name, FileRole::kOfficeLock) || HasRole(name, FileRole::kEditorSwap);
}
// Returns the name of the database to which a file of this name and role would belong.
std::optional<Bytes> DatabaseOf(ByteView name, FileRole role);
// Returns the names that a database's file of this role can have. Not for kSuperJournal.
std::vector<Bytes> NamesBeside(ByteView database, FileRole role);

}  // namespace kvfs::fs
