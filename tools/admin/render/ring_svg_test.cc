#include "tools/admin/render/ring_svg.h"

#include <gtest/gtest.h>

#include "kvcore/ring/compute_layout.h"

namespace kvfs::tools {
namespace {

size_t CountOf(const std::string& what, const std::string& text) {
  size_t count = 0;
  for (size_t at = text.find(what); at != std::string::npos; at = text.find(what, at + 1)) {
    ++count;
  }
  return count;
}

ring::Layout LayoutOf(uint64_t nodes, const std::string& zone) {
  ring::LayoutSpec spec;
  spec.partition_bits = 4;
  spec.datacentres = {{.name = "here", .replication_factor = 2}};
  for (uint64_t node = 1; node <= nodes; ++node) {
    spec.members.push_back({.node = node, .datacentre = "here", .zone = zone});
  }
  auto layout = ring::ComputeLayout(std::move(spec), nullptr);
  EXPECT_TRUE(layout.ok());
  return std::move(*layout);
}

TEST(RingSvg, NamesEveryNode) {
  const std::string svg = RingSvg(LayoutOf(3, "a<b"));
  EXPECT_EQ(CountOf("<rect", svg), 3u);
  EXPECT_EQ(CountOf("(a&lt;b)", svg), 3u);
  EXPECT_EQ(svg.find("a<b"), std::string::npos);
  EXPECT_GE(CountOf("<path", svg), 2u * 3u);
}

// An arc from a point to itself would be nothing.
TEST(RingSvg, OneNodeIsAWholeCircle) {
  const std::string svg = RingSvg(LayoutOf(1, ""));
  EXPECT_EQ(CountOf("<path", svg), 2u);
}

}  // namespace
}  // namespace kvfs::tools
