// When deletes are compacted away in a store that is large beside them.
#include <gtest/gtest.h>

#include "kvcore/engine/db/db_test_support.h"

namespace kvfs::engine::testing {
namespace {

class DbTidyTest : public ::testing::Test {
 protected:
  DbTidyTest() {
    Options options;
    options.table_bytes = 256 << 10;
    options.reserve_bytes = 0;
    db_ = std::move(*Db::Open(options, machine_.env(), kDirectory));
    WriteBatch batch;
    for (int i = 0; i < 4000; ++i) {
      batch.Put(std::to_string(i), RandomValue(&machine_, 1000));
    }
    EXPECT_TRUE(db_->Write(batch).ok());
    EXPECT_TRUE(machine_.scheduler->Run(db_->CompactAll()).ok());
    before_ = db_->GetStats().compactions;
  }

  // All over the keys, so that every table is in their way.
  void Delete(int count) {
    WriteBatch batch;
    for (int i = 0; i < count; ++i) {
      batch.Delete(std::to_string(machine_.Below(1'000'000)));
    }
    ASSERT_TRUE(db_->Write(batch).ok());
  }
  void Pass(int seconds, int puts_per_second) {
    WriteBatch batch;
    for (int i = 0; i < puts_per_second; ++i) {
      batch.Put("busy", "");
    }
    for (int i = 0; i < seconds; ++i) {
      ASSERT_TRUE(db_->Write(batch).ok());
      machine_.scheduler->RunFor(1'000'000);
    }
  }
  uint64_t Compactions() const { return db_->GetStats().compactions - before_; }

  Machine machine_{1};
  std::unique_ptr<Db> db_;
  uint64_t before_ = 0;
};

TEST_F(DbTidyTest, ABusyStoreIsNotWrittenAnewAgainAndAgain) {
  for (int second = 0; second < 10; ++second) {
    Delete(1100);
    Pass(1, 1000);
  }
  EXPECT_EQ(Compactions(), 0u);
  Pass(5, 0);
  EXPECT_EQ(Compactions(), 1u);
}

TEST_F(DbTidyTest, DeletesWaitAMinuteAtMost) {
  Delete(1100);
  Pass(61, 1000);
  EXPECT_EQ(Compactions(), 1u);
}

TEST_F(DbTidyTest, ManyDeletesDoNotWait) {
  Delete(30'000);
  Pass(3, 1000);
  EXPECT_EQ(Compactions(), 1u);
}

}  // namespace
}  // namespace kvfs::engine::testing
