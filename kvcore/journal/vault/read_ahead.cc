#include "kvcore/journal/vault/read_ahead.h"

#include <ranges>

namespace kvfs::journal::vault {

void ReadAhead::Announce(const std::vector<client::ChunkDrop>& tops) {
  while (!upcoming_.empty() && upcoming_.front().file < current_file_) {
    upcoming_.pop_front();  // or they would pile up while nothing is read
  }
  for (const client::ChunkDrop& chunk : tops) {
    upcoming_.push_back({.chunk = chunk, .file = announced_files_});
  }
  ++announced_files_;
}

void ReadAhead::AddTo(BulkRead* read, const client::ChunkDrop& chunk) const {
  const Result<Catalog::Copies> copies = archive_->catalog.Locate(AsBytes(chunk.id));
  if (copies.ok() && !copies->all.empty()) {
    read->Add(ItemAt(copies->all.front(), AsBytes(chunk.id)));
  }
}

Task<void> ReadAhead::FetchNodes() {
  constexpr size_t kNodesAhead = 256;  // with those that it has, which bounds their memory
  BulkRead read(archive_);
  std::vector<Upcoming*> nodes;
  for (auto next = upcoming_.begin();
       next != upcoming_.end() && nodes.size() < kNodesAhead && !read.IsFull(); ++next) {
    if (next->chunk.ref.level == 0) {
      continue;
    }
    nodes.push_back(&*next);
    if (!next->node.has_value()) {
      next->node.emplace();
      AddTo(&read, next->chunk);
    }
  }
  read.Start();
  for (Upcoming* const upcoming : nodes) {
    const Bytes id(AsBytes(upcoming->chunk.id));
    if (read.Has(id)) {
      Result<Bytes> node = co_await read.Open(id);
      upcoming->node = node.ok() ? std::move(*node) : Bytes();
    }
  }
}

Task<void> ReadAhead::StartRounds() {
  // One is being read, one is arriving, and one waits, so that the link is never idle.
  constexpr size_t kRounds = 3;
  while (rounds_.size() < kRounds && !upcoming_.empty()) {
    Round round{.read = BulkRead(archive_), .first_file = upcoming_.front().file};
    while (!upcoming_.empty() && !round.read.IsFull()) {
      if (upcoming_.front().file < current_file_) {
        upcoming_.pop_front();
        continue;
      }
      if (upcoming_.front().chunk.ref.level > 0 && !upcoming_.front().node.has_value()) {
        co_await FetchNodes();
      }
      const Upcoming next = std::move(upcoming_.front());
      upcoming_.pop_front();
      AddTo(&round.read, next.chunk);  // a node too: it is small, and often joins two ranges
      round.last_file = next.file;
      if (next.node.has_value()) {
        const std::vector<client::ChunkDrop> below = below_(next.chunk, *next.node);
        for (const client::ChunkDrop& chunk : below | std::views::reverse) {
          upcoming_.push_front({.chunk = chunk, .file = next.file});
        }
      }
    }
    if (!round.read.empty()) {
      rounds_.emplace_back(std::move(round)).read.Start();
    }
  }
}

Task<void> ReadAhead::DropFirstRound() {
  co_await rounds_.front().read.Wait();
  rounds_.pop_front();
}

// A later file may have the same chunk, but the rounds before that file are still needed.
std::optional<size_t> ReadAhead::FindRound(const Bytes& id) const {
  for (size_t i = 0; i < rounds_.size() && rounds_[i].first_file <= current_file_; ++i) {
    if (rounds_[i].read.Has(id)) {
      return i;
    }
  }
  return std::nullopt;
}

Task<Result<Bytes>> ReadAhead::Read(Bytes id) {
  while (!rounds_.empty() && rounds_.front().last_file < current_file_) {
    co_await DropFirstRound();
  }
  co_await StartRounds();
  if (const std::optional<size_t> found = FindRound(id); found.has_value()) {
    for (size_t passed = 0; passed < *found; ++passed) {
      co_await DropFirstRound();
    }
    co_await StartRounds();
    Result<Bytes> data = co_await rounds_.front().read.Open(id);
    if (data.ok()) {
      co_return data;
    }
  }
  co_return co_await archive_->reader.ReadChunk(std::move(id));
}

Task<void> ReadAhead::Cancel() {
  archive_->storage->SetSuspended(true);
  while (!rounds_.empty()) {
    co_await DropFirstRound();
  }
  archive_->storage->SetSuspended(false);
}

}  // namespace kvfs::journal::vault
