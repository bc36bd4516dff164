#include "kvcore/journal/vault/contents.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::journal::vault {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class VaultContents : public ::testing::Test {
 protected:
  // Node 1 writes the records of actor 1 after `base`.
  pb::Batch* AddBatch(const std::string& path, uint64_t base, uint64_t last) {
    pb::KnownFile& file = files_[path];
    file.set_writer(1);
    file.set_millis(++millis_);
    SetFrontiers({{1, last}}, {{1, base}}, {}, file.mutable_batch());
    file.mutable_batch()->set_id(millis_);
    file.mutable_batch()->add_replies()->set_file(path);
    return file.mutable_batch();
  }
  pb::Batch* AddCheckpoint(const std::string& path, uint64_t last) {
    pb::Batch* const batch = AddBatch(path, last, last);
    batch->add_pages()->set_file(path);
    return batch;
  }

  Files files_;
  int64_t millis_ = 0;
};

TEST_F(VaultContents, ChainEndsAtAMissingBatch) {
  AddCheckpoint("log/a", 2);
  AddBatch("log/b", 2, 4);
  AddBatch("log/d", 6, 8);
  EXPECT_THAT(Summarize(files_).chain, ElementsAre("log/a", "log/b"));
  AddBatch("log/c", 4, 6);
  EXPECT_EQ(CountOf(Summarize(files_).records, 1), 8U);
}

TEST_F(VaultContents, LastBatchCountsOnceItsPacksAreVisible) {
  AddCheckpoint("log/a", 2);
  AddBatch("log/b", 2, 4)->add_packs("packs/p");
  EXPECT_THAT(Summarize(files_).chain, ElementsAre("log/a"));
  files_["packs/p"].set_is_torn(true);
  EXPECT_THAT(Summarize(files_).chain, ElementsAre("log/a"));
  files_["packs/p"].set_is_torn(false);
  EXPECT_THAT(Summarize(files_).chain, ElementsAre("log/a", "log/b"));
}

TEST_F(VaultContents, DamagedCheckpointGivesWayToTheEarlierOne) {
  AddCheckpoint("log/a", 2);
  AddBatch("log/b", 2, 4);
  AddCheckpoint("log/c", 4);
  EXPECT_THAT(Summarize(files_).chain, ElementsAre("log/c"));
  files_["log/c"].set_is_damaged(true);
  EXPECT_THAT(Summarize(files_).chain, ElementsAre("log/a", "log/b"));
}

TEST_F(VaultContents, PackWithMessagesOfALivingBatchIsNotDoomed) {
  files_["packs/p"];
  files_["packs/q"];
  AddBatch("log/old", 0, 2);
  AddBatch("log/new", 2, 4)->add_replies()->set_file("packs/p");
  pb::Batch* const checkpoint = AddCheckpoint("log/c", 2);
  for (const char* const path : {"log/old", "packs/p", "packs/q", "packs/gone"}) {
    checkpoint->add_retired(path);
  }
  EXPECT_THAT(DoomedBy(files_["log/c"], files_, {}), ElementsAre("packs/q", "log/old"));
}

TEST_F(VaultContents, BatchWithFurtherRecordsIsNotDoomed) {
  AddBatch("log/further", 2, 4);
  pb::Batch* const checkpoint = AddCheckpoint("log/c", 2);
  checkpoint->add_retired("log/further");
  EXPECT_THAT(DoomedBy(files_["log/c"], files_, {}), IsEmpty());
}

TEST_F(VaultContents, FileOfAnEarlierDayStaysForThePeriod) {
  millis_ = 10 * kDayMillis;
  AddBatch("log/yesterday", 0, 2);
  millis_ += kDayMillis;
  AddBatch("log/today", 2, 4);
  pb::Batch* const checkpoint = AddCheckpoint("log/c", 4);
  checkpoint->add_retired("log/yesterday");
  checkpoint->add_retired("log/today");
  const auto doomed_after = [&](int64_t days) {
    const auto retention = Retention::For(30 * kDayMillis, millis_ + (days * kDayMillis), 0);
    return DoomedBy(files_["log/c"], files_, retention);
  };
  EXPECT_THAT(doomed_after(29), ElementsAre("log/today"));
  EXPECT_THAT(doomed_after(31), ElementsAre("log/yesterday", "log/today"));
}

TEST_F(VaultContents, RecoveryTakesABatchWhosePackIsGone) {
  AddCheckpoint("log/a", 2);
  AddBatch("log/b", 2, 4)->add_packs("packs/gone");
  EXPECT_THAT(Summarize(files_, {.rule = Selection::Rule::kReadable}).chain,
              ElementsAre("log/a", "log/b"));
}

TEST_F(VaultContents, ReleaseCountsOnceItsRecordsAreHere) {
  const pb::Batch checkpoint = *AddCheckpoint("log/a", 2);
  const auto awaited = [&](uint64_t applied) {
    return AwaitedFor(checkpoint, {1}, files_, Summarize(files_), {{1, applied}});
  };
  EXPECT_THAT(awaited(2), ElementsAre(1));
  AddBatch("log/b", 2, 4)->add_released(checkpoint.id());
  EXPECT_THAT(awaited(2), ElementsAre(1));
  EXPECT_THAT(awaited(4), IsEmpty());
}

}  // namespace
}  // namespace kvfs::journal::vault
