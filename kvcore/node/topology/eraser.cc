#include "kvcore/node/topology/eraser.h"

#include <functional>
#include <utility>
#include <vector>

#include "kvcore/model/keys.h"

namespace kvfs::node {

using replication::KeyKind;

namespace {

constexpr size_t kCleanLooks = 60;

// A thin member's chunks are its cache's to evict.
bool MayHoldChunks(const ring::RingView& view, env::NodeId node, uint32_t partition) {
  return view.IsThin(node) ? view.current().Keeps(node, partition)
                           : view.current().KeepsChunks(node, partition);
}

}  // namespace

bool Eraser::IsForeign(uint32_t partition, uint64_t version) const {
  const auto view = parts_.placement->view();
  return view->next() == nullptr && view->stage().version() == version && !parts_.keeps_all() &&
         !MayHoldChunks(*view, options_.self, partition);
}

env::BackgroundJob::Spec Eraser::JobSpec() {
  return {.kind = {"erase", "erase partitions that have moved away"},
          .pass = [this] { return Look(); },
          .pause_micros = options_.look_micros,
          .idle_micros =
              [this] {
                return parts_.placement->Version() == clean_version_ ? env::kUntilWoken
                                                                     : env::BackOff(options_.jobs);
              }};
}

Task<env::PassResult> Eraser::Look() {
  ++looks_;
  const auto view = parts_.placement->view();
  const uint64_t version = view->stage().version();
  // What was under way when the layouts changed may have come after that.
  const bool is_clean = version == clean_version_ && looks_ % kCleanLooks != 0;
  if (view->next() != nullptr || is_clean || !parts_.may_start()) {
    co_return env::PassEnd::kUnreported;
  }
  std::vector<uint32_t> foreign;
  for (uint32_t partition = 0; partition < view->current().partition_count(); ++partition) {
    if (!MayHoldChunks(*view, options_.self, partition) && !parts_.keeps_all()) {
      foreign.push_back(partition);
    }
  }
  const auto say = [&](size_t left) {
    if (version != clean_version_) {
      left_ = static_cast<uint32_t>(left);
    }
  };
  say(foreign.size());
  size_t gone = 0;
  bool has_chunks = false;
  Status worst;
  for (const uint32_t partition : foreign) {
    const auto left = co_await Erase(partition, version);
    gone += left.ok() && !left->keys && !left->chunks ? 1 : 0;
    env::KeepWorst(&worst, left.status());
    has_chunks |= !left.ok() || left->chunks;
    say(foreign.size() - gone);
  }
  if (!has_chunks) {
    chunkless_version_ = version;
  }
  if (gone == foreign.size()) {
    clean_version_ = version;
  }
  co_return env::CheckedUnless(worst);
}

Task<Result<bool>> Eraser::EraseChunk(replication::ChunkId id, std::function<bool()> is_foreign) {
  KVFS_CO_ASSIGN_OR_RETURN(const bool has_hint, parts_.chunks->HasHint(id));
  if (has_hint) {
    co_return false;
  }
  const Status kept = co_await parts_.repair->HandOver(id);
  KVFS_CO_RETURN_IF_ERROR(kept);
  co_return co_await parts_.chunks->Discard(id, std::move(is_foreign));
}

Task<Result<Eraser::Left>> Eraser::Erase(uint32_t partition, uint64_t version) {
  auto [at, end] = replication::PartitionRange(partition, options_.partition_bits);
  const std::function<bool()> is_foreign = [this, partition, version] {
    return IsForeign(partition, version);
  };
  const bool keeps_keys = parts_.placement->view()->current().Keeps(options_.self, partition);
  Left left;
  for (size_t count = 1; !job_.is_stopping() && is_foreign(); ++count) {
    Bytes key;
    {
      const auto entries = parts_.store->Scan(at, end);
      if (!entries->Valid()) {
        KVFS_CO_RETURN_IF_ERROR(entries->status());
        co_return left;
      }
      key = Bytes(entries->key());
    }
    KVFS_CO_ASSIGN_OR_RETURN(const auto parsed, replication::ParseKey(key, false));
    const Bytes pk(parsed.pk);
    const Bytes prefix = replication::PkPrefix(parsed.place, pk);
    if (parsed.kind == KeyKind::kChunkData || parsed.kind == KeyKind::kChunkRef ||
        parsed.kind == KeyKind::kChunkHold) {
      const replication::ChunkId id = replication::ChunkIdOfPk(pk);
      KVFS_CO_ASSIGN_OR_RETURN(const bool erased, co_await EraseChunk(id, is_foreign));
      left.chunks |= !erased;
    } else if (parsed.kind != KeyKind::kWork && !keeps_keys) {
      // Each line of work goes with its pk, which may yet be this node's again.
      KVFS_CO_ASSIGN_OR_RETURN(const bool erased,
                               co_await parts_.transfer->Discard(pk, is_foreign));
      left.keys |= !erased;  // a pk with a branch stays until that is merged
    }
    at = replication::PrefixEnd(prefix);
    if (count % options_.at_once == 0) {
      (void)co_await job_.Sleep(options_.pause_micros);
    }
  }
  co_return Left{.keys = true, .chunks = true};
}

}  // namespace kvfs::node
