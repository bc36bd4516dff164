#include "kvcore/node/rpc/trace_book.h"

#include <gtest/gtest.h>

#include "kvcore/env/sim/sim_clock.h"
#include "kvcore/env/sim/sim_scheduler.h"
#include "kvcore/proto/replication.pb.h"

namespace kvfs::node {
namespace {

using replication::Method;

class TraceBookTest : public ::testing::Test {
 protected:
  env::sim::SimScheduler scheduler_{1, /*shuffle=*/false};
  env::sim::SimClock clock_{&scheduler_};
  TraceBook book_{&clock_};
};

TEST(PkOf, IsFoundInRequestsThatAreAboutOne) {
  replication::pb::MergeNowRequest merge;
  merge.set_pk("a");
  EXPECT_EQ(PkOf(Method::kMergeNow, merge.SerializeAsString()), "a");
  replication::pb::SubmitRequest submit;  // it does not begin with the key
  submit.mutable_op()->set_session(uint64_t{1} << 63);
  submit.set_attempt(2);
  submit.set_pk(Bytes(300, 'k'));
  submit.add_entries()->set_value("value");
  const Bytes body = submit.SerializeAsString();
  EXPECT_EQ(PkOf(Method::kSubmit, body), Bytes(300, 'k'));
  EXPECT_EQ(PkOf(Method::kSync, body), std::nullopt) << "about no key";
  for (size_t size = 0; size < 300; ++size) {
    EXPECT_EQ(PkOf(Method::kSubmit, ByteView(body).substr(0, size)), std::nullopt) << size;
  }
  EXPECT_EQ(PkOf(Method::kMergeNow, "\xff"), std::nullopt);
  EXPECT_EQ(PkOf(Method::kMergeNow, "\x0d\x01\x02\x03\x04"), std::nullopt);
}

TEST_F(TraceBookTest, TellsOfTheKeyAskedForWhileItIsAsked) {
  EXPECT_FALSE(book_.Wants("a"));
  ASSERT_TRUE(book_.Begin("a").ok());
  EXPECT_FALSE(book_.Wants("b"));
  ASSERT_TRUE(book_.Wants("a"));
  book_.Note("a", {.method = Method::kMergeNow, .from = 7, .took_micros = 5});
  const auto requests = book_.End("a");
  ASSERT_EQ(requests.size(), 1u);
  EXPECT_EQ(requests[0].from, 7u);
  EXPECT_FALSE(book_.Wants("a"));
  book_.Note("a", {});
  EXPECT_TRUE(book_.End("a").empty());
}

TEST_F(TraceBookTest, KeysAreBoundedAndForgottenWhenNobodyComesForThem) {
  for (size_t i = 0; i < TraceBook::kMaxKeys; ++i) {
    ASSERT_TRUE(book_.Begin(std::to_string(i)).ok());
  }
  EXPECT_EQ(book_.Begin("one more").code(), Code::kNoSpace);
  scheduler_.RunFor(TraceBook::kMaxMicros + 1);
  EXPECT_TRUE(book_.Begin("one more").ok());
}

}  // namespace
}  // namespace kvfs::node
