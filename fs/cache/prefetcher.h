// Prefetcher: brings a thin mount the content of pinned and kept files and the tree nodes of all
// files, where the journal has not: after a new pin, a move, a conflict or a quorum mount's write.
// Borrows its arguments. Thread-safe.
#pragma once

#include <map>
#include <mutex>

#include "fs/cache/content_walk.h"
#include "fs/cache/file_uses.h"
#include "fs/cache/pin_set.h"
#include "fs/cache/replaced_directories.h"
#include "kvcore/env/background_job.h"
#include "kvcore/env/env.h"
#include "kvcore/env/transfer_window.h"

namespace kvfs::fs {

class Prefetcher {
 public:
  struct Progress {
    uint64_t passes = 0;         // that have ended
    Status outcome;              // of the latest
    uint64_t missing_bytes = 0;  // of pinned files
  };

  Prefetcher(client::Client* client, env::Env env, env::JobBoard* jobs, PinSet* pins,
             FileUses* uses, ReplacedDirectories* replaced);

  // These have a pass look at a file or tree, or at the files born in a directory.
  void Check(InodeRef ref);
  void CheckBornIn(Ino directory);
  // Has a pass reconcile the pins with the tree.
  void CheckPinNames();
  // Schedules a pass if work is left and worth another attempt.
  void Resume();
  // Starts a pass that also covers the changes on their way here. Returns what Progress::passes
  // will be when it has ended.
  uint64_t Hurry();
  Progress progress() const;
  Task<void> Stop() { return job_.Stop(); }

  // Returns what the pins name at present.
  std::vector<InodeRef> Roots() const;

 private:
  struct Work {
    std::map<Ino, Ino> inodes;  // -> birth directory
    std::set<Ino> homes;
    bool has_pins = false;
    bool has_pin_names = false;
    bool has_all_trees = false;
    bool awaits_incoming = false;
  };

  // These two require mutex_.
  void Add(Work work);
  void Schedule();
  Task<env::PassResult> RunPass();
  Task<Status> Do(Work* work);
  Task<Status> ListBornIn(Ino directory, std::vector<InodeRef>* files);
  Task<Status> CountMissing(std::vector<InodeRef> roots);
  // Of files that are not pinned these fetch the tree nodes, and the content if they are kept.
  Task<Status> FetchBelow(std::vector<InodeRef> roots, bool is_pinned);
  Task<Status> FetchFile(const LoadedInode* file, bool is_pinned);
  Task<Status> FetchChunk(const FileChunk* chunk, bool is_pinned);

  client::Client* const client_;
  client::LocalReplica* const replica_;
  const env::Env env_;
  PinSet* const pins_;
  FileUses* const uses_;
  ReplacedDirectories* const replaced_;
  env::TransferWindow window_;
  env::BackgroundJob job_;
  uint64_t pin_repairs_ = 0;  // that passes have seen; only the job uses it

  mutable std::mutex mutex_;  // guards the rest
  Work work_{.has_pins = true};
  Progress progress_;
  uint64_t begun_ = 0;         // passes
  bool has_fetched_ = false;   // in the latest
  int64_t next_micros_ = 0;    // before which no pass is scheduled
  uint64_t connectivity_ = 0;  // when the latest pass began
};

}  // namespace kvfs::fs
