#include "fs/files/lost_version.h"

#include <algorithm>

#include "fs/model/lineage.h"

namespace kvfs::fs {
namespace {

// Appended bytes can follow any version, but the others make sense only in the one that they are
// for.
bool DependsOnVersion(const std::shared_ptr<Generation>& generation) {
  bool has_offsets = false;
  generation->buffer.ForEach(0, generation->appended_from.value_or(generation->buffer.end()),
                             [&](uint64_t /*offset*/, ByteView /*run*/) { has_offsets = true; });
  return has_offsets && generation->lost == nullptr;
}

}  // namespace

bool HasLost(const pb::Inode& own, const pb::Inode& next, bool has_same_bytes) {
  if (next.content_conflicts() <= own.content_conflicts()) {
    return false;
  }
  // SQLite finds a database's files by their names.
  const bool is_displaced =
      own.has_family() && (next.nlink() == 0 || next.conflict().time() != own.conflict().time());
  return is_displaced || (!has_same_bytes && !Precedes(own, next));
}

WriterRule RuleForRecord(WriterRule of_place, const pb::Inode& file) {
  if (of_place == WriterRule::kPosix || file.is_shared_memory()) {  // the latter holds no work
    return WriterRule::kPosix;
  }
  return file.has_family() ? WriterRule::kRefuse : of_place;
}

void DetachLoser(client::HybridTime now, bool takes_writes, FileState* state) {
  const client::Dot dot{state->inode.version.high, state->inode.version.low};
  const auto lost = std::make_shared<LostVersion>();
  lost->content = {
      .stamp = {.time = now, .dot = dot},
      .record = state->inode.record,
      .inline_content = state->inline_bytes != nullptr ? *state->inline_bytes : Bytes()};
  lost->takes_writes = takes_writes;
  for (const auto& [handle, errors] : state->handles) {
    state->lost_handles.emplace(handle, lost);
  }
  for (const auto& generation : state->dirty) {
    generation->lost = generation->lost != nullptr ? generation->lost : lost;
  }
  state->dirty_end = 0;
  ++state->losses;
  ++state->foreign_changes;
}

// The other machine may go on writing its twin before it has seen this one. The handles then lose,
// as they would if both changes had arrived together.
void NoteNextVersion(client::HybridTime now, const pb::Inode& next, bool has_same_bytes,
                     WriterRule rule, FileState* state) {
  const pb::Inode& own = state->own_twin.has_value() ? *state->own_twin : state->inode.record;
  if (HasLost(own, next, has_same_bytes)) {
    state->inode.record = pb::Inode(own);
    // A connection would write its journal beside the winner.
    DetachLoser(now, /*takes_writes=*/!state->inode.record.has_family(), state);
    state->own_twin.reset();
  } else if (!has_same_bytes) {
    if (rule == WriterRule::kKeepWork && std::ranges::any_of(state->dirty, DependsOnVersion)) {
      DetachLoser(now, /*takes_writes=*/true, state);
    }
    state->own_twin.reset();
  } else if (state->written_here && next.content_conflicts() > own.content_conflicts()) {
    state->own_twin = pb::Inode(own);
  }
}

}  // namespace kvfs::fs
