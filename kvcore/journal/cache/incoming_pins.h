// IncomingPins: the files that a record is about to bring under a pin. Their chunks come before the
// record, so the tree does not protect them from eviction yet. Borrows the journal. Thread-safe.
#pragma once

#include <map>
#include <mutex>

#include "kvcore/api/content_cache.h"
#include "kvcore/journal/log/journal.h"

namespace kvfs::journal {

class IncomingPins {
 public:
  using File = client::ContentCache::File;

  explicit IncomingPins(const Journal* journal) : journal_(journal) {}

  // Holds the file until the Release() that follows `record`.
  void Add(File file, Dot record);
  // Call it when the mount has been told of all records that are applied.
  void Release();
  bool Contains(File file) const;

 private:
  const Journal* const journal_;
  mutable std::mutex mutex_;   // guards the rest
  std::map<File, Dot> files_;  // some may have been released
  Frontier released_;
  size_t pruned_size_ = 0;  // of files_, when the released ones were last erased
};

}  // namespace kvfs::journal
