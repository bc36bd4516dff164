// LocalPaths: lists, counts, explains and removes the machine-local names in shared directories.
// Names whose directory another machine has removed are *stranded*; they return when their path
// exists again. Borrows its arguments. Thread-safe.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "fs/local/border_move.h"
#include "fs/local/local_history.h"
#include "fs/local/path_mover.h"
#include "fs/local/shared_matches.h"
#include "kvcore/env/background_job.h"

namespace kvfs::fs {

class LocalPaths {
 public:
  struct Entry {
    Ino directory = 0;
    Bytes name;
    std::string path;
    bool is_directory = false;
    bool is_stranded = false;
    bool hides_shared = false;
    uint64_t files = 0;  // set by Measure() and Remove(), as is the next
    uint64_t bytes = 0;
  };
  struct Explanation {
    Attr attr;
    std::string reason;
  };

  LocalPaths(Border* border, BorderMover* mover, KernelRelay* kernel, env::Env env,
             env::JobBoard* jobs, ListLoader::Warn warn)
      : border_(border),
        mover_(mover),
        kernel_(kernel),
        shadows_(border->parts().shadows),
        env_(env),
        warn_(std::move(warn)),
        job_(env.scheduler, jobs,
             {.kind = {"local-paths", "move local files with their directories"},
              .pass = [this] { return FollowInBackground(); },
              .begin = env::BackgroundJob::Begin::kOnRequest}),
        shared_matches_(border, env),
        path_mover_(border, mover, [this] { FollowSoon(); }) {}

  // Brings the shadows in line with the shared directories that have moved, gone or returned.
  Task<Errno> Follow();
  void FollowSoon();
  // After a merge has united directories, their local names are missing until Follow() has run.
  void NoteUnion() { ++unions_; }
  bool lags_behind_union() const { return followed_unions_ != unions_; }
  // Has the local files' history take over the period of the shared one.
  void FollowPeriodSoon();
  void LoadListsSoon() { job_.RunIn(0); }
  // Whether a new directory of this name may be the place of stranded names.
  bool Awaits(const Bytes& name) const;
  // Ends the running walks. Stop() follows.
  void Interrupt() {
    job_.Interrupt();
    mover_->Interrupt();
  }
  Task<void> Stop();

  // Returns the names at and below `path`, sorted.
  Task<FsResult<std::vector<Entry>>> List(std::string path);
  Task<Errno> Measure(Entry* entry) { return Visit(entry, /*removes=*/false); }
  // Counts the files at and below the entries, but stops above `limit`.
  Task<FsResult<uint64_t>> CountFiles(const std::vector<Entry>* entries, uint64_t limit);
  Task<Errno> Remove(Entry* entry);
  // Returns nullopt if the path is not local.
  Task<FsResult<std::optional<Explanation>>> Explain(std::string path);
  ListLoader* lists() { return border_->parts().lists; }
  SharedMatches* shared_matches() { return &shared_matches_; }
  LocalHistory* history() { return &history_; }
  PathMover* path_mover() { return &path_mover_; }

 private:
  Task<env::PassResult> FollowInBackground();
  // These three require the store's lock. The second returns whether the shadow is stranded.
  Task<Errno> FollowAll();
  Task<FsResult<bool>> FollowOne(Ino directory, const ShadowStore::Shadow* shadow);
  Task<Errno> MoveEntries(Ino shadow, Ino to_directory);
  Task<Errno> Visit(Entry* entry, bool removes);

  Border* const border_;
  BorderMover* const mover_;
  KernelRelay* const kernel_;
  ShadowStore* const shadows_;
  const env::Env env_;
  const ListLoader::Warn warn_;
  env::BackgroundJob job_;
  SharedMatches shared_matches_;
  PathMover path_mover_;
  LocalHistory history_{border_, [this] { return Follow(); }};
  std::atomic<int64_t> pause_micros_{0};
  std::atomic<uint64_t> unions_{0};
  std::atomic<uint64_t> followed_unions_{0};

  mutable std::mutex mutex_;       // changing the next requires it and the store's lock
  std::map<Ino, Bytes> stranded_;  // -> the name that the directory had
};

}  // namespace kvfs::fs
