#include "kvcore/base/plural.h"

#include <gtest/gtest.h>

namespace kvfs {
namespace {

TEST(Plural, OnlyOneIsSingular) {
  EXPECT_EQ(Plural(0, "file"), "0 files");
  EXPECT_EQ(Plural(1, "file"), "1 file");
  EXPECT_EQ(Plural(2, "file"), "2 files");
  EXPECT_EQ(Plural(1, "copy", "copies"), "1 copy");
  EXPECT_EQ(Plural(2, "copy", "copies"), "2 copies");
}

}  // namespace
}  // namespace kvfs
