// ChunkCopy: copies the chunks of a partition in bulk, to a node that has joined, takes the
// partition over, or has lost its disk. It fetches only what is missing, so an interrupted copy
// resumes. Borrows its arguments. Thread-safe.
#pragma once

#include <functional>
#include <set>
#include "kvcore/chunks/replica/chunk_repair.h"
#include "kvcore/env/transfer_window.h"

namespace kvfs::replication {

class ChunkCopy {
 public:
  struct Order {
    uint32_t partition = 0;
    Hears hears = Hears::kAny;
    const std::set<ChunkId>* only = nullptr;  // null: all chunks
    // Awaited after each batch. An error ends the copy.
    std::function<Task<Status>(uint64_t chunks, uint64_t bytes)> on_batch{};
  };

  ChunkCopy(ChunkRepair* repair, Peers* peers, env::TransferWindow* window)
      : repair_(repair), peers_(peers), window_(window) {}

  // Fails like ChunkRepair::Missed() and RepairChunk().
  Task<Status> Run(Order order);

 private:
  Task<Status> CopyPage(const Order* order, ChunkRepair::MissedPage page);
  // Returns the bytes of at least one and at most `count` of the first chunks. They are empty
  // where the holder has not supplied them.
  Task<std::vector<Bytes>> Fetch(env::NodeId holder, const MissedChunks* chunks, size_t count);

  ChunkRepair* const repair_;
  Peers* const peers_;
  env::TransferWindow* const window_;
};

}  // namespace kvfs::replication
