// ViewCache: the KeyViews of the recently used partition keys, so that a read costs no lookup of
// its key's state. Borrows the store. All calls require the lock of the given partition.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "kvcore/journal/log/key_view.h"

namespace kvfs::journal {

class ViewCache {
 public:
  explicit ViewCache(replication::ReplicaStore* replica)
      : replica_(replica), views_(replica->partition_count()) {}

  // The view is valid until the lock is released. Fails like KeyView::Load.
  Result<std::shared_ptr<KeyView>> Get(uint32_t partition, const Bytes& pk) {
    auto& views = views_[partition];
    if (const auto found = views.find(pk); found != views.end()) {
      return found->second;
    }
    KVFS_ASSIGN_OR_RETURN(KeyView view, KeyView::Load(replica_, pk));
    if (views.size() > kMaxViews / views_.size()) {
      views.clear();
    }
    return views[pk] = std::make_shared<KeyView>(std::move(view));
  }

  void NoteRecord(uint32_t partition, const Bytes& pk, const Dot& dot) {
    if (const auto found = views_[partition].find(pk); found != views_[partition].end()) {
      found->second->NoteRecord(dot);
    }
  }

  void Invalidate(uint32_t partition, const Bytes& pk) { views_[partition].erase(pk); }

 private:
  static constexpr size_t kMaxViews = 16'384;

  replication::ReplicaStore* const replica_;
  std::vector<std::map<Bytes, std::shared_ptr<KeyView>>> views_;  // by partition
};

}  // namespace kvfs::journal
