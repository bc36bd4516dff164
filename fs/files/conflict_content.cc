#include "fs/files/conflict_content.h"

#include <algorithm>
#include <tuple>

#include "fs/model/keys.h"
#include "fs/files/content_planner.h"
#include "fs/files/content_reader.h"

namespace kvfs::fs {
namespace {

constexpr size_t kPutsPerCommit = 1024;

client::ChunkRef ReferenceOf(InodeRef ref, const PlacedChunk& place) {
  return {.home = ref.home, .ino = ref.ino, .level = place.level, .position = place.position};
}

bool IsBefore(const PlacedChunk& a, const PlacedChunk& b) {
  return std::tie(a.level, a.position, a.id) < std::tie(b.level, b.position, b.id);
}

// A local-first commit is stamped with the latest state that the items it names build on.
client::Txn StampingTxn(InodeRef file) {
  client::Txn stamping;
  stamping.pk = keys::DirectoryPk(file.home);
  stamping.asserts.push_back({.kind = client::Assert::Kind::kPresent, .ck = keys::Record(file)});
  return stamping;
}

FsResult<std::unique_ptr<FileState>> StateOfVersion(const FileBytes& file,
                                                    const Geometry& geometry) {
  auto content = ParseContent(file.record, geometry);
  if (!content.ok()) {
    return ToErrno(content.error());
  }
  auto state = std::make_unique<FileState>(
      InodeRef{.ino = file.record.ino(), .home = file.record.home()}, nullptr);
  state->content = std::make_shared<const Content>(std::move(*content));
  state->inline_bytes = std::make_shared<const Bytes>(file.inline_bytes);
  return state;
}

}  // namespace

Task<FsResult<std::vector<PlacedChunk>>> ConflictContent::PlacesOf(const pb::Inode* record) {
  auto content = ParseContent(*record, chunks_->geometry());
  if (!content.ok()) {
    co_return ToErrno(content.error());
  }
  std::vector<PlacedChunk> places;
  if (!content->chunked) {
    co_return places;
  }
  // What would go if all of it were cut off.
  NodeSet nodes(chunks_->geometry().fan_out);
  const TreeEdit nothing_left;
  std::optional<TreeChange> change;
  while (!(change = PlanTreeChange(chunks_->geometry(), content->tree, content->data_chunks,
                                   nothing_left, &nodes))) {
    const Status fetched = co_await chunks_->Fetch(&nodes);
    if (!fetched.ok()) {
      co_return ToErrno(fetched);
    }
  }
  places = std::move(change->drops);
  co_return places;
}

Task<FsResult<bool>> ConflictContent::AddReferences(InodeRef copy, pb::Inode content) {
  return PutReferences(copy, std::move(content), {});
}

Task<FsResult<bool>> ConflictContent::RenewReferences(InodeRef file, pb::Inode content) {
  return PutReferences(file, std::move(content), {StampingTxn(file)});
}

Task<FsResult<bool>> ConflictContent::PutReferences(InodeRef file, pb::Inode content,
                                                    std::vector<client::Txn> txns) {
  auto places = co_await PlacesOf(&content);
  if (!places.ok()) {
    co_return places.error();
  }
  bool is_whole = true;
  bool is_absence_sure = false;
  size_t batch = kPutsPerCommit;
  for (size_t at = 0; at < places->size();) {
    const size_t end = std::min(at + batch, places->size());
    client::Commit commit;
    commit.txns = txns;
    for (size_t i = at; i < end; ++i) {
      commit.chunks.push_back(
          {.id = (*places)[i].id, .ref = ReferenceOf(file, (*places)[i]), .data = {}});
    }
    auto result = co_await client_->Submit(std::move(commit));
    if (result.status.code() == Code::kNotFound) {
      if (!is_absence_sure) {  // a former home may have yet to hand it over
        const auto is_settled = co_await client_->IsWhole(keys::DirectoryPk(file.home));
        if (!is_settled.ok() || !*is_settled) {
          co_return kUnresolved;
        }
        is_absence_sure = true;
        continue;
      }
      if (end - at > 1) {
        batch = 1;  // one by one: which of them is missing
        continue;
      }
      is_whole = false;
    } else if (!result.status.ok()) {
      co_return result.status.code() == Code::kConflict ? kUnresolved : ToErrno(result.status);
    }
    at = end;
  }
  co_return is_whole;
}

Task<bool> ConflictContent::Compare(const pb::Inode* a, const Bytes* inline_a, const pb::Inode* b,
                                    const Bytes* inline_b) {
  const auto is_plain = [](const pb::Inode* record) {
    return HasChunks(*record) && !HasInlineBytes(*record) && record->content().overlay() == 0 &&
           record->content().untrimmed_chunks() == 0;
  };
  // Chunks are named by their bytes, so two trees of one shape tell without being read.
  if (is_plain(a) && is_plain(b) && a->content().tree_depth() == b->content().tree_depth()) {
    co_return ContentMark(*a) == ContentMark(*b);
  }
  const FileBytes first{*a, *inline_a};
  const FileBytes second{*b, *inline_b};
  const uint64_t step = chunks_->geometry().chunk_bytes;
  for (uint64_t begin = 0; begin < a->size(); begin += step) {
    const auto one = co_await Read(&first, begin, begin + step);
    const auto other = co_await Read(&second, begin, begin + step);
    if (!one.ok() || !other.ok() || *one != *other) {
      co_return false;
    }
  }
  co_return true;
}

Task<FsResult<Bytes>> ConflictContent::Read(const FileBytes* file, uint64_t begin, uint64_t end) {
  end = std::min(end, file->record.size());
  if (begin >= end) {
    co_return Bytes();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto state, StateOfVersion(*file, chunks_->geometry()));
  ContentReader reader(client_, chunks_);
  const Snapshot snapshot = state->TakeSnapshot();
  KVFS_CO_ASSIGN_OR_RETURN(const auto pieces,
                           co_await reader.Read(state.get(), snapshot, begin, end, true));
  co_return JoinPieces(pieces);
}

Task<FsResult<FileBytes>> ConflictContent::Append(const FileBytes* file, const Bytes* tail) {
  assert(planner_ != nullptr);
  KVFS_CO_ASSIGN_OR_RETURN(const auto state, StateOfVersion(*file, chunks_->geometry()));
  WriteBuffer buffer(chunks_->geometry().chunk_bytes);
  buffer.Write(file->record.size(), *tail);
  ContentChange change;
  change.data = &buffer;
  change.data_extends = true;
  change.patch_bytes = FileManagerOptions().patch_bytes;
  const Snapshot base = state->TakeSnapshot();
  KVFS_CO_ASSIGN_OR_RETURN(const ContentPlan plan,
                           co_await planner_->Plan(state.get(), base, &change));
  if (!plan.puts.empty()) {
    client::Commit commit;
    commit.txns.push_back(StampingTxn(state->ref));
    commit.chunks = plan.puts;
    const auto result = co_await client_->Submit(std::move(commit));
    KVFS_CO_RETURN_IF_ERROR(ToErrno(result.status));
  }
  FileBytes longer{file->record, plan.inline_bytes != nullptr ? *plan.inline_bytes : Bytes()};
  StoreContent(plan.content, chunks_->geometry(), &longer.record);
  co_return longer;
}

Task<Errno> ConflictContent::DropReferences(LoadedInode file) {
  auto places = co_await PlacesOf(&file.record);
  if (!places.ok()) {
    co_return places.error();
  }
  for (size_t at = 0; at < places->size();) {
    client::Commit commit;
    commit.may_use_reserve = true;
    client::Txn& txn = commit.txns.emplace_back();
    txn.pk = keys::DirectoryPk(file.ref.home);
    txn.asserts.push_back(AssertRecord(file));
    for (; at < places->size() && commit.drops.size() < kMaxDropsPerCommit; ++at) {
      commit.drops.push_back({.id = (*places)[at].id, .ref = ReferenceOf(file.ref, (*places)[at])});
    }
    const auto result = co_await client_->Submit(std::move(commit));
    if (!result.status.ok()) {
      co_return ToErrno(result.status);
    }
  }
  co_return Errno();
}

Task<FsResult<std::vector<client::ChunkDrop>>> ConflictContent::Surplus(InodeRef original,
                                                                        pb::Inode lost,
                                                                        pb::Inode kept) {
  auto lost_places = co_await PlacesOf(&lost);
  if (!lost_places.ok()) {
    co_return lost_places.error();
  }
  auto kept_places = co_await PlacesOf(&kept);
  if (!kept_places.ok()) {
    co_return kept_places.error();
  }
  std::sort(kept_places->begin(), kept_places->end(), IsBefore);
  std::vector<client::ChunkDrop> drops;
  for (const PlacedChunk& place : *lost_places) {
    // More than fits into a commit stays: bytes that nobody needs, not bytes that are missing.
    if (drops.size() < kMaxDropsPerCommit &&
        !std::binary_search(kept_places->begin(), kept_places->end(), place, IsBefore)) {
      drops.push_back({.id = place.id, .ref = ReferenceOf(original, place)});
    }
  }
  co_return drops;
}

}  // namespace kvfs::fs
