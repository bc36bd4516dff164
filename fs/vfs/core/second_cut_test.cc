// A file stays open for writing while a network partition heals briefly and returns. The mount must
// go on writing, however far the merge has got, although it never reaches all replicas at once.
#include <gtest/gtest.h>

#include <string>
#include <tuple>

#include "fs/vfs/sides_test_support.h"

namespace kvfs::fs {
namespace {

// Bytes that the far mount commits before the link returns, and milliseconds for which it stays.
using Timing = std::tuple<size_t, int64_t>;

class SecondCut : public SidesTest, public ::testing::WithParamInterface<Timing> {
 protected:
  void WriteAcrossBriefHealing(bool does_far_begin) {
    const auto [head_bytes, millis] = GetParam();
    const Bytes near_text(2000, 'n');
    const Bytes far_text = Bytes(head_bytes, 'f') + "tail";
    ASSERT_EQ(WriteFile(kNear, kRootIno, "file", Bytes(3000, 'o')), 0);
    ASSERT_NE(Walk(kFar, "/file"), 0U);
    Sleep(kSecond);
    Cut();
    Open open;
    for (const bool is_far : {does_far_begin, !does_far_begin}) {
      if (is_far) {
        ASSERT_EQ(Create(kFar, kRootIno, "file", &open), 0);
        Write(kFar, open, 0, far_text.substr(0, head_bytes));
        Publish(kFar, open);
      } else {
        ASSERT_EQ(WriteFile(kNear, kRootIno, "file", near_text), 0);
      }
      Sleep(kSecond);
    }
    Mend();
    (void)nodes_.world().bus().Partition({2});
    Sleep(millis * 1000);
    Cut();

    const int64_t began = Now();
    Write(kFar, open, head_bytes, "tail");
    Close(kFar, open);
    EXPECT_LT(Now() - began, 5 * kSecond);

    Heal();
    std::set<Bytes> contents;
    for (const std::string& name : Names(kNear)) {
      contents.insert(ReadFile(kNear, "/" + name));
    }
    EXPECT_TRUE(contents.contains(near_text));
    EXPECT_TRUE(contents.contains(far_text));
  }
};

TEST_P(SecondCut, EarlierWriterGoesOn) { WriteAcrossBriefHealing(/*does_far_begin=*/true); }
TEST_P(SecondCut, LaterWriterGoesOn) { WriteAcrossBriefHealing(/*does_far_begin=*/false); }

INSTANTIATE_TEST_SUITE_P(All, SecondCut,
                         ::testing::Combine(::testing::Values(0, 1000, 400'000),
                                            ::testing::Values(300, 1000, 2000, 4000, 20'000)),
                         [](const auto& one) {
                           return std::to_string(std::get<0>(one.param)) + "Bytes" +
                                  std::to_string(std::get<1>(one.param)) + "Millis";
                         });

}  // namespace
}  // namespace kvfs::fs
