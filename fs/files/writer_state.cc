#include "fs/files/writer_state.h"

#include "fs/files/content_planner.h"

namespace kvfs::fs {

using writers::Stage;

void WriterState::Prepare(const writers::Writer& next, bool may_drop_former,
                          client::Commit* commit) {
  next_ = next;
  dropped_.clear();
  put_.clear();
  if (next.stage != stage()) {
    client::Txn& txn = commit->txns.emplace_back();
    txn.pk = writers::Pk();
    txn.writes.push_back(writers::WriteOf(next));
  }
  if (stage() != Stage::kDraft && next.stage != Stage::kDraft) {
    return;
  }
  for (const client::ChunkPut& put : commit->chunks) {
    put_.emplace_back(put.ref, put.id);
  }
  if (next.stage == Stage::kDraft) {
    // Each node finds the chunks of the former content itself, so a long list can be cut. That
    // is not so for chunks that only the draft had.
    const bool withholds = stage() != Stage::kDraft || may_drop_former;
    for (size_t i = 0; withholds && i < commit->drops.size(); ++i) {
      if (withheld_.size() + dropped_.size() < kMaxDropsPerCommit) {
        dropped_.emplace_back(commit->drops[i].ref, commit->drops[i].id);
      }
    }
    commit->drops.resize(withholds ? 0 : commit->drops.size());
    return;
  }
  const std::set<Reference> again(put_.begin(), put_.end());
  for (const auto& [ref, id] : withheld_) {
    if (!again.contains({ref, id})) {
      commit->drops.push_back({id, ref});
    }
  }
}

void WriterState::Confirm() {
  writer_ = next_;
  if (stage() != Stage::kDraft) {
    withheld_.clear();
  }
  withheld_.insert(dropped_.begin(), dropped_.end());
  for (const Reference& put : put_) {
    withheld_.erase(put);
  }
}

}  // namespace kvfs::fs
