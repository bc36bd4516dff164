#include "fs/files/content_planner.h"

#include <algorithm>
#include <cassert>
#include <cstring>
#include <functional>
#include <set>

#include "fs/content/zeros.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "kvcore/env/parallel.h"

namespace kvfs::fs {

namespace {

constexpr uint64_t kMostPatchedChunks = 16;  // all of which are folded in one commit

// The blocks of the chunk at [start, end) that bytes were written to.
BlockSet DirtyBlocks(const WriteBuffer& data, uint64_t start, uint64_t end) {
  BlockSet dirty = 0;
  data.ForEach(start, end, [&](uint64_t offset, ByteView run) {
    dirty |= BlocksOf(offset - start, offset - start + run.size());
  });
  return dirty;
}

}  // namespace

struct ContentPlanner::Work {
  FileState* state = nullptr;
  Snapshot base;
  const ContentChange* change = nullptr;
  uint64_t new_size = 0;
  TreeEdit edit;
  struct Unnamed {
    uint64_t chunk = 0;
    ByteView bytes;
    std::shared_ptr<const Bytes> assembled;  // them, if they were
  };
  std::vector<Unnamed> unnamed;
  std::map<uint64_t, ByteView> bytes;  // of the chunks in `edit` that are to be stored
  std::map<uint64_t, BlockSet> patched;
  std::map<uint64_t, replication::ChunkBase> bases;  // of some of those in `bytes`
  ContentPlan plan;

  const Content& old() const { return *base.content; }
  bool IsErased(uint64_t chunk) const {
    return std::any_of(change->erased.begin(), change->erased.end(), [&](const ChunkRange& range) {
      return range.begin <= chunk && chunk < range.end;
    });
  }
};

// Those over the chunk as far as they are known without asking.
BlockSet ContentPlanner::KnownBlocks(const Work& work, uint64_t chunk) {
  std::lock_guard lock(work.state->mutex);
  return work.old().overlay != 0 && work.state->sequence == work.base.sequence
             ? work.state->overlay.Find(chunk).value_or(0)
             : 0;
}

Task<FsResult<ContentPlan>> ContentPlanner::Plan(FileState* state, Snapshot base,
                                                 const ContentChange* change) {
  const Geometry& geometry = chunks_->geometry();
  Work work;
  work.state = state;
  work.base = std::move(base);
  work.change = change;
  const Content& old = work.old();
  work.new_size = std::max(change->set_size.value_or(old.size), change->min_size);
  if (change->data_extends) {
    work.new_size = std::max(work.new_size, change->data->end());
  }
  if (work.new_size > kMaxFileBytes) {
    co_return Errno(EFBIG);  // appends were moved behind what another mount has written
  }
  work.plan.content = old;
  work.plan.content.size = work.new_size;
  work.plan.inline_bytes = work.base.inline_bytes;
  if (!old.chunked && work.new_size <= kMaxInlineBytes && change->shared.empty()) {
    PlanInline(&work);
    co_return std::move(work.plan);
  }

  const auto patch = PatchOf(work.base, geometry);
  if (!patch.ok()) {
    co_return patch.error();
  }
  if (change->patch_bytes > 0 && old.chunked) {
    const auto fits = co_await PlanPatch(&work, &*patch);
    if (!fits.ok()) {
      co_return fits.error();
    }
    if (*fits) {
      co_return std::move(work.plan);
    }
  }

  // The chunks whose bytes change here and there.
  std::set<uint64_t> touched;
  const uint64_t cut_size = change->set_size.value_or(old.size);
  for (const PatchRun& run : *patch) {  // it is folded
    const uint64_t chunk = geometry.ChunkOf(run.offset);
    if (run.offset < cut_size && !work.IsErased(chunk)) {
      touched.insert(chunk);
      const uint64_t start = geometry.StartOf(chunk);
      work.patched[chunk] |= BlocksOf(run.offset - start, run.end() - start);
    }
  }
  if (change->data != nullptr) {
    for (uint64_t chunk : change->data->Chunks()) {
      touched.insert(chunk);
    }
  }
  touched.insert(change->folded.begin(), change->folded.end());
  if (!old.chunked && old.size > 0) {
    touched.insert(0);  // the inline bytes move into a chunk
  }
  if (old.chunked ? old.patch != 0 : old.size > 0) {
    work.plan.writes.push_back(
        {.kind = client::Write::Kind::kErase, .ck = keys::Inline(state->ref.ino), .value = {}});
  }
  work.plan.inline_bytes = nullptr;
  work.plan.content.patch = 0;
  if (cut_size < old.size && cut_size % geometry.chunk_bytes != 0) {
    touched.insert(geometry.ChunkOf(cut_size));
  }
  // A shared chunk replaces all that was there, and must not be put with the old bytes.
  std::erase_if(touched, [&](uint64_t chunk) { return change->shared.contains(chunk); });
  if (change->data_extends && !change->may_leave_blocks && old.chunked && touched.size() > 1) {
    const Status fetched = co_await PrefetchBases(&work, &touched);
    if (!fetched.ok()) {
      co_return ToErrno(fetched);
    }
  }
  for (auto it = touched.begin(); it != touched.end();) {
    // Blocks lie only over chunks that are stored: where there are some, and they stay, no name is
    // needed.
    const BlockSet known = KnownBlocks(work, *it);
    if (known != 0 && LeavesDirtyBlocks(work, *it, known)) {
      const Errno planned = co_await PlanBlocks(&work, *it, known);
      if (!planned.ok()) {
        co_return planned;
      }
      ++it;
      continue;
    }
    // Names of neighbours are found together.
    uint64_t count = 1;
    for (auto next = std::next(it); next != touched.end() && *next == *it + count; ++next) {
      ++count;
    }
    const uint64_t first = *it;
    auto ids = co_await chunks_->FindChunks(&old.tree, first, count);
    if (!ids.ok()) {
      co_return ToErrno(ids.error());
    }
    for (uint64_t i = 0; i < count; ++i, ++it) {
      const Errno planned = co_await PlanChunk(&work, first + i, (*ids)[i]);
      if (!planned.ok()) {
        co_return planned;
      }
    }
  }
  if (!work.unnamed.empty()) {
    co_await NameChunks(&work);
  }
  for (const ChunkRange& range : change->erased) {
    const Errno erased = co_await EraseBlocks(&work, range.begin, range.end);
    if (!erased.ok()) {
      co_return erased;
    }
    work.edit.erased.push_back(range);
  }
  for (const auto& [chunk, id] : change->shared) {
    const Errno erased = co_await EraseBlocks(&work, chunk, chunk + 1);
    if (!erased.ok()) {
      co_return erased;
    }
    work.edit.chunks[chunk] = id;
  }
  const Errno planned = co_await PlanTree(&work);
  if (!planned.ok()) {
    co_return planned;
  }
  co_return std::move(work.plan);
}

Task<Status> ContentPlanner::PrefetchBases(const Work* work, const std::set<uint64_t>* touched) {
  const Geometry& geometry = chunks_->geometry();
  std::vector<ChunkId> bases;
  for (const uint64_t chunk : *touched) {
    const uint64_t start = geometry.StartOf(chunk);
    if (!work->change->data->Covers(start, start + geometry.LengthIn(chunk, work->new_size))) {
      KVFS_CO_ASSIGN_OR_RETURN(const std::vector<ChunkId> ids,
                               co_await chunks_->FindChunks(&work->old().tree, chunk, 1));
      bases.push_back(ids.front());
    }
  }
  co_return co_await chunks_->Prefetch(std::move(bases));
}

void ContentPlanner::PlanInline(Work* work) const {
  const uint64_t kept =
      work->IsErased(0) ? 0 : std::min(work->old().size, work->change->set_size.value_or(~0ull));
  auto bytes = std::make_shared<Bytes>();
  if (work->base.inline_bytes) {
    bytes->assign(*work->base.inline_bytes, 0, kept);
  }
  bytes->resize(work->new_size, '\0');
  if (work->change->data != nullptr) {
    work->change->data->ForEach(0, work->new_size, [&](uint64_t offset, ByteView run) {
      std::memcpy(bytes->data() + offset, run.data(), run.size());
    });
  }
  const Bytes key = keys::Inline(work->state->ref.ino);
  if (!bytes->empty()) {
    work->plan.writes.push_back({.kind = client::Write::Kind::kPut, .ck = key, .value = *bytes});
  } else if (work->old().size > 0) {
    work->plan.writes.push_back({.kind = client::Write::Kind::kErase, .ck = key, .value = {}});
  }
  work->plan.inline_bytes = std::move(bytes);
}

Task<FsResult<bool>> ContentPlanner::PlanPatch(Work* work, const std::vector<PatchRun>* present) {
  const WriteBuffer& data = *work->change->data;
  uint64_t written = 0;
  data.ForEach(0, data.end(), [&](uint64_t, ByteView run) { written += run.size(); });
  if (written == 0 || written > work->change->patch_bytes) {
    co_return false;
  }
  WriteBuffer all(chunks_->geometry().chunk_bytes);
  for (const PatchRun& run : *present) {
    all.Write(run.offset, run.bytes);
  }
  data.ForEach(0, data.end(), [&](uint64_t offset, ByteView run) { all.Write(offset, run); });
  Bytes patch;
  all.ForEach(0, all.end(), [&](uint64_t offset, ByteView run) {
    AppendRun({offset, run}, &patch);
  });
  if (patch.size() > work->change->patch_bytes || all.chunk_count() > kMostPatchedChunks) {
    co_return false;
  }
  const std::vector<uint64_t> chunks = data.Chunks();
  for (const uint64_t chunk : chunks) {
    const auto ids = co_await chunks_->FindChunks(&work->old().tree, chunk, 1);
    if (!ids.ok()) {
      co_return ToErrno(ids.error());
    }
    if (ids->front() == kHole) {
      co_return false;  // the tree alone says where there is data
    }
  }
  work->plan.content.patch = PatchId(patch);
  work->plan.inline_bytes = std::make_shared<const Bytes>(std::move(patch));
  co_return true;
}

uint32_t ContentPlanner::MostBlocks(FileState* state) const {
  std::lock_guard lock(state->mutex);
  const uint64_t blocks = static_cast<uint64_t>(state->overlay.block_count());
  return blocks * kBlockBytes < unfolded_bytes_
             ? static_cast<uint32_t>(chunks_->geometry().BlocksPerChunk())
             : fold_blocks_;
}

Task<Errno> ContentPlanner::PlanChunk(Work* work, uint64_t chunk, ChunkId id) {
  const Geometry& geometry = chunks_->geometry();
  const WriteBuffer* data = work->change->data;
  const uint64_t start = geometry.StartOf(chunk);
  const uint64_t length = geometry.LengthIn(chunk, work->new_size);
  // What remains of the old bytes once the file is cut to the size that was asked for.
  const uint64_t cut_size = std::min(work->change->set_size.value_or(~0ull), work->old().size);
  const uint64_t kept = work->IsErased(chunk) ? 0 : geometry.LengthIn(chunk, cut_size);
  BlockSet present = 0;
  if (work->old().overlay != 0 && id != kHole) {
    auto found = co_await reader_->FindBlocks(work->state, work->base, chunk);
    if (!found.ok()) {
      co_return found.error();
    }
    present = *found;
  }
  const bool is_stored = id != kHole && work->old().chunked;
  if (is_stored && LeavesDirtyBlocks(*work, chunk, present)) {
    const Errno planned = co_await PlanBlocks(work, chunk, present);
    co_return planned;
  }

  const bool covered = data != nullptr && data->Covers(start, start + length);
  uint64_t dirty_end = 0;
  if (data != nullptr) {
    data->ForEach(start, start + length,
                  [&](uint64_t offset, ByteView run) { dirty_end = offset - start + run.size(); });
  }
  ByteView whole;
  if (covered) {
    data->ForEach(start, start + length,
                  [&](uint64_t, ByteView run) { whole = run.size() == length ? run : ByteView(); });
  }
  std::shared_ptr<Bytes> assembled;
  if (whole.empty()) {
    assembled = std::make_shared<Bytes>();
    const bool has_base = is_stored || (!work->old().chunked && chunk == 0);
    if (!covered && has_base && kept > 0) {
      auto pieces = co_await reader_->Read(work->state, work->base, start, start + kept, true);
      if (!pieces.ok()) {
        co_return pieces.error();
      }
      *assembled = JoinPieces(*pieces);
    }
    assembled->resize(std::max<uint64_t>(assembled->size(), dirty_end), '\0');
    if (data != nullptr) {
      data->ForEach(start, start + length, [&](uint64_t offset, ByteView run) {
        std::memcpy(assembled->data() + (offset - start), run.data(), run.size());
      });
    }
    whole = *assembled;
  }
  whole = WithoutTrailingZeros(whole);
  if (whole.empty()) {
    work->edit.chunks[chunk] = kHole;
  } else {
    if (assembled) {
      assembled->resize(whole.size());
      whole = *assembled;
      work->plan.owned.push_back(assembled);
    }
    work->bytes[chunk] = whole;
    if (is_stored && !covered && data != nullptr &&
        kept == geometry.LengthIn(chunk, work->old().size)) {
      static_assert(kBlockBytes == replication::ChunkBase::kBlockBytes);
      work->bases[chunk] = {
          id, present | work->patched[chunk] | DirtyBlocks(*data, start, start + length)};
    }
    work->unnamed.push_back({chunk, whole, std::move(assembled)});
  }
  EraseBlocksOf(work, chunk, present);
  co_return Errno();
}

Task<void> ContentPlanner::NameChunks(Work* work) {
  std::vector<ChunkId> names(work->unnamed.size());
  std::function<void(size_t)> name = [&](size_t i) { names[i] = Sha256(work->unnamed[i].bytes); };
  co_await env::InParallel(scheduler_, names.size(), name);
  for (size_t i = 0; i < names.size(); ++i) {
    Work::Unnamed& chunk = work->unnamed[i];
    work->edit.chunks[chunk.chunk] = names[i];
    if (chunk.assembled) {
      work->plan.remember.emplace_back(names[i], std::move(chunk.assembled));
    }
  }
}

bool ContentPlanner::LeavesDirtyBlocks(const Work& work, uint64_t chunk, BlockSet present) const {
  const WriteBuffer* data = work.change->data;
  if (!work.change->may_leave_blocks || data == nullptr || work.old().patch != 0) {
    return false;
  }
  const Geometry& geometry = chunks_->geometry();
  const uint64_t start = geometry.StartOf(chunk);
  const uint64_t end = start + geometry.LengthIn(chunk, work.new_size);
  const BlockSet dirty = DirtyBlocks(*data, start, end);
  return dirty != 0 && LeavesBlocks(geometry, present, dirty, MostBlocks(work.state)) &&
         !data->Covers(start, end);
}

Task<Errno> ContentPlanner::PlanBlocks(Work* work, uint64_t chunk, BlockSet present) {
  const Geometry& geometry = chunks_->geometry();
  const WriteBuffer& data = *work->change->data;
  const uint64_t start = geometry.StartOf(chunk);
  const uint64_t length = geometry.LengthIn(chunk, work->new_size);
  const uint64_t old_length = geometry.LengthIn(chunk, work->old().size);
  const BlockSet dirty = DirtyBlocks(data, start, start + length);
  ContentPlan& plan = work->plan;
  uint64_t& overlay = plan.content.overlay;
  if (overlay == 0) {
    overlay = std::max<uint64_t>(1, random_->Next());
    plan.is_fresh_overlay = true;
  }
  for (BlockSet left = dirty; left != 0; left &= left - 1) {
    const uint64_t block = static_cast<uint64_t>(std::countr_zero(left));
    const uint64_t number = start / kBlockBytes + block;
    const uint64_t from = block * kBlockBytes;
    const uint64_t to = std::min(from + kBlockBytes, length);
    const bool is_whole = data.Covers(start + from, start + to);
    Bytes bytes;
    bytes.reserve(kBlockBytes);
    if (!is_whole && from < old_length) {
      auto old = co_await ReadBlock(work, number, std::min(to, old_length) - from,
                                    (present >> block & 1) != 0);
      if (!old.ok()) {
        co_return old.error();
      }
      bytes.append(*old);
    }
    bytes.resize(to - from, '\0');
    data.ForEach(start + from, start + to, [&](uint64_t offset, ByteView run) {
      std::memcpy(bytes.data() + (offset - start - from), run.data(), run.size());
    });
    plan.last_block = number;
    plan.last_block_bytes = is_whole ? nullptr : std::make_shared<const Bytes>(bytes);
    plan.writes.push_back({.kind = client::Write::Kind::kPut,
                           .ck = keys::Block(work->state->ref.ino, overlay, number),
                           .value = std::move(bytes)});
  }
  plan.blocks[chunk] = present | dirty;
  co_return Errno();
}

Task<FsResult<Bytes>> ContentPlanner::ReadBlock(Work* work, uint64_t number, uint64_t end,
                                                bool is_present) {
  if (!is_present) {
    const uint64_t start = number * kBlockBytes;
    auto pieces = co_await reader_->Read(work->state, work->base, start, start + end, false);
    if (!pieces.ok()) {
      co_return pieces.error();
    }
    co_return JoinPieces(*pieces);
  }
  {
    std::lock_guard lock(work->state->mutex);
    if (work->state->sequence == work->base.sequence) {
      if (const auto kept = work->state->overlay.Kept(number)) {
        co_return kept->substr(0, end);
      }
    }
  }
  const InodeRef ref = work->state->ref;
  auto item = co_await client_->Get(
      {keys::DirectoryPk(ref.home), keys::Block(ref.ino, work->old().overlay, number)});
  if (!item.ok()) {
    co_return ToErrno(item.error());
  }
  if (!item->has_value()) {
    co_return Errno(ENOENT);
  }
  co_return (*item)->value().substr(0, end);
}

void ContentPlanner::EraseBlocksOf(Work* work, uint64_t chunk, BlockSet present) const {
  if (present == 0) {
    return;
  }
  const uint64_t first = chunk * chunks_->geometry().BlocksPerChunk();
  for (BlockSet left = present; left != 0; left &= left - 1) {
    work->plan.writes.push_back(
        {.kind = client::Write::Kind::kErase,
         .ck = keys::Block(work->state->ref.ino, work->old().overlay,
                           first + static_cast<uint64_t>(std::countr_zero(left))),
         .value = {}});
  }
  work->plan.blocks[chunk] = 0;
}

// Of all chunks in the range that have blocks, however large it is: they are found by a scan.
Task<Errno> ContentPlanner::EraseBlocks(Work* work, uint64_t first_chunk, uint64_t end_chunk) {
  constexpr uint32_t kPage = 256;
  if (work->old().overlay == 0 || first_chunk >= end_chunk) {
    co_return Errno();
  }
  const Ino ino = work->state->ref.ino;
  const uint64_t per_chunk = chunks_->geometry().BlocksPerChunk();
  ItemPages pages(client_, keys::DirectoryPk(work->state->ref.home),
                  keys::Block(ino, work->old().overlay, first_chunk * per_chunk),
                  keys::Block(ino, work->old().overlay, end_chunk * per_chunk), kPage);
  while (pages.HasMore()) {
    const auto items = co_await pages.Next();
    if (!items.ok()) {
      co_return items.error();
    }
    for (const client::Item& item : *items) {
      const auto block = keys::ParseBlock(item.ck);
      if (!block) {
        co_return Errno(EIO);
      }
      // Chunks that are assembled anew have seen to their blocks.
      if (work->edit.chunks.count(*block / per_chunk) == 0) {
        work->plan.writes.push_back(
            {.kind = client::Write::Kind::kErase, .ck = item.ck, .value = {}});
        work->plan.blocks[*block / per_chunk] = 0;
      }
    }
  }
  co_return Errno();
}

Task<Errno> ContentPlanner::PlanTree(Work* work) {
  const Geometry& geometry = chunks_->geometry();
  const Content& old = work->old();
  NodeSet nodes(geometry.fan_out);
  // A large truncation goes on over several commits, from the end.
  uint64_t limit = geometry.ChunkCount(work->new_size);
  if (old.tree.limit > limit) {
    std::optional<uint64_t> cut;
    while (
        !(cut = CutPoint(geometry, old.tree, limit, old.tree.limit, kMaxDropsPerCommit, &nodes))) {
      const Status fetched = co_await chunks_->Fetch(&nodes);
      if (!fetched.ok()) {
        co_return ToErrno(fetched);
      }
    }
    limit = *cut;
    const Errno erased = co_await EraseBlocks(work, limit, old.tree.limit);
    if (!erased.ok()) {
      co_return erased;
    }
  }
  work->edit.new_limit = limit;
  std::optional<TreeChange> change;
  while (!(change = PlanTreeChange(geometry, old.tree, old.data_chunks, work->edit, &nodes))) {
    const Status fetched = co_await chunks_->Fetch(&nodes);
    if (!fetched.ok()) {
      co_return ToErrno(fetched);
    }
  }
  ContentPlan& plan = work->plan;
  const InodeRef ref = work->state->ref;
  const auto reference = [&](const PlacedChunk& place) {
    return client::ChunkRef{ref.home, ref.ino, place.level, place.position};
  };
  for (const PlacedChunk& added : change->added) {
    auto bytes = work->bytes.find(added.position);
    plan.puts.push_back(
        {added.id, reference(added),
         bytes == work->bytes.end() ? std::nullopt : std::optional<ByteView>(bytes->second)});
    if (const auto base = work->bases.find(added.position); base != work->bases.end()) {
      plan.puts.back().base = base->second;
    }
  }
  for (NodePut& put : change->puts) {
    auto bytes = std::make_shared<const Bytes>(std::move(put.bytes));
    plan.owned.push_back(bytes);
    plan.remember.emplace_back(put.place.id, bytes);
    plan.puts.push_back({put.place.id, reference(put.place), ByteView(*bytes)});
  }
  for (const PlacedChunk& drop : change->drops) {
    plan.drops.push_back({drop.id, reference(drop)});
  }
  plan.content.chunked = true;
  if (work->change->ends_overlay) {
    plan.content.overlay = 0;
  }
  plan.content.tree = std::move(change->tree);
  plan.content.data_chunks = change->data_chunks;
  if (work->new_size == 0 && plan.content.tree.limit == 0) {
    plan.content = Content{};  // inline again
    plan.inline_bytes = std::make_shared<const Bytes>();
  }
  co_return Errno();
}

}  // namespace kvfs::fs
