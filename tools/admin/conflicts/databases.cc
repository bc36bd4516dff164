#include "tools/admin/conflicts/databases.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <fstream>

#include "fs/model/sqlite_format.h"
#include "fs/programs/program_files.h"
#include "tools/common/os/holders.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

bool IsRegularFile(const std::string& path) {
  std::error_code error;
  return std::filesystem::is_regular_file(std::filesystem::symlink_status(path, error));
}

// Returns the first `size` bytes of a regular file, padded with zeros.
std::string FirstBytes(const std::string& path, size_t size) {
  std::string bytes(size, '\0');
  if (IsRegularFile(path)) {
    std::ifstream(path, std::ios::binary).read(bytes.data(), static_cast<std::streamsize>(size));
  }
  return bytes;
}

// The bytes of a database on which SQLite takes its locks.
struct flock SqliteLockRange(int16_t type) {
  return {.l_type = type, .l_whence = SEEK_SET, .l_start = 0x40000000, .l_len = 512};
}

Status InUse(const std::string& path, const std::string& user) {
  return Status::Busy("the database " + path + " is in use by " + user +
                      ". Nothing was changed. Close that program and run the command again.");
}

struct Move {
  std::string from;
  std::string to;
};

// Appends the moves of a database. The file moves last, so that it never appears incomplete.
void AddMoves(const std::string& from, const std::string& to,
              const std::vector<std::string>& suffixes, std::vector<Move>* moves) {
  for (const std::string& suffix : suffixes) {
    moves->push_back({from + suffix, to + suffix});
  }
  moves->push_back({from, to});
}

std::vector<std::string> CompanionSuffixes(const std::string& database) {
  std::vector<std::string> suffixes = CompanionsOf(database);
  for (std::string& suffix : suffixes) {
    suffix.erase(0, database.size());
  }
  return suffixes;
}

Status RenameToFreeName(const std::string& from, const std::string& to) {
  if (renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), RENAME_NOREPLACE) != 0) {
    return ErrnoStatus("cannot rename " + from + " to " + to, errno);
  }
  return Status::Ok();
}

}  // namespace

bool IsDatabase(const std::string& path) {
  return fs::sqlite::IsDatabase(FirstBytes(path, fs::sqlite::kMagicBytes));
}

std::vector<std::string> CompanionsOf(const std::string& database) {
  std::vector<std::string> paths;
  for (const char* suffix : fs::kSqliteCompanions) {
    if (IsRegularFile(database + suffix)) {
      paths.push_back(database + suffix);
    }
  }
  return paths;
}

Status CheckSelfContained(const std::string& path) {
  for (const std::string suffix : fs::kSqliteCompanions) {
    if (path.ends_with(suffix) && IsDatabase(path.substr(0, path.size() - suffix.size()))) {
      return Status::InvalidArgument(
          path +
          " is part of a database, which another version of it would corrupt. Nothing was changed. "
          "Pass the database, or use --keep-both.");
    }
    // SQLite retires a journal by removing it, truncating it or zeroing its header.
    if (!fs::HasRole(suffix, fs::FileRole::kWalIndex) && FirstBytes(path + suffix, 1)[0] != '\0' &&
        IsDatabase(path)) {
      return Status::Busy("part of the database " + path + " is in its " + suffix +
                          " file. Nothing was changed. Run `sqlite3 " + ShellWord(path) +
                          " .tables` to apply it, and then run the command again.");
    }
  }
  return Status::Ok();
}

DatabaseLocks::~DatabaseLocks() {
  // FUSE would release them only some time after the close.
  for (const auto& [path, file] : files_) {
    struct flock range = SqliteLockRange(F_UNLCK);
    fcntl(file.get(), F_OFD_SETLK, &range);
  }
}

Status DatabaseLocks::Add(const std::string& path) {
  if (files_.contains(path) || !IsDatabase(path)) {
    return Status::Ok();
  }
  // With a rollback journal, a connection holds no lock between transactions.
  if (const std::vector<Holder> holders = FindHolders(path); !holders.empty()) {
    return InUse(path, holders[0].command + " (process " + std::to_string(holders[0].pid) + ")");
  }
  const bool is_writable = access(path.c_str(), W_OK) == 0;
  env::posix::UniqueFd file(
      open(path.c_str(), (is_writable ? O_RDWR : O_RDONLY) | O_CLOEXEC | O_NOFOLLOW));
  if (!file.valid()) {
    return ErrnoStatus("cannot open " + path, errno);
  }
  // A lock of the process would end when any other descriptor of the file is closed.
  struct flock range = SqliteLockRange(is_writable ? F_WRLCK : F_RDLCK);
  if (fcntl(file.get(), F_OFD_SETLK, &range) != 0) {
    return errno == EAGAIN ? InUse(path, "a program of another machine or user")
                           : ErrnoStatus("cannot lock " + path, errno);
  }
  files_.emplace(path, std::move(file));
  return Status::Ok();
}

Status ExchangeDatabases(const std::string& file, const std::string& copy) {
  const std::string aside = file + ".replaced-" + std::to_string(getpid());
  const std::vector<std::string> suffixes = CompanionSuffixes(file);
  // The name that programs open is vacated first and filled last.
  std::vector<Move> moves;
  AddMoves(file, aside, suffixes, &moves);
  std::swap(moves.front(), moves.back());
  AddMoves(copy, file, CompanionSuffixes(copy), &moves);
  AddMoves(aside, copy, suffixes, &moves);
  for (size_t done = 0; done < moves.size(); ++done) {
    const Status moved = RenameToFreeName(moves[done].from, moves[done].to);
    if (moved.ok()) {
      continue;
    }
    while (done-- > 0) {
      const Status undone = RenameToFreeName(moves[done].to, moves[done].from);
      if (!undone.ok()) {
        return {moved.code(), moved.message() + "; while undoing the earlier renames: " +
                                  undone.message() + ". No file was removed."};
      }
    }
    return {moved.code(), moved.message() + "; nothing was changed"};
  }
  return Status::Ok();
}

}  // namespace kvfs::tools
