// PinForecast: what the pins will cover once some records are applied. It lays the places in their
// facts over the tree and decides no conflict, so the Prefetcher still follows each record.
// Borrows the cache. One task uses it.
#pragma once

#include <map>
#include <set>

#include "fs/cache/pin_coverage.h"

namespace kvfs::fs {

class PinForecast final : public client::ContentCache::Forecast {
 public:
  using File = client::ContentCache::File;

  PinForecast(client::ContentCache* cache, std::shared_ptr<const PinIndex> pins);

  Task<Status> Follow(ByteView facts) override;
  Task<Result<bool>> Covers(File file) override { return coverage_.Covers({file.ino, file.home}); }
  const std::set<File>& renamed() const override { return renamed_; }

 private:
  Task<Result<InodeLinks>> LinksOf(InodeRef ref);
  void Remember(InodeRef ref, bool is_new, std::vector<pb::Link> links);

  client::ContentCache* const cache_;
  std::map<Ino, std::vector<pb::Link>> links_;  // of the inodes whose places the records change
  std::set<File> renamed_;
  PinCoverage coverage_;
};

}  // namespace kvfs::fs
