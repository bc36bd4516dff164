#include "fs/content/patch.h"

#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

constexpr uint64_t kFileBytes = 150;
constexpr uint32_t kChunkBytes = 100;

Bytes PatchOf(const std::vector<PatchRun>& runs) {
  Bytes patch;
  for (const PatchRun& run : runs) {
    AppendRun(run, &patch);
  }
  return patch;
}

TEST(Patch, GivesItsRunsBack) {
  const Bytes patch = PatchOf({{0, "a"}, {98, "bc"}, {100, "d"}, {149, "e"}});
  const auto runs = ParsePatch(patch, kFileBytes, kChunkBytes);
  ASSERT_TRUE(runs.ok());
  EXPECT_EQ(PatchOf(*runs), patch);
}

TEST(Patch, RefusesWhatCannotBe) {
  for (const Bytes& patch :
       {PatchOf({{5, "ab"}, {6, "c"}}), PatchOf({{5, ""}}), PatchOf({{99, "ab"}}),
        PatchOf({{149, "ab"}}), PatchOf({{UINT64_MAX, "ab"}}), PatchOf({{5, "ab"}}).substr(0, 3)}) {
    EXPECT_EQ(ParsePatch(patch, kFileBytes, kChunkBytes).status().code(), Code::kCorruption)
        << ToHex(patch);
  }
}

}  // namespace
}  // namespace kvfs::fs
