#include "kvcore/journal/log/record_merge.h"

#include <gtest/gtest.h>

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"
#include "tests/support/memory_local_store.h"

namespace kvfs::journal {
namespace {

class RecordMergeTest : public ::testing::Test {
 protected:
  // Adds the first record of a new actor, which writes one item over the versions `replaced`.
  void AddWrite(const Counts& replaced) {
    pb::Record record;
    record.set_actor(all_.size() + 1);
    record.set_counter(1);
    record.set_order(all_.size() + 1);
    pb::KeyChange* const key = record.add_keys();
    key->set_pk("directory");
    pb::ItemChange* const item = key->add_items();
    item->set_ck("self");
    item->set_value("value");
    replication::ToProto(replaced, item->mutable_context());
    std::vector<replication::StoreWrite> writes{
        replication::WriteOf(RecordKey(DotOf(record)), record.SerializeAsString()),
        replication::WriteOf(IndexKey("directory", DotOf(record)), Bytes())};
    ASSERT_TRUE(store_.Apply(std::move(writes), {}).ok());
    all_[record.actor()] = 1;
  }

  bool LeavesJob() {
    bool is_complete = false;
    const auto plan =
        PlanRecordMerge(&store_, "directory", all_, 1U << 20, {.dot = {99, 1}}, &is_complete);
    EXPECT_TRUE(plan.ok() && is_complete);
    return plan.ok() && !plan->work.empty();
  }

  kvfs::testing::MemoryLocalStore store_;
  Counts all_;
};

TEST_F(RecordMergeTest, SuccessiveWritesLeaveNoJob) {
  AddWrite({});
  AddWrite(all_);
  EXPECT_FALSE(LeavesJob());
}

TEST_F(RecordMergeTest, ConflictLeavesJobEvenIfALaterRecordResolvesIt) {
  AddWrite({});
  AddWrite({});
  EXPECT_TRUE(LeavesJob());
  AddWrite(all_);
  EXPECT_TRUE(LeavesJob());
}

}  // namespace
}  // namespace kvfs::journal
