// Verifying a store in parts: every file is read once, and damage in any is found.
#include <gtest/gtest.h>

#include "kvcore/engine/db/db_test_support.h"

namespace kvfs::engine::testing {
namespace {

class DbVerifyTest : public ::testing::Test {
 protected:
  DbVerifyTest() {
    options_.reserve_bytes = 0;
    options_.memtable_bytes = 64 << 10;
    options_.table_bytes = 16 << 10;
    options_.blob_file_bytes = 256 << 10;
    options_.blob_threshold_bytes = 10'000;
    auto opened = Db::Open(options_, machine_.env(), kDirectory);
    EXPECT_TRUE(opened.ok()) << opened.error().ToString();
    db_ = std::move(*opened);
    for (int i = 0; i < 600; ++i) {
      WriteBatch batch;
      batch.Put("small" + std::to_string(i), RandomValue(&machine_, 300));
      if (i % 10 == 0) {
        const auto pointer = db_->PutBlob(RandomValue(&machine_, 20'000));
        EXPECT_TRUE(pointer.ok());
        batch.PutBlob("large" + std::to_string(i), *pointer);
      }
      EXPECT_TRUE(db_->Write(batch).ok());
    }
    EXPECT_TRUE(machine_.scheduler->Run(db_->CompactAll()).ok());
  }

  // All parts, one after the other.
  Result<std::vector<VerifiedFiles>> VerifyInParts(uint64_t budget_bytes) {
    std::vector<VerifiedFiles> parts;
    uint64_t next = 0;
    do {
      KVFS_ASSIGN_OR_RETURN(parts.emplace_back(),
                            machine_.scheduler->Run(db_->VerifyFiles(next, budget_bytes)));
      next = parts.back().next_file;
    } while (next != 0);
    return parts;
  }

  Machine machine_{1};
  Options options_;
  std::unique_ptr<Db> db_;
};

TEST_F(DbVerifyTest, EveryFileIsReadOnce) {
  const auto whole = VerifyInParts(UINT64_MAX);
  ASSERT_TRUE(whole.ok()) << whole.error().ToString();
  ASSERT_EQ(whole->size(), 1u);
  EXPECT_EQ(whole->front().left_bytes, 0u);
  const auto parts = VerifyInParts(1);
  ASSERT_TRUE(parts.ok()) << parts.error().ToString();
  EXPECT_GT(parts->size(), 10u);
  uint64_t bytes = 0;
  for (const VerifiedFiles& part : *parts) {
    bytes += part.bytes;
    EXPECT_EQ(bytes + part.left_bytes, whole->front().bytes);
  }
  EXPECT_EQ(bytes, whole->front().bytes);
}

TEST_F(DbVerifyTest, DamageInAnyFileIsFound) {
  const auto names = machine_.files->List(kDirectory);
  ASSERT_TRUE(names.ok());
  int damaged = 0;
  for (const std::string& name : *names) {
    if (name.find(".blob") == std::string::npos && name.find(".sst") == std::string::npos) {
      continue;
    }
    ++damaged;
    const std::string path = std::string(kDirectory) + "/" + name;
    machine_.files->FlipBits(path, 1000, 4);
    const auto found = VerifyInParts(1);
    EXPECT_EQ(found.status().code(), Code::kCorruption) << name;
    machine_.files->FlipBits(path, 1000, 4);
  }
  EXPECT_GT(damaged, 10);
}

}  // namespace
}  // namespace kvfs::engine::testing
