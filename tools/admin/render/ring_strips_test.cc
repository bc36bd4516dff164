#include "tools/admin/render/ring_strips.h"

#include <gtest/gtest.h>

#include <sstream>

#include "kvcore/ring/compute_layout.h"

namespace kvfs::tools {
namespace {

TEST(RingStrips, EachStretchHasOneFirstAndItsReplicas) {
  ring::LayoutSpec spec;
  spec.partition_bits = 8;
  spec.datacentres = {{.name = "here", .replication_factor = 1}};
  for (uint64_t node = 1; node <= 12; ++node) {
    spec.members.push_back({.node = node, .weight = node == 12 ? 0u : 1u, .datacentre = "here"});
  }
  const auto layout = ring::ComputeLayout(std::move(spec), nullptr);
  ASSERT_TRUE(layout.ok());
  std::istringstream lines(RingStrips(*layout));
  std::string line;
  std::getline(lines, line);
  std::string firsts(64, '0');
  for (int node = 1; node <= 12; ++node) {
    std::getline(lines, line);
    ASSERT_EQ(line.size(), 8u + 64u);
    for (size_t i = 0; i < 64; ++i) {
      firsts[i] = static_cast<char>(firsts[i] + (line[8 + i] == '#' ? 1 : 0));
    }
  }
  EXPECT_EQ(firsts, std::string(64, '1'));
  EXPECT_EQ(line, "    12  " + std::string(64, '.'));
}

}  // namespace
}  // namespace kvfs::tools
