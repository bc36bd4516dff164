#include "tests/sim/edits.h"

#include <cassert>
#include <map>
#include <utility>

#include "fs/content/patch.h"
#include "fs/model/conflict.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/admin/conflict_list.h"
#include "fs/gc/reference_sweeper.h"
#include "kvcore/model/keys.h"

namespace kvfs::sim {
namespace {

using env::sim::Happens;
using env::sim::Uniform;

constexpr uint64_t kFiles = 2;
constexpr uint64_t kChunks = 4;  // of each; the record names them all
constexpr size_t kReplicas = 3;
constexpr uint32_t kPageItems = 100;

Task<Status> Sweep(client::Client* client, env::Env env) {
  fs::ReferenceSweeper sweeper(client, env);
  const auto dropped = co_await sweeper.SweepPartitions(0, 1u << client->info().partition_bits);
  co_return dropped.status();
}

Task<Result<std::vector<client::Item>>> Records(client::Client* client) {
  const Bytes prefix = fs::keys::InodePrefix();
  fs::ItemPages pages(client, fs::keys::DirectoryPk(fs::kRootIno), prefix,
                      fs::keys::PrefixEnd(prefix), kPageItems);
  std::vector<client::Item> records;
  while (pages.HasMore()) {
    const auto page = co_await pages.Next();
    if (!page.ok()) {
      co_return Status::Unavailable("the records cannot be read");
    }
    records.insert(records.end(), page->begin(), page->end());
  }
  co_return records;
}

// Returns whether the chunk is on as many full members as it should be.
bool IsReplicated(node::test::SimNodes* cluster, const client::ChunkId& id,
                  const client::ChunkRef& ref) {
  const size_t full = cluster->node(0)->layouts()->current().ChunkReplicas(0).size();
  size_t holders = 0;
  for (size_t node = 0; node < cluster->nodes(); ++node) {
    if (cluster->node(node)->journal()->shared().caches()) {
      continue;
    }

    replication::LocalStore* const store = cluster->node(node)->store();
    holders += *store->Contains(replication::ChunkRefKey(id, ref)) &&
                       *store->Contains(replication::ChunkDataKey(id))
                   ? 1
                   : 0;
  }
  return holders >= std::min<size_t>(kReplicas, full);
}

constexpr int64_t kYear3000Millis = 32'503'680'000'000;

std::string Describe(const client::ChunkId& id, const client::ChunkRef& ref) {
  return "chunk " + std::to_string(ref.position) + " of inode " + std::to_string(ref.ino) + " (" +
         ToHex(AsBytes(id).substr(0, 4)) + ")";
}

// A derived tree keeps the chunks of all contents of a file, also of those that have lost.
bool IsNamedByFacts(node::test::SimNodes* cluster, const client::ChunkId& id,
                    const client::ChunkRef& ref) {
  const journal::Journal* const journal = cluster->node(0)->journal()->shared().journal;
  if (!journal->is_derived()) {
    return false;
  }
  const auto chunks = journal->tree()->TopChunks(ref, client::TreeRules::Kept::kWithAncestor);
  return chunks.ok() && std::ranges::any_of(*chunks, [&](const client::ChunkDrop& chunk) {
           return chunk.id == id && chunk.ref == ref;
         });
}

}  // namespace

Edits::Edits(const NodeWorkloadParts& given) : NodeWorkload(given) {
  for (int client = 0; client < given.clients; ++client) {
    mounts_.emplace_back(given, static_cast<size_t>(client));
  }
}

Task<void> Edits::Setup() {
  for (Mount& mount : mounts_) {
    [[maybe_unused]] const bool is_ready = co_await mount.Ready();
    assert(is_ready);
  }
  for (uint64_t i = 0; i < kFiles * kChunks; ++i) {
    co_await Edit(&mounts_.front(), i / kChunks, i % kChunks, "first " + std::to_string(i));
  }
}

Task<void> Edits::Close() {
  for (Mount& mount : mounts_) {
    co_await mount.Stop();
  }
}

Task<void> Edits::Edit(Mount* mount, uint64_t file, uint64_t chunk, Bytes mark) {
  const auto opened =
      co_await mount->vfs->CreateFile(fs::kRootIno, std::to_string(file), 0644, O_RDWR, who_);
  if (!opened.ok()) {
    co_return;
  }
  const fs::Ino ino = opened->attr.ino;
  const uint64_t handle = opened->open.handle;
  mark.resize(16, '.');
  if (Happens(random(), 0.6)) {  // too much for a patch; zeros at the end are not stored
    mark.resize(fs::FileManagerOptions().patch_bytes + 1);
  }
  (void)(co_await mount->vfs->Write(ino, handle, chunk * mount->client->info().chunk_bytes, mark))
      .ok();
  (void)(co_await mount->vfs->Flush(ino, handle)).ok();
  (void)(co_await mount->vfs->Release(ino, handle)).ok();
}

Task<void> Edits::Part() {
  auto& cluster = *parts().cluster;
  const auto links = cluster.world().bus().Partition(
      {1 + Uniform(random(), cluster.nodes()), cluster.ClientId(1)});
  co_await env::SleepFor(&cluster.world().scheduler(),
                         4'000'000 + static_cast<int64_t>(Uniform(random(), 6'000'000)));
  for (const auto& [from, to] : links) {
    cluster.world().bus().Mend(from, to);
  }
}

Task<void> Edits::Settle(Mount* mount) {
  const auto conflicts = co_await fs::ListConflicts(mount->client, mount->env, Bytes(), 1);
  if (conflicts.ok() && !conflicts->empty()) {
    const bool newest = Happens(random(), 0.3);
    (void)(co_await fs::SettleConflict(mount->client, mount->env, conflicts->front(), newest)).ok();
  }
}

Task<void> Edits::Step(int client, int number) {
  Mount* const mount = &mounts_[static_cast<size_t>(client)];
  const uint64_t what = Uniform(random(), 10);
  co_await env::SleepFor(&parts().cluster->world().scheduler(),
                         static_cast<int64_t>(Uniform(random(), 2'000'000)));
  const bool is_ready = co_await mount->Ready();
  if (!is_ready) {
    co_return;
  }
  if (client == 0 && number % 10 == 0) {
    co_await Part();
  } else if (what == 0) {
    (void)(co_await Sweep(mount->client, mount->env)).ok();
  } else if (what == 1) {
    co_await Settle(mount);
  } else {
    // Some bytes come again and again, so that a reference is put while it is being dropped.
    const Bytes mark = what < 5 ? "again" : std::to_string(client) + "-" + std::to_string(number);
    const uint64_t place = Uniform(random(), kFiles * kChunks);
    co_await Edit(mount, place / kChunks, place % kChunks, mark);
  }
  ++done_;
}

Task<Status> Edits::CheckReferences(Mount* mount) {
  client::Client* const client = mount->client;
  const Status swept = co_await Sweep(client, mount->env);
  KVFS_CO_RETURN_IF_ERROR(swept);
  std::map<std::pair<client::ChunkId, client::ChunkRef>, bool> is_stamped;
  client::ChunkReplicas* const replicas = client->capabilities().chunk_replicas;
  for (auto next = std::make_optional<client::ReferenceCursor>(); next.has_value();) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto page, co_await replicas->ListReferences(*next));
    for (const client::ListedReference& listed : page.references) {
      is_stamped[{listed.id, listed.ref}] = listed.is_stamped;
    }
    next = page.next;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto records, co_await Records(client));
  for (const client::Item& item : records) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto record, fs::DecodeInode(item.value()));
    if (item.siblings.size() > 1) {
      co_return Status::Conflict("inode " + std::to_string(record.ino()) + " is not resolved");
    }
    KVFS_CO_ASSIGN_OR_RETURN(const auto content, fs::ParseContent(record, fs::Geometry()));
    if (content.patch != 0) {
      client::ItemKey key(fs::keys::DirectoryPk(fs::kRootIno), fs::keys::Inline(record.ino()));
      KVFS_CO_ASSIGN_OR_RETURN(const auto beside, co_await client->Get(std::move(key)));
      if (!beside ||
          fs::PatchId(fs::InlineBytesOf(record, *beside).value_or("")) != content.patch) {
        co_return Status::Corruption("inode " + std::to_string(record.ino()) + " lacks its patch");
      }
    }
    // Local-first mounts free a deleted file's chunks before its record. Ancestors are never due.
    const bool may_be_released = parts().local_first_mounts > 0 && record.nlink() == 0 &&
                                 record.orphan_due_millis() < kYear3000Millis;
    for (uint64_t chunk = 0; chunk < content.tree.list.size(); ++chunk) {
      const client::ChunkId& id = content.tree.list[chunk];
      const client::ChunkRef ref{fs::kRootIno, record.ino(), 0, chunk};
      if (id == fs::kHole) {
        continue;
      }
      if (may_be_released) {
        is_stamped.erase({id, ref});
        continue;
      }
      const auto bytes = co_await client->ReadChunk(id, 0, 1);
      if (is_stamped.erase({id, ref}) == 0 || !bytes.ok()) {
        co_return Status::Corruption(Describe(id, ref) + ", with " +
                                     std::to_string(record.nlink()) + " links, has no " +
                                     (bytes.ok() ? "reference" : "bytes"));
      }
      if (!IsReplicated(parts().cluster, id, ref)) {
        co_return Status::Corruption(Describe(id, ref) + " is on too few nodes");
      }
    }
  }
  for (const auto& [reference, stamped] : is_stamped) {
    if (stamped && !IsNamedByFacts(parts().cluster, reference.first, reference.second)) {
      co_return Status::Corruption(Describe(reference.first, reference.second) + " is left over");
    }
  }
  co_return Status::Ok();
}

Task<std::string> Edits::Check() {
  for (Mount& mount : mounts_) {
    const bool is_ready = co_await mount.Ready();
    if (!is_ready) {
      co_return "a mount does not start";
    }
  }
  co_await env::SleepFor(mounts_.front().env.scheduler, 30'000'000);  // for drops that wait
  const Status checked = co_await CheckReferences(&mounts_.front());
  co_return checked.ok() ? std::string() : checked.ToString();
}

}  // namespace kvfs::sim
