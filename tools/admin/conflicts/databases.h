// Handles a SQLite database and its companions (-wal, -journal, -shm) as one. Paths are canonical.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/env/posix/unique_fd.h"

namespace kvfs::tools {

// Tells whether `path` is a regular file with SQLite's header.
bool IsDatabase(const std::string& path);

// Returns the paths of the companions that exist.
std::vector<std::string> CompanionsOf(const std::string& database);

// Fails if the file alone is not the whole of a database: it is a companion, or has a WAL or
// journal that SQLite has yet to apply. Succeeds for all other files.
Status CheckSelfContained(const std::string& path);

// Keeps SQLite out of databases, on all connected machines, until it is destroyed.
class DatabaseLocks {
 public:
  DatabaseLocks() = default;
  ~DatabaseLocks();
  DatabaseLocks(const DatabaseLocks&) = delete;
  DatabaseLocks& operator=(const DatabaseLocks&) = delete;

  // Locks `path` if it is a database. Fails with kBusy if it is open here or locked anywhere.
  Status Add(const std::string& path);
  bool empty() const { return files_.empty(); }

 private:
  std::map<std::string, env::posix::UniqueFd> files_;
};

// Exchanges the names of two databases and of their companions. At no moment does a database lie
// beside the other's companions. On failure, undoes the renames.
Status ExchangeDatabases(const std::string& file, const std::string& copy);

}  // namespace kvfs::tools
