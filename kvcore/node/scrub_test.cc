// The scheduled scrub on whole nodes.
#include <gtest/gtest.h>

#include <functional>
#include <string>
#include <vector>

#include "kvcore/model/keys.h"
#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/units.h"

namespace kvfs::node {
namespace {

constexpr uint64_t kScrubbedChunks = 20;
constexpr uint64_t kChunkBytes = 64u << 10;

// A pass begins after a minute, and reads a chunk a second.
class ScrubTest : public ::testing::Test {
 protected:
  ScrubTest() {
    for (uint64_t number = 0; number < kScrubbedChunks; ++number) {
      const Bytes data = Chunk(number);
      client::Commit commit;
      commit.txns.push_back(test::Put("dir", "a", "1"));
      commit.chunks = {{Sha256(data), {1, number, 0, 0}, data},
                       {Sha256(data), {1, number, 0, 1}, data}};
      EXPECT_TRUE(cluster_.Run(cluster_.client()->Submit(std::move(commit))).status.ok());
    }
    RunFor(1);
  }
  static Bytes Chunk(uint64_t number) {
    return Bytes(kChunkBytes, static_cast<char>('a' + number));
  }
  static Bytes KeyOf(uint64_t number) { return replication::ChunkDataKey(Sha256(Chunk(number))); }

  void Harm(size_t node, uint64_t number, replication::StoreWrite::Kind how) {
    std::vector<replication::StoreWrite> writes(1);
    writes[0].kind = how;
    writes[0].key = KeyOf(number);
    ASSERT_TRUE(cluster_.node(node)->store()->Apply(std::move(writes), {}).ok());
  }
  void Damage(size_t node, uint64_t number) {
    Harm(node, number, replication::StoreWrite::Kind::kPut);
  }
  void Lose(size_t node, uint64_t number) {
    Harm(node, number, replication::StoreWrite::Kind::kDeleteLarge);
  }
  void RunFor(int64_t seconds) { cluster_.world().RunFor(seconds * kSecond); }
  void Restart() {
    cluster_.Kill(0);
    cluster_.Start(0);
    cluster_.world().scheduler().RunUntil([this] { return cluster_.AllUp(); });
  }
  antientropy::Scrubber::Counts Counts() { return cluster_.node(0)->scrubber()->GetCounts(); }
  void Adjust(ClusterNodeOptions* options) {
    options->scrubber.interval_seconds = options->self == 1 ? 60 : 0;
    options->scrubber.bytes_per_second = kChunkBytes;
    options->scrubber.on_damage = [this](const std::string& words) { told_.push_back(words); };
  }

  std::vector<std::string> told_;
  test::SimNodes cluster_{1, 3, true, false, 0, 1, std::bind_front(&ScrubTest::Adjust, this)};
};

TEST_F(ScrubTest, ReadsEachChunkOnceAtItsTimeAndPace) {
  RunFor(50);
  EXPECT_EQ(Counts().read_bytes, 0u);
  RunFor(18);
  EXPECT_GT(Counts().read_bytes, 0u);
  EXPECT_EQ(Counts().passes, 0u);
  RunFor(50);
  EXPECT_EQ(Counts().passes, 1u);
  EXPECT_EQ(Counts().read_bytes / kChunkBytes, kScrubbedChunks);
  RunFor(60);
  EXPECT_EQ(Counts().passes, 2u);
  EXPECT_TRUE(told_.empty());
  EXPECT_EQ(cluster_.node(1)->scrubber()->GetCounts().read_bytes, 0u);
}

TEST_F(ScrubTest, MendsWhatNobodyReads) {
  Damage(0, 3);
  Lose(0, 7);
  RunFor(100);
  EXPECT_EQ(Counts().mended_chunks, 2u);
  for (const uint64_t number : {3, 7}) {
    EXPECT_TRUE(test::Must(cluster_.node(0)->store()->Get(KeyOf(number))) == Chunk(number));
  }
}

TEST_F(ScrubTest, NamesWhatNobodyHas) {
  for (size_t node = 0; node < cluster_.nodes(); ++node) {
    Damage(node, 3);
  }
  RunFor(100);
  EXPECT_EQ(Counts().failures, 1u);
  ASSERT_EQ(told_.size(), 1u);
  EXPECT_NE(told_[0].find(ToHex(AsBytes(Sha256(Chunk(3))))), std::string::npos) << told_[0];
}

TEST_F(ScrubTest, RestartsNeitherPutItOffNorSetItBack) {
  RunFor(40);
  Restart();
  RunFor(28);
  const uint64_t before = Counts().read_bytes;
  EXPECT_GT(before, 0u);
  Restart();
  RunFor(30);
  EXPECT_EQ(Counts().passes, 1u);
  EXPECT_EQ((before + Counts().read_bytes) / kChunkBytes, kScrubbedChunks);
}

TEST_F(ScrubTest, GoesOnBehindKeysThatCannotBeRead) {
  ASSERT_TRUE(cluster_.Run(cluster_.node(0)->db()->CompactAll()).ok());
  auto& files = cluster_.world().files();
  for (const std::string& name : test::Must(files.List("/disk0"))) {
    if (const std::string path = "/disk0/" + name; path.ends_with(".sst")) {
      files.FlipBits(path, *files.FileSize(path) / 2, 1);
    }
  }
  RunFor(100);
  EXPECT_EQ(Counts().failures, 1u);
  EXPECT_EQ(Counts().passes, 1u);
  EXPECT_GT(Counts().read_bytes / kChunkBytes, kScrubbedChunks / 4);
}

}  // namespace
}  // namespace kvfs::node
