#include "fs/files/lost_version.h"

#include "fs/model/lineage.h"

namespace kvfs::fs {

bool HasLost(const pb::Inode& own, const pb::Inode& next, bool has_same_bytes) {
  if (next.content_conflicts() <= own.content_conflicts()) {
    return false;
  }
  // SQLite finds a database's files by their names.
  const bool is_displaced =
      own.has_family() && (next.nlink() == 0 || next.conflict().time() != own.conflict().time());
  return is_displaced || (!has_same_bytes && !Precedes(own, next));
}

void DetachLoser(client::HybridTime now, FileState* state) {
  const client::Dot dot{state->inode.version.high, state->inode.version.low};
  const auto lost = std::make_shared<LostVersion>();
  lost->content = {
      .stamp = {.time = now, .dot = dot},
      .record = state->inode.record,
      .inline_content = state->inline_bytes != nullptr ? *state->inline_bytes : Bytes()};
  // A connection would write its journal beside the winner.
  lost->takes_writes = !state->inode.record.has_family();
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
                     FileState* state) {
  const pb::Inode& own = state->own_twin.has_value() ? *state->own_twin : state->inode.record;
  if (HasLost(own, next, has_same_bytes)) {
    state->inode.record = pb::Inode(own);
    DetachLoser(now, state);
    state->own_twin.reset();
  } else if (!has_same_bytes) {
    state->own_twin.reset();
  } else if (state->written_here && next.content_conflicts() > own.content_conflicts()) {
    state->own_twin = pb::Inode(own);
  }
}

}  // namespace kvfs::fs
