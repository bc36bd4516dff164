// What a writer notes about a file's bytes where the tree is derived. Deriving reads no chunk, so
// the record must say whether two versions are equal, or can be joined.
#pragma once

#include "fs/files/content_planner.h"
#include "fs/model/content_keeper.h"

namespace kvfs::fs {

// Counts the bytes of `buffer`, which `machine` appends. `record` still has its earlier size.
void DescribeAppend(uint64_t machine, const WriteBuffer& buffer, pb::Inode* record);

struct DescribingParts {
  ContentPlanner* planner = nullptr;
  ContentKeeper* contents = nullptr;
  Geometry geometry;
};

// Completes `record`, which has the content of `plan`. `state` still has the version before. A
// chunk that cannot be read costs at most a needless conflict copy, so this does not fail.
Task<void> DescribeContent(DescribingParts parts, const FileState* state, const ContentPlan* plan,
                           pb::Inode* record);

}  // namespace kvfs::fs
