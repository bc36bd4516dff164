// PartialMergeTest: two sides whose nodes merge only on request, one directory at a time.
#pragma once

#include "fs/mount/tests/sides_test_support.h"

namespace kvfs::fs {

class PartialMergeTest : public SidesTest {
 protected:
  explicit PartialMergeTest(const VfsOptions& mount = {})
      : SidesTest(3, /*gossip=*/false, MergeOnRequest, mount) {}

  // The link fails again before the resolver can ask for other directories.
  void MergeOnly(Ino directory) {
    Mend();
    (void)nodes_.world().bus().Partition({nodes_.ClientId(kFar)});
    Sleep(3 * kSecond);
    for (int attempt = 0; !*nodes_.Run(client_->IsWhole(keys::DirectoryPk(directory))); ++attempt) {
      ASSERT_LT(attempt, 100);
      Sleep(kSecond / 10);
    }
    Mend();
    Cut();
    Sleep(5 * kSecond);
  }

 private:
  static void MergeOnRequest(node::ClusterNodeOptions* options) {
    options->branches.merge_every_micros = 100'000 * kSecond;
  }
};

}  // namespace kvfs::fs
