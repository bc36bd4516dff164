// EraseGarbage() leaves no byte of a deleted or replaced value in the store's files.
#include <gtest/gtest.h>

#include <algorithm>

#include "kvcore/engine/db/db_test_support.h"
#include "tests/support/noise.h"

namespace kvfs::engine::testing {
namespace {

class DbEraseTest : public ::testing::Test {
 protected:
  DbEraseTest() {
    options_.memtable_bytes = 64 << 10;  // so that logs are retired and reused
    db_ = Db::Open(options_, machine_.env(), kDirectory).value();
  }

  // Returns the value, which no compression changes.
  Bytes Put(const Bytes& key, uint64_t size) {
    Bytes value = test::Noise(size, ++values_);
    WriteBatch batch;
    if (size > kLargestSmallValue) {
      batch.PutBlob(key, db_->PutBlob(value).value());
    } else {
      batch.Put(key, value);
    }
    EXPECT_TRUE(db_->Write(batch).ok());
    machine_.scheduler->RunUntilIdle();
    return value;
  }

  void Delete(const Bytes& key) {
    WriteBatch batch;
    if (const auto pointer = db_->GetBlobPointer(key); pointer.ok()) {
      batch.DeleteBlob(key, *pointer);
    } else {
      batch.Delete(key);
    }
    EXPECT_TRUE(db_->Write(batch).ok());
  }

  bool IsOnDisk(const Bytes& value) {
    const ByteView sample = ByteView(value).substr(value.size() / 2, 16);
    return std::ranges::any_of(machine_.files->List(kDirectory).value(), [&](const auto& name) {
      const Result<Bytes> bytes = machine_.files->ReadFile(std::string(kDirectory) + "/" + name);
      return bytes.ok() && bytes->contains(sample);
    });
  }

  static constexpr uint64_t kLargestSmallValue = 4096;
  Machine machine_{7};
  Options options_;
  std::unique_ptr<Db> db_;
  uint64_t values_ = 0;
};

TEST_F(DbEraseTest, LeavesOnlyTheLiveValues) {
  std::vector<Bytes> live;
  std::vector<Bytes> gone;
  for (int i = 0; i < 300; ++i) {
    const Bytes key = std::to_string(i);
    // One in a hundred is too little for the ordinary collection of garbage.
    (i % 99 == 0 ? gone : live).push_back(Put(key, i % 2 == 0 ? 1000 : 20'000));
  }
  Delete("0");
  Delete("99");
  live.push_back(Put("198", 1000));
  Delete("297");
  ASSERT_TRUE(machine_.scheduler->Run(db_->CompactAll()).ok());
  ASSERT_TRUE(std::ranges::any_of(gone, [this](const Bytes& value) { return IsOnDisk(value); }));

  Delete("absent");
  ASSERT_TRUE(machine_.scheduler->Run(db_->EraseGarbage([] { return false; })).ok());
  machine_.scheduler->RunFor(1'000'000);
  EXPECT_TRUE(std::ranges::none_of(gone, [this](const Bytes& value) { return IsOnDisk(value); }));
  EXPECT_TRUE(std::ranges::all_of(live, [this](const Bytes& value) { return IsOnDisk(value); }));
}

TEST_F(DbEraseTest, EndsWhenItIsCancelled) {
  const Bytes value = Put("key", 1000);
  EXPECT_EQ(machine_.scheduler->Run(db_->EraseGarbage([] { return true; })).code(),
            Code::kUnavailable);
  EXPECT_EQ(db_->Get("key").value(), value);
}

}  // namespace
}  // namespace kvfs::engine::testing
