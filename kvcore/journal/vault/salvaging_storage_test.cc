#include "kvcore/journal/vault/salvaging_storage.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "kvcore/env/sim/sim_world.h"
#include "kvcore/journal/vault/keys_file.h"
#include "kvcore/journal/vault/sim_storage_test_support.h"

namespace kvfs::journal::vault {
namespace {

class BadSector : public ::testing::Test {
 protected:
  static constexpr uint64_t kFileBytes = 1U << 20;
  static constexpr uint64_t kBadOffset = 300'000;

  BadSector() {
    place_.files = {{kRootPath, "root"}, {"bad", Bytes(kFileBytes, 'b')}, {"good", "sound"}};
    place_.bad_bytes["bad"] = kBadOffset;
  }

  Result<Pieces> ReadAll() {
    return world_.Run(
        storage_.ReadRanges({{"bad", 0, 4 * kFileBytes}, {"gone", 0, 1}, {"good", 0, 100}}));
  }

  env::sim::SimWorld world_;
  SimPlace place_{.scheduler = &world_.scheduler(), .random = &world_.random()};
  SimStorage base_{&place_};
  SalvagingStorage storage_{&base_};
};

TEST_F(BadSector, CostsOneBlock) {
  const Result<Pieces> pieces = ReadAll();
  ASSERT_TRUE(pieces.ok()) << pieces.status().ToString();
  const Bytes& salvaged = *pieces->at(0);
  ASSERT_EQ(salvaged.size(), kFileBytes);
  EXPECT_EQ(salvaged[kBadOffset], '\0');
  EXPECT_EQ(std::ranges::count(salvaged, 'b'), kFileBytes - SalvagingStorage::kBlockBytes);
  EXPECT_EQ(pieces->at(1).status().code(), Code::kNotFound);
  EXPECT_EQ(*pieces->at(2), "sound");
}

TEST_F(BadSector, IsAnOutageIfBothRootsFailToo) {
  place_.files[kRootCopyPath] = "root";
  place_.bad_bytes[kRootPath] = 0;
  EXPECT_TRUE(ReadAll().ok());
  place_.bad_bytes[kRootCopyPath] = 0;
  EXPECT_EQ(ReadAll().status().code(), Code::kIoError);
}

}  // namespace
}  // namespace kvfs::journal::vault
