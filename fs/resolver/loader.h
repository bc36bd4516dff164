// Loader: reads what a planner asks for until the planner has decided. Borrows its arguments.
// Thread-safe.
#pragma once

#include "fs/model/content_keeper.h"
#include "fs/resolver/snapshot.h"
#include "kvcore/env/clock.h"

namespace kvfs::fs::resolver {

class Loader {
 public:
  // `contents` may be null where no file has chunks. `is_awaited` says that programs wait for the
  // plans.
  Loader(client::Client* client, env::Clock* clock, ContentKeeper* contents, bool is_awaited)
      : client_(client), clock_(clock), contents_(contents), is_awaited_(is_awaited) {}

  // Plans on a new snapshot, and adds the directories that it read. A Blocker in the result has an
  // error or a prerequisite.
  Task<Planned<Plan>> LoadAndPlan(const Goal* goal, std::set<Ino>* directories) const;
  // Merges what can be merged of a directory, and returns whether that was all.
  Task<bool> Merge(Ino directory) const;

 private:
  Task<Errno> Load(const Reads* reads, Snapshot* snapshot) const;
  Task<FsResult<Items>> Scan(const Range* range) const;
  Task<ContentAnswer> Answer(const ContentQuery* query) const;

  client::Client* const client_;
  env::Clock* const clock_;
  ContentKeeper* const contents_;
  const bool is_awaited_;
};

}  // namespace kvfs::fs::resolver
