#include "kvcore/journal/log/burst_references.h"

namespace kvfs::journal {

void BurstReferences::Add(const pb::Record& commit) {
  for (const pb::Reference& put : commit.puts()) {
    const replication::ChunkId id = IdOf(put);
    if (put.is_new()) {
      new_chunks_.insert(id);
    }
    const Change first{.is_put = true, .is_new = new_chunks_.contains(id)};
    changes_.try_emplace({RefOf(put), id}, first).first->second.is_put = true;
  }
  for (const pb::Reference& drop : commit.drops()) {
    changes_[{RefOf(drop), IdOf(drop)}].is_put = false;
  }
}

bool BurstReferences::Puts(const replication::ChunkId& id, const replication::ChunkRef& ref) const {
  const auto found = changes_.find({ref, id});
  return found != changes_.end() && found->second.is_put;
}

std::vector<pb::Reference> BurstReferences::AddTo(pb::Record* record) const {
  std::vector<pb::Reference> left_out;
  // The put that has brought a chunk may be gone, so the first one that remains takes its place.
  std::set<replication::ChunkId> unsent = new_chunks_;
  for (const auto& [name, change] : changes_) {
    pb::Reference reference = ToReference({.id = name.second, .ref = name.first});
    if (change.is_put) {
      reference.set_is_new(unsent.erase(name.second) > 0);
      *record->add_puts() = std::move(reference);
    } else if (change.is_new) {
      left_out.push_back(std::move(reference));
    } else {
      *record->add_drops() = std::move(reference);
    }
  }
  return left_out;
}

}  // namespace kvfs::journal
