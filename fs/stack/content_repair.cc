#include "fs/stack/content_repair.h"

#include "fs/stack/damage_client.h"

namespace kvfs::fs {
namespace {

constexpr env::JobKind kContentRepairJob{.name = "content-repair",
                                         .activity = "read the content of some files"};
constexpr int64_t kRetryRepairMicros = 10'000'000;
constexpr size_t kMaxDamagedChunks = 256;

}  // namespace

ContentRepair::ContentRepair(node::ClusterNode* node)
    : node_(node),
      job_(node->env().scheduler, node->jobs(),
           {.kind = kContentRepairJob,
            .pass = [this] { return RunPass(); },
            .pause_micros = kRetryRepairMicros,
            .idle_micros = {},
            .begin = env::BackgroundJob::Begin::kOnRequest}) {}

void ContentRepair::Add(const replication::ChunkId& id, const Status& damage) {
  const std::lock_guard lock(mutex_);
  if (damaged_.size() < kMaxDamagedChunks) {
    damaged_.insert(id);
  }
  env::Job(node_->jobs(), kContentRepairJob).Report(damage, kRetryRepairMicros);
  job_.RunIn(kRetryRepairMicros);
}

Task<env::PassResult> ContentRepair::RunPass() {
  std::set<replication::ChunkId> chunks;
  {
    const std::lock_guard lock(mutex_);
    chunks = damaged_;
  }
  Status remaining;
  for (auto id = chunks.begin(); id != chunks.end() && !job_.is_stopping(); ++id) {
    // A failure costs no traffic while the other machines are off.
    const Result<bool> repaired = co_await node_->scrubber()->Mend(*id);
    const Status damage = repaired.ok() ? Status::Ok() : ChunkDamage(node_->store(), *id);
    env::KeepWorst(&remaining, damage);
    if (damage.ok()) {
      const std::lock_guard lock(mutex_);
      damaged_.erase(*id);
    }
  }
  const std::lock_guard lock(mutex_);
  if (!remaining.ok() || damaged_.empty()) {  // else Add() has reported a further chunk
    env::Job(node_->jobs(), kContentRepairJob).Report(remaining, kRetryRepairMicros);
  }
  if (!damaged_.empty()) {
    job_.RunIn(kRetryRepairMicros);
  }
  co_return env::PassEnd::kUnreported;
}

}  // namespace kvfs::fs
