#include "fs/files/similar_files.h"

#include <algorithm>
#include <array>
#include <cctype>
#include "fs/content/tree_walk.h"
#include "fs/model/inode_store.h"

namespace kvfs::fs {
namespace {

constexpr size_t kMaxOriginalNames = 8;
constexpr size_t kMaxRemoved = 1024;
constexpr size_t kMaxGuesses = 4;
constexpr size_t kMaxNamesakeReads = 32;

}  // namespace

std::vector<Bytes> OriginalNames(ByteView name) {
  std::vector<Bytes> names;
  const size_t hidden = std::min(name.find_first_not_of(".#~"), name.size());
  for (size_t end = name.size(); end > hidden && names.size() < kMaxOriginalNames; --end) {
    const bool is_suffix =
        end < name.size() && std::ispunct(static_cast<unsigned char>(name[end])) != 0;
    if (is_suffix) {
      names.emplace_back(name.substr(0, end));
    }
    if (hidden > 0 && (is_suffix || end == name.size())) {
      names.emplace_back(name.substr(hidden, end - hidden));
    }
  }
  names.push_back(Bytes(name) + "~");
  return names;
}

std::shared_ptr<const InodeRef> SimilarFiles::AnnounceRemoval(InodeRef ref) {
  auto announcement = std::make_shared<const InodeRef>(ref);
  const std::lock_guard lock(mutex_);
  std::erase_if(announced_, [](const auto& one) { return one.expired(); });
  announced_.emplace_back(announcement);
  return announcement;
}

void SimilarFiles::NoteRemoved(InodeRef ref, uint64_t size) {
  if (size > geometry_.chunk_bytes / 2) {
    const std::lock_guard lock(mutex_);
    removed_.push_front({ref, size});
    removed_.resize(std::min(removed_.size(), kMaxRemoved));
  }
}

void SimilarFiles::NoteOverwritten(const pb::Inode& record) {
  constexpr size_t kMaxOverwritten = 64;
  if (HasChunks(record)) {
    const std::lock_guard lock(mutex_);
    overwritten_.push_front(record);
    overwritten_.resize(std::min(overwritten_.size(), kMaxOverwritten));
  }
}

Task<std::optional<InodeRef>> SimilarFiles::FindNamesake(
    const pb::Inode* file, const std::vector<Removed>* removed) const {
  for (size_t i = 0; i < std::min(removed->size(), kMaxNamesakeReads); ++i) {
    const InodeRef ref = (*removed)[i].ref;
    const auto former = co_await LoadInode(client_, ref);
    if (former.ok() && former->record.last_link().parent() == file->sole_link().parent() &&
        former->record.last_link().name() == file->sole_link().name()) {
      co_return ref;
    }
  }
  co_return std::nullopt;
}

Task<std::vector<InodeRef>> SimilarFiles::Guess(InodeRef file) {
  std::vector<InodeRef> guesses;
  const auto add = [&](InodeRef ref) {
    if (ref != file && ref.ino != ref.home && guesses.size() < kMaxGuesses &&
        !std::ranges::contains(guesses, ref)) {
      guesses.push_back(ref);
    }
  };
  const auto inode = co_await LoadInode(client_, file);
  if (!inode.ok()) {
    co_return guesses;
  }
  const pb::Link& link = inode->record.sole_link();
  const std::vector<Bytes> names =
      link.parent() == 0 ? std::vector<Bytes>() : OriginalNames(link.name());
  for (const Bytes& name : names) {
    client::ItemKey key(keys::DirectoryPk(link.parent()),
                        keys::Dentry(keys::NameHash(client_->info().name_hash_key, name), name));
    const auto read = co_await client_->Get(std::move(key));
    const std::optional<client::Item> item = read.ok() ? *read : std::nullopt;
    if (!item.has_value()) {
      continue;
    }
    if (const auto entry = DecodeDentry(item->value()); entry.ok()) {
      add({.ino = entry->ino(), .home = entry->home()});
    }
  }
  const auto is_near = [&](InodeRef ref) {
    return ref != file && (ref.home == file.home || ref.home == link.parent());
  };
  std::vector<Removed> near;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& announcement : announced_) {
      if (const auto ref = announcement.lock(); ref != nullptr && is_near(*ref)) {
        add(*ref);
      }
    }
    std::ranges::copy_if(removed_, std::back_inserter(near), is_near, &Removed::ref);
  }
  if (!near.empty()) {
    const uint64_t size = inode->record.size();
    const InodeRef latest = near.front().ref;
    std::ranges::stable_sort(near, {}, [size](const Removed& one) {
      return std::max(one.size, size) - std::min(one.size, size);
    });
    // One record can replace many files of about the same size.
    const std::optional<InodeRef> namesake = co_await FindNamesake(&inode->record, &near);
    if (namesake.has_value()) {
      add(*namesake);
    }
    add(near.front().ref);
    add(latest);
  }
  for (const InodeRef ref : open_->All()) {  // a filter such as `sed -i` is reading its input
    if (is_near(ref)) {
      add(ref);
    }
  }
  co_return guesses;
}

Task<void> SimilarFiles::AddChunksOf(const pb::Inode* record, uint64_t position,
                                     std::vector<client::ChunkDrop>* bases) const {
  if (!HasChunks(*record)) {
    co_return;
  }
  const InodeRef file{.ino = record->ino(), .home = record->home()};
  const auto content = ParseContent(*record, geometry_);
  NodeSet nodes(geometry_.fan_out);
  const std::array<uint64_t, 3> positions{position, position - 1, position + 1};
  for (const uint64_t beside : positions) {
    if (!content.ok() || beside >= geometry_.ChunkCount(content->size)) {
      continue;
    }
    std::optional<ChunkId> id;
    while (!(id = FindAt(geometry_, content->tree, 0, beside, &nodes))) {
      const ChunkId node = nodes.missing().front();
      nodes.ClearMissing();
      if (!client_->local_replica()->HasChunk(node)) {
        co_return;
      }
      Result<Bytes> bytes = co_await client_->ReadChunk(node, 0, UINT32_MAX);
      if (!bytes.ok() || !nodes.Add(node, std::make_shared<const Bytes>(std::move(*bytes))).ok()) {
        co_return;
      }
    }
    bases->push_back({*id, {.home = file.home, .ino = file.ino, .level = 0, .position = beside}});
  }
}

Task<std::vector<client::ChunkDrop>> SimilarFiles::FindBases(client::ChunkRef ref) {
  std::vector<client::ChunkDrop> bases;
  // Otherwise a read would ask the machine that is waiting for this answer.
  if (client_->local_replica()->connectivity() != 0) {
    const InodeRef file{.ino = ref.ino, .home = ref.home};
    pb::Inode former;
    {
      const std::lock_guard lock(mutex_);
      const auto found = std::ranges::find(overwritten_, ref.ino, &pb::Inode::ino);
      former = found != overwritten_.end() ? *found : former;
    }
    co_await AddChunksOf(&former, ref.position, &bases);
    const std::vector<InodeRef> guesses = co_await Guess(file);
    for (const InodeRef guess : guesses) {
      if (const auto inode = co_await LoadInode(client_, guess); inode.ok()) {
        co_await AddChunksOf(&inode->record, ref.position, &bases);
      }
    }
  }
  co_return bases;
}

}  // namespace kvfs::fs
