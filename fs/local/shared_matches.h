// SharedMatches: finds the shared paths that a `.kvfsignore` matches. The first call of Get() after
// a start or an edit of a list walks its tree; later ones look only at the names that have changed.
// Borrows its arguments. Thread-safe.
#pragma once

#include <map>
#include <mutex>
#include <set>

#include "fs/local/border.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {

class SharedMatches {
 public:
  struct Report {
    std::vector<std::string> paths;  // sorted
    bool has_more = false;
    bool is_searching = false;  // the walk goes on in the background
  };

  SharedMatches(Border* border, env::Env env)
      : border_(border), env_(env), tasks_(env.scheduler), searching_(env.scheduler) {}

  // Call them after a shared name, or anything in a directory, has changed. They do not wait.
  void NoteName(const EntryName& entry);
  void NoteDirectory(Ino directory);
  // Returns up to `limit` paths at and below `path`. Searches for at most about a second.
  Task<FsResult<Report>> Get(std::string path, size_t limit);
  Task<void> Stop() { return tasks_.Drain(); }

 private:
  struct Work {
    std::set<EntryName> names;
    std::map<Ino, uint64_t> directories;  // -> the cookie after which reading goes on
  };

  void SearchSoon();
  Task<void> SearchInBackground();
  // These require searching_.
  bool CanSearch() const;
  Task<Errno> Search(int64_t micros);
  Task<Errno> Step();
  Task<FsResult<bool>> Matches(EntryName entry, bool is_directory, const IgnoreRules* rules);
  // `rules` are those of the entry's directory.
  Task<Errno> Consider(EntryName entry, Border::Found found, const IgnoreRules* rules);

  Border* const border_;
  const env::Env env_;
  env::TaskSet tasks_;
  std::atomic<bool> is_scheduled_{false};

  std::mutex mutex_;  // guards the next two
  Work changed_;
  bool needs_walk_ = true;  // then changed_ stays empty

  env::AsyncMutex searching_;  // guards the rest
  Work work_;
  std::set<EntryName> found_;  // they may have gone since
};

}  // namespace kvfs::fs
