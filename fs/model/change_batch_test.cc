#include "fs/model/change_batch.h"

#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

TEST(ChangeBatch, RefusesChangesThatDependOnEarlierOnes) {
  const auto change = [](const char* checked, const char* written) {
    ChangeSet changes;
    changes.AssertAbsent(kRootIno, keys::Dentry(1, checked));
    changes.Put(kRootIno, keys::Dentry(1, written), {});
    changes.TouchDirectory(kRootIno, {}, 1);
    return changes;
  };
  ChangeBatch batch;
  EXPECT_TRUE(batch.Add(change("a", "b")));
  EXPECT_FALSE(batch.Add(change("b", "c")));
  EXPECT_FALSE(batch.Add(change("c", "b")));
  EXPECT_TRUE(batch.Add(change("a", "c")));
}

}  // namespace
}  // namespace kvfs::fs
