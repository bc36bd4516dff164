// Which appended bytes one version of a file has and another lacks. Counting them for each writer
// keeps equal lines apart, and lets versions be joined again while their writers go on. Pure.
#pragma once

#include <optional>
#include <vector>
#include "fs/model/records.pb.h"
#include "kvcore/base/bytes.h"

namespace kvfs::fs::appended_lines {

inline constexpr int kMaxWriters = 16;  // one more starts the counts anew

// Counts `bytes` that a machine appends. `record` still has the size and revision from before.
// Returns the writer's id.
uint32_t Count(uint64_t machine, uint64_t bytes, pb::Inode* record);

// Whether both versions have only been appended to since the same content.
bool HaveSameBase(const pb::Inode& a, const pb::Inode& b);
bool ShareWriter(const pb::Appends& a, const pb::Appends& b);
// Returns how many bytes of `other` are not in `own`.
uint64_t MissingBytes(const pb::Appends& own, const pb::Appends& other);
// Returns the counts after those bytes are appended to `own`. Returns nullopt if they may lie
// anywhere but at the end of `other`, or if there are too many writers.
std::optional<pb::Appends> Join(const pb::Appends& own, const pb::Appends& other);

// Whether appended bytes are lines of text, which stay valid when other lines come between them.
bool AreLines(ByteView text);

// ---- Where the tree is derived ----

// Adds the next part of what `writer` has appended, so that PlanJoin needs no content.
void Describe(uint32_t writer, ByteView text, pb::Appends* appends);

struct Piece {
  uint64_t offset = 0;
  uint64_t size = 0;
};
struct JoinPlan {
  std::vector<Piece> pieces;  // of the other version, ascending
  pb::Appends joined;
};
// Returns the lines that `own` lacks. Returns nullopt unless both versions have only had whole
// lines appended. Unlike Join, it can join two versions that are themselves joins, so that all
// writers of a log may join at the same time.
std::optional<JoinPlan> PlanJoin(const pb::Inode& own, const pb::Inode& other);

}  // namespace kvfs::fs::appended_lines
