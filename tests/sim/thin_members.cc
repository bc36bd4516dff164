#include "tests/sim/thin_members.h"

#include "fs/content/content.h"
#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/ring/plan.h"

namespace kvfs::sim {
namespace {

using node::test::Must;
using node::test::SimNodes;

bool MayHave(node::ClusterNode* node, const client::ChunkId& id) {
  const Result<bool> is_here = node->store()->Contains(replication::ChunkDataKey(id));
  return !is_here.ok() || *is_here;
}

// The author of a conflict copy has written its chunks for the `original`.
bool IsKept(SimNodes* cluster, const client::ChunkId& id, const client::ChunkRef& ref,
            fs::Ino original) {
  for (size_t number = 0; number < cluster->nodes(); ++number) {
    node::ClusterNode* const node = cluster->node(number);
    const journal::Shared& shared = node->journal()->shared();
    const auto entry = journal::CacheIndex(shared).Find(id, ref);
    // Content without an entry is not indexed yet, and so cannot be evicted.
    const bool is_written = !entry.ok() || !entry->has_value() || (*entry)->record.epoch != 0;
    const auto first = journal::CacheIndex(shared).Find(id, {ref.home, original, 0, ref.position});
    const bool was_written = first.ok() && first->has_value() && (*first)->record.epoch != 0;
    if (MayHave(node, id) && (!shared.caches() || is_written || was_written)) {
      return true;
    }
  }
  return false;
}

// Until the last stashed record is applied, the tree names chunks that are gone, and readers wait.
bool MayBeUnstashing(node::ClusterNode* node) {
  const Result<bool> is_noted =
      node->store()->Contains(journal::TablePrefix(journal::Table::kUnstashing));
  return !is_noted.ok() || *is_noted;
}

std::vector<client::Item> ItemsAt(node::ClusterNode* node, fs::Ino directory, const Bytes& prefix) {
  const auto page = node->journal()->shared().journal->tree()->Scan(
      fs::keys::DirectoryPk(directory), prefix, fs::keys::PrefixEnd(prefix), 10'000);
  return page.ok() ? page->items : std::vector<client::Item>();
}

std::string FindStrayChunkOf(SimNodes* cluster, const client::Item& item) {
  const fs::pb::Inode record = Must(fs::DecodeInode(item.value()));
  if (record.nlink() == 0 || !fs::HasChunks(record)) {
    return "";
  }
  const std::vector<client::ChunkId> ids = Must(fs::ParseContent(record, {})).tree.list;
  for (size_t i = 0; i < ids.size(); ++i) {
    if (ids[i] != fs::kHole &&
        !IsKept(cluster, ids[i], {record.home(), record.ino(), 0, i}, record.conflict().ino())) {
      return "chunk " + std::to_string(i) + " of " + record.sole_link().name() +
             " is neither on a full member nor with its author; ";
    }
  }
  return "";
}

}  // namespace

void MakeLastMembersThin(SimNodes* cluster, size_t count) {
  const auto before = cluster->node(0)->layouts();
  const size_t members = before->newest().members().size();
  std::vector<ring::Change> changes;
  for (env::NodeId node = members - count + 1; node <= members; ++node) {
    changes.push_back(
        {.kind = ring::Change::Kind::kSetThin, .member = {.node = node, .is_thin = true}});
  }
  const auto next =
      std::make_shared<const ring::Layout>(Must(ring::PlanChange(before->newest(), changes)).next);
  [[maybe_unused]] const Status proposed = cluster->Run(cluster->node(0)->ProposeLayout(next));
  assert(proposed.ok());
  for (size_t node = 0; node < members; ++node) {
    cluster->world().scheduler().RunUntil(
        [&] { return cluster->node(node)->layouts()->current() == *next; });
  }
}

std::string FindStrayChunk(SimNodes* cluster) {
  std::string wrong;
  for (size_t number = 0; number < cluster->nodes(); ++number) {
    node::ClusterNode* const node = cluster->node(number);
    if (!node->journal()->shared().caches() || node->journal()->mode() != journal::Mode::kLocal) {
      continue;
    }
    std::vector<fs::Ino> directories{fs::kRootIno};
    for (size_t next = 0; next < directories.size(); ++next) {
      for (const client::Item& item : ItemsAt(node, directories[next], fs::keys::InodePrefix())) {
        const std::string stray = FindStrayChunkOf(cluster, item);
        if (!stray.empty() && !MayBeUnstashing(node)) {
          wrong += stray;
        }
      }
      for (const client::Item& item : ItemsAt(node, directories[next], fs::keys::DentryPrefix())) {
        if (const fs::Ino home = Must(fs::DecodeDentry(item.value())).home();
            !std::ranges::contains(directories, home)) {
          directories.push_back(home);
        }
      }
    }
  }
  return wrong;
}

bool HasOnlyFullCopy(SimNodes* cluster, size_t node) {
  const auto members = cluster->node(node)->journal()->shared().members->Get();
  replication::pb::ListChunksRequest all;
  all.set_limit(UINT32_MAX);
  const auto listed = cluster->node(node)->chunks()->List(all, 0);
  return !listed.ok() || std::ranges::any_of(listed->chunks(), [&](const auto& chunk) {
    return std::ranges::none_of(members->content.homes, [&](env::NodeId other) {
      return other != node + 1 &&
             MayHave(cluster->node(other - 1), Must(replication::ChunkIdOf(chunk.id())));
    });
  });
}

}  // namespace kvfs::sim
