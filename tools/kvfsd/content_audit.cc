#include "tools/kvfsd/content_audit.h"

#include "fs/cache/content_walk.h"
#include "fs/model/posix.h"
#include "kvcore/base/plural.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/node/dropped_nodes.h"

namespace kvfs::tools {
namespace {

constexpr int64_t kAuditLookMicros = 1'000'000;

}  // namespace

ContentAudit::ContentAudit(node::ClusterNode* node, ops::ClusterAdmin* admin)
    : node_(node),
      admin_(admin),
      job_(node->env().scheduler, node->jobs(),
           {.kind = node::kContentCheckJob,
            .pass = [this] { return RunPass(); },
            .pause_micros = kAuditLookMicros}) {}

Task<env::PassResult> ContentAudit::RunPass() {
  constexpr int64_t kPausePerWalk = 20;
  if (node_->journal()->is_enabled()) {  // its mounts do this
    co_return env::PassEnd::kUnreported;
  }
  replication::LocalStore* const store = node_->store();
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_due, co_await node::IsContentCheckDue(node_));
  if (!is_due) {
    co_return env::PassEnd::kUnreported;
  }
  const auto layouts = node_->layouts();
  if (layouts->next() != nullptr || !node_->IsSound()) {  // its share is not final
    co_return env::PassEnd::kUnreported;
  }
  const int64_t began = node_->env().clock->MonotonicMicros();
  const Status walked = co_await Walk();
  const int64_t took = node_->env().clock->MonotonicMicros() - began;
  job_.set_pause(std::max(kAuditLookMicros, walked.ok() ? 0 : kPausePerWalk * took));
  KVFS_CO_RETURN_IF_ERROR(walked);
  if (node_->layouts() != layouts) {  // which may have dropped another node
    co_return env::PassEnd::kUnreported;
  }
  std::vector<replication::StoreWrite> writes(
      1, replication::WriteOf(node::MayHaveLostContentKey(), std::nullopt));
  co_return env::CheckedUnless(store->Apply(std::move(writes), {}).status());
}

Task<Status> ContentAudit::Walk() {
  KVFS_CO_ASSIGN_OR_RETURN(client::Client* const client,
                           co_await admin_->OpenClient(client::Level::kQuorum));
  uint64_t lost = 0;
  Bytes example;
  const fs::FileVisitor examine = [&](const std::vector<fs::LoadedInode>* files) -> Task<Status> {
    for (const fs::LoadedInode& file : *files) {
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_lost, co_await IsLost(client, &file));
      if (is_lost && lost++ == 0) {
        example = file.record.sole_link().name();
      }
    }
    co_return Status::Ok();
  };
  std::vector<fs::InodeRef> roots(1, fs::RootOf(client));
  const Status walked = co_await fs::VisitFiles(client, std::move(roots), &examine, job_.stop());
  if (lost == 0) {
    co_return walked;
  }
  co_return Status::Corruption("no node has the content of at least " + Plural(lost, "file") +
                               ", such as '" + example + "'; `kvfs-admin fsck` lists them");
}

// Asks only for the chunks that this node should have and lacks.
Task<Result<bool>> ContentAudit::IsLost(client::Client* client, const fs::LoadedInode* file) {
  const auto layouts = node_->layouts();
  const ring::Layout& layout = layouts->current();
  const fs::ChunkVisitor find_all = [&](const std::vector<fs::FileChunk>* chunks) -> Task<Status> {
    for (const fs::FileChunk& chunk : *chunks) {
      const uint32_t partition =
          replication::PartitionOf(replication::PlaceOf(chunk.id), layout.spec().partition_bits);
      if (!layout.KeepsChunks(node_->self(), partition)) {
        continue;
      }
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_here,
                               node_->store()->Contains(replication::ChunkDataKey(chunk.id)));
      if (!is_here) {
        const Result<Bytes> read = co_await client->ReadChunk(chunk.id, 0, 1);
        KVFS_CO_RETURN_IF_ERROR(read.status());
      }
    }
    co_return Status::Ok();
  };
  const Status found = co_await fs::VisitChunks(client, file, 0, &find_all, fs::AbsentNodes::kRead);
  if (found.code() != Code::kNotFound && found.code() != Code::kCorruption) {
    KVFS_CO_RETURN_IF_ERROR(found);
    co_return false;
  }
  // A change to the file may have freed the chunk.
  const auto now = co_await fs::LoadInode(client, file->ref);
  if (!now.ok() && now.error() != fs::Errno(ENOENT)) {
    co_return fs::ToJobStatus(now.error());
  }
  co_return now.ok() && now->version == file->version;
}

}  // namespace kvfs::tools
