// FileManager: reading, seeking, read-ahead.

#include <algorithm>

#include "fs/model/posix.h"
#include "fs/files/file_manager_impl.h"

namespace kvfs::fs {
namespace {

// A published version can be replaced while it is read; after so many, changes have to wait.
constexpr int kUnlockedReads = 4;

}  // namespace

Task<FsResult<ReadPieces>> FileManagerImpl::Read(InodeRef ref, uint64_t offset, uint64_t size) {
  auto pin = co_await AcquireLoaded(ref);
  if (!pin.ok()) {
    co_return pin.error();
  }
  FileState* state = pin->get();
  const bool in_order = NoteRead(*pin, offset, offset + size);
  for (int attempt = 0; attempt < kUnlockedReads; ++attempt) {
    auto pieces = co_await TryRead(state, offset, size, in_order);
    if (pieces.ok() || pieces.error() != Errno(EAGAIN)) {
      co_return pieces;
    }
  }
  auto guard = co_await state->publishing.Lock();
  // Perhaps it is another mount that has replaced it.
  const Errno reloaded = co_await publisher_.Reload(state);
  if (!reloaded.ok()) {
    co_return reloaded;
  }
  auto pieces = co_await TryRead(state, offset, size, in_order);
  if (!pieces.ok() && pieces.error() == Errno(EAGAIN)) {
    co_return Errno(EIO);  // nothing moves any more, and a chunk is still missing
  }
  co_return pieces;
}

// EAGAIN: the content changed meanwhile, read again.
Task<FsResult<ReadPieces>> FileManagerImpl::TryRead(FileState* state, uint64_t offset,
                                                    uint64_t size, bool whole) {
  // Buffered bytes by place; the newest generation wins.
  WriteBuffer buffered(chunks_.geometry().chunk_bytes);
  Snapshot snapshot;
  uint64_t end = 0;
  {
    std::lock_guard lock(state->mutex);
    if (state->gone) {
      co_return Errno(ESTALE);
    }
    end = std::min(offset + size, state->EffectiveSize());
    if (offset >= end) {
      co_return ReadPieces();
    }
    for (const auto& generation : state->dirty) {
      if (generation->lost != nullptr) {
        continue;
      }
      generation->buffer.ForEach(offset, end,
                                 [&](uint64_t at, ByteView bytes) { buffered.Write(at, bytes); });
    }
    snapshot = state->TakeSnapshot();
  }
  std::vector<ReadPiece> runs;  // buffered, ascending
  std::vector<uint64_t> starts;
  buffered.ForEach(offset, end, [&](uint64_t at, ByteView bytes) {
    runs.push_back({std::make_shared<const Bytes>(bytes), 0, bytes.size()});
    starts.push_back(at);
  });
  ReadPieces pieces;
  uint64_t at = offset;
  for (size_t next = 0; at < end;) {
    if (next < runs.size() && starts[next] == at) {
      at += runs[next].size;
      pieces.push_back(std::move(runs[next++]));
      continue;
    }
    const uint64_t gap_end = next < runs.size() ? starts[next] : end;
    auto part = co_await reader_.Read(state, snapshot, at, gap_end, whole);
    if (!part.ok()) {
      co_return part.error() == Errno(ENOENT) ? Errno(EAGAIN) : part.error();
    }
    pieces.insert(pieces.end(), std::make_move_iterator(part->begin()),
                  std::make_move_iterator(part->end()));
    at = gap_end;
  }
  if (snapshot.content->overlay != 0) {
    // Blocks are replaced in place: what was read is one version only if nothing was published.
    std::lock_guard lock(state->mutex);
    if (state->sequence != snapshot.sequence) {
      co_return Errno(EAGAIN);
    }
  }
  co_return pieces;
}

// Notes the read; true if the file is being read in order. Starts read-ahead then, also of what the
// read itself will come to after its first chunk: where chunks are far away they are fetched
// together.
bool FileManagerImpl::NoteRead(const Pin& pin, uint64_t offset, uint64_t end) {
  const Geometry& geometry = chunks_.geometry();
  uint64_t first = 0;
  uint64_t count = 0;
  {
    std::lock_guard lock(pin->mutex);
    // The kernel's own read-ahead may ask slightly out of order.
    const uint64_t slack = geometry.chunk_bytes;
    const bool follows = offset + slack >= pin->next_read && offset <= pin->next_read + slack;
    pin->reads_in_order = follows ? pin->reads_in_order + 1 : 0;
    pin->next_read = end;
    if (!follows) {
      pin->fetched_up_to = 0;
    }
    const bool from_start = offset == 0 && end >= geometry.chunk_bytes;
    if (pin->reads_in_order < 2 && !from_start) {
      return false;
    }
    if (options_.read_ahead_chunks == 0 || !pin->content->chunked) {
      return true;
    }
    const uint64_t chunks = geometry.ChunkCount(pin->content->size);
    first = std::max(pin->fetched_up_to, geometry.ChunkOf(offset) + 1);
    // Beyond the minimum, the distance grows with the length of the run, up to what fills the link.
    const uint64_t least = options_.read_ahead_chunks;
    const uint64_t ahead =
        std::max(least, std::min(least * pin->reads_in_order, chunks_.window_chunks()));
    const uint64_t until = std::min(chunks, geometry.ChunkCount(end) + ahead);
    if (first >= until) {
      return true;
    }
    count = until - first;
    pin->fetched_up_to = until;
  }
  auto shared_pin = std::make_shared<Pin>(pin.Again());
  background_.Post(env::Priority::kFlush, [this, shared_pin, first, count] {
    return ReadAhead(std::move(*shared_pin), first, count);
  });
  return true;
}

Task<void> FileManagerImpl::ReadAhead(Pin pin, uint64_t first, uint64_t count) {
  Snapshot snapshot;
  {
    std::lock_guard lock(pin->mutex);
    snapshot = pin->TakeSnapshot();
  }
  auto ids = co_await chunks_.FindChunks(&snapshot.content->tree, first, count);
  if (!ids.ok()) {
    co_return;  // whoever reads will be told
  }
  for (const ChunkId& id : *ids) {
    const client::ChunkRef owner{snapshot.ref.home, snapshot.ref.ino, 0, first++};
    if (id != kHole) {
      background_.Post(env::Priority::kFlush, [this, id, owner] { return FetchChunk(id, owner); });
    }
  }
}

void FileManagerImpl::PrefetchSmall(InodeRef ref) {
  client::RemoteHints* const hints = client_->capabilities().remote_hints;
  if (hints == nullptr) {
    return;
  }
  const auto item = hints->Peek(keys::RecordItem(ref));
  if (!item.has_value() || chunks_.disk_cache() != nullptr) {
    return;
  }
  const auto record = DecodeInode(item->value());
  if (!record.ok() || record->size() > chunks_.geometry().chunk_bytes) {
    return;
  }
  const auto content = ParseContent(*record, chunks_.geometry());
  if (content.ok() && !content->tree.list.empty() && content->tree.list.front() != kHole) {
    background_.Start(FetchChunk(content->tree.list.front()));
  }
}

Task<void> FileManagerImpl::FetchChunk(ChunkId id, ChunkReader::Owner owner) {
  const auto bytes = co_await chunks_.ReadWhole(id, owner);
  (void)bytes.ok();  // whoever reads will be told
}

Task<FsResult<uint64_t>> FileManagerImpl::Seek(InodeRef ref, uint64_t offset, int whence) {
  if (whence != SEEK_DATA && whence != SEEK_HOLE) {
    co_return Errno(EINVAL);
  }
  auto pin = co_await AcquireLoaded(ref);
  if (!pin.ok()) {
    co_return pin.error();
  }
  FileState* state = pin->get();
  auto ops = co_await state->ops.Lock();
  {
    std::lock_guard lock(state->mutex);
    if (offset >= state->EffectiveSize()) {
      co_return Errno(ENXIO);
    }
  }
  // What is buffered counts as data; published, it has one form to be searched.
  const Errno published = co_await PublishDirty(state, Extent::kAll, false);
  if (!published.ok()) {
    co_return published;
  }
  auto found = co_await SeekPublished(state, offset, whence);
  co_return found;
}

// REQUIRES: ops held, nothing buffered.
Task<FsResult<uint64_t>> FileManagerImpl::SeekPublished(FileState* state, uint64_t offset,
                                                        int whence) {
  Snapshot snapshot;
  {
    std::lock_guard lock(state->mutex);
    snapshot = state->TakeSnapshot();
  }
  co_return co_await chunks_.Seek(snapshot.content.get(), offset, whence);
}

Task<FsResult<Bytes>> FileManagerImpl::ReadVersion(client::Client* items, const FileBytes* file,
                                                   uint64_t begin, uint64_t end) {
  ConflictContent contents(items, &chunks_);
  co_return co_await contents.Read(file, begin, end);
}

}  // namespace kvfs::fs
