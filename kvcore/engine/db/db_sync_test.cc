// The background sync.
#include <gtest/gtest.h>

#include "kvcore/engine/db/db_test_support.h"

namespace kvfs::engine::testing {
namespace {

class DbQuietSyncTest : public ::testing::Test {
 protected:
  static constexpr int64_t kQuietMicros = 100'000;

  void SetUp() override {
    options_.quiet_sync_micros = kQuietMicros;
    auto opened = Db::Open(options_, machine_.env(), kDirectory);
    ASSERT_TRUE(opened.ok()) << opened.error().ToString();
    db_ = std::move(*opened);
    machine_.scheduler->RunFor(options_.background_sync_micros);
    syncs_at_start_ = db_->GetStats().syncs;
  }

  void WriteWithoutPauseFor(int64_t micros) {
    for (int64_t passed = 0; passed < micros; passed += kQuietMicros / 4) {
      WriteBatch batch;
      batch.Put("key", "value");
      ASSERT_TRUE(db_->Write(batch).ok());
      machine_.scheduler->RunFor(kQuietMicros / 4);
    }
  }

  uint64_t syncs() const { return db_->GetStats().syncs - syncs_at_start_; }

  Machine machine_{7};
  Options options_;
  std::unique_ptr<Db> db_;
  uint64_t syncs_at_start_ = 0;
};

TEST_F(DbQuietSyncTest, SyncsOnceAtThePause) {
  WriteWithoutPauseFor(10 * kQuietMicros);
  EXPECT_EQ(syncs(), 0U);
  machine_.scheduler->RunFor(2 * kQuietMicros);
  EXPECT_EQ(syncs(), 1U);
  machine_.scheduler->RunFor(2 * options_.background_sync_micros);
  EXPECT_EQ(syncs(), 1U);
}

TEST_F(DbQuietSyncTest, WritersThatNeverPauseAreSyncedInTime) {
  WriteWithoutPauseFor(options_.background_sync_micros + kQuietMicros);
  EXPECT_EQ(syncs(), 1U);
}

}  // namespace
}  // namespace kvfs::engine::testing
