// How many calls and bytes it takes to read the chunks of files from a vault.
#include "kvcore/journal/vault/read_ahead.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>

#include "kvcore/env/sim/sim_world.h"
#include "kvcore/journal/vault/sim_storage_test_support.h"
#include "tests/support/memory_local_store.h"

namespace kvfs::journal::vault {
namespace {

class VaultReadAhead : public ::testing::Test {
 protected:
  static constexpr size_t kChunkBytes = 128U << 10;
  static constexpr uint64_t kBulkBytes = 16U << 20;

  struct File {
    std::vector<client::ChunkDrop> tops;
    std::vector<Bytes> ids;  // in the order of reading
  };

  VaultReadAhead() {
    key_.key.set_id(Bytes(kKeyIdBytes, 'i'));
    key_.key.set_secret(Bytes(kKeyBytes, 'k'));
  }
  ~VaultReadAhead() override { world_.Run(ahead_.Cancel()); }

  static std::vector<client::ChunkDrop> ChunksNamedIn(ByteView ids, uint8_t level) {
    std::vector<client::ChunkDrop> chunks(ids.size() / kKeyBytes);
    for (size_t i = 0; i < chunks.size(); ++i) {
      std::memcpy(chunks[i].id.data(), &ids[i * kKeyBytes], kKeyBytes);
      chunks[i].ref.level = level;
    }
    return chunks;
  }

  Bytes Noise(size_t size) {
    Bytes noise;
    Seal(Bytes(kKeyBytes, 'n'), ++nonce_, Bytes(size - kTagBytes, '\0'), &noise);
    return noise;
  }
  Bytes Store(const Bytes& data) {
    if (!pack_.has_value()) {
      pack_.emplace(key_, &world_.random());
    }
    pack_->AddChunk(DigestOf(data), data);
    if (pack_->size() >= kBulkBytes) {
      EndPack();
    }
    return DigestOf(data);
  }
  // Returns its path.
  std::string EndPack() {
    Bytes content;
    const DataFile file = std::exchange(pack_, std::nullopt)->Finish(1, std::nullopt, &content);
    EXPECT_TRUE(archive_.catalog.Add(file, content.size(), key_.key).ok());
    place_.files[file.path] = std::move(content);
    return file.path;
  }

  // Stores a tree in which each node has `fan_out` children.
  File StoreFile(size_t chunk_bytes, uint8_t depth = 0, size_t fan_out = 0) {
    File file;
    Bytes children;
    for (size_t i = 0; depth > 0 && i < fan_out; ++i) {
      const File child = StoreFile(chunk_bytes, depth - 1, fan_out);
      children += child.ids.front();
      file.ids.append_range(child.ids);
    }
    file.ids.insert(file.ids.begin(), Store(depth > 0 ? children : Noise(chunk_bytes)));
    file.tops = ChunksNamedIn(file.ids.front(), depth);
    return file;
  }
  void Shuffle(std::vector<File>* files) {
    for (size_t i = 1; i < files->size(); ++i) {
      std::swap((*files)[i], (*files)[world_.random().Next() % (i + 1)]);
    }
  }

  void ExpectChunk(const Bytes& id) {
    const Result<Bytes> data = world_.Run(ahead_.Read(id));
    ASSERT_TRUE(data.ok()) << data.status().ToString();
    EXPECT_EQ(DigestOf(*data), id);
  }
  void ReadInOrder(const std::vector<File>& files) {
    for (size_t current = 0, next = 0; current < files.size(); ++current) {
      for (; next < std::min(files.size(), current + ReadAhead::kFilesAhead); ++next) {
        ahead_.Announce(files[next].tops);
      }
      for (const Bytes& id : files[current].ids) {
        ExpectChunk(id);
      }
      ahead_.EndFile();
    }
  }

  env::sim::SimWorld world_;
  SimPlace place_{.scheduler = &world_.scheduler(), .random = &world_.random()};
  SimStorage storage_{&place_};
  testing::MemoryLocalStore store_;
  Archive archive_{{.root = "root", .storage = &storage_, .clock = world_.env().clock},
                   &store_,
                   &world_.scheduler()};
  ReadAhead ahead_{&archive_, [](const client::ChunkDrop& node, ByteView ids) {
                     return ChunksNamedIn(ids, node.ref.level - 1);
                   }};
  WritingKey key_{{}, Bytes(kKeyBytes, 's')};
  std::optional<DataFileBuilder> pack_;
  uint64_t nonce_ = 0;
};

TEST_F(VaultReadAhead, FetchesFilesInAnyOrderOnceAndInBulk) {
  std::vector<File> files;
  for (size_t i = 0; i < 10'000; ++i) {
    files.push_back(i % 250 == 0 ? StoreFile(kChunkBytes, 1, 10) : StoreFile(5000));
  }
  EndPack();
  Shuffle(&files);
  ReadInOrder(files);
  EXPECT_LE(place_.read_bytes, place_.size());
  // The vault has 100 MB. Two calls are for the nodes, and the last may not be full.
  EXPECT_LE(place_.calls, place_.size() / kBulkBytes + 3);
}

TEST_F(VaultReadAhead, RunsAheadInALargeFileButNotFar) {
  const File file = StoreFile(kChunkBytes, 2, 25);
  EndPack();
  ahead_.Announce(file.tops);
  ExpectChunk(file.ids.front());
  world_.RunFor(1'000'000);
  EXPECT_GE(place_.read_bytes, 2 * kBulkBytes);
  EXPECT_LE(place_.read_bytes, 3 * (kBulkBytes + 2 * kChunkBytes));
  for (const Bytes& id : file.ids) {
    ExpectChunk(id);
  }
  EXPECT_LE(place_.calls, 2 + place_.size() / kBulkBytes + 1);  // one for each level of nodes
}

TEST_F(VaultReadAhead, GoesOnAfterAFileThatIsLeftUnfinished) {
  const File large = StoreFile(kChunkBytes, 2, 25);
  const File small = StoreFile(5000);
  EndPack();
  ahead_.Announce(large.tops);
  ahead_.Announce(small.tops);
  ExpectChunk(large.ids.front());
  ahead_.EndFile();
  world_.RunFor(1'000'000);
  const uint64_t before = place_.read_bytes;
  ExpectChunk(small.ids.front());
  EXPECT_LT(place_.read_bytes - before, 6000U);
}

TEST_F(VaultReadAhead, TakesAnotherCopyOfAnAlteredChunkOrFails) {
  const Bytes data = Noise(5000);
  const Bytes id = Store(data);
  const std::string one = EndPack();
  Store(data);
  const std::string other = EndPack();
  for (const auto& [first, second] : {std::pair(one, other), std::pair(other, one)}) {
    const auto intact = place_.files;
    place_.files[first][100] ^= 1;
    ReadInOrder({{ChunksNamedIn(id, 0), {id}}});
    place_.files[second].resize(100);
    archive_.reader.DropWindows();
    ahead_.Announce(ChunksNamedIn(id, 0));
    EXPECT_EQ(world_.Run(ahead_.Read(id)).status().code(), Code::kCorruption);
    ahead_.EndFile();
    place_.files = intact;
    archive_.reader.DropWindows();
  }
}

TEST_F(VaultReadAhead, ReportsABrokenConnectionAndGoesOnAfterIt) {
  const File file = StoreFile(5000, 1, 3);
  EndPack();
  ahead_.Announce(file.tops);
  place_.fail_one_in = 1;
  EXPECT_EQ(world_.Run(ahead_.Read(file.ids.front())).status().code(), Code::kUnavailable);
  place_.fail_one_in = 0;
  for (const Bytes& id : file.ids) {
    ExpectChunk(id);
  }
}

TEST_F(VaultReadAhead, DoesNotFetchTheVaultManyTimesForChunksThatWereNotAnnounced) {
  std::vector<File> files(600);  // more than the ItemReader keeps in memory
  std::ranges::generate(files, [this] { return File{{}, StoreFile(kChunkBytes).ids}; });
  EndPack();
  Shuffle(&files);
  ReadInOrder(files);
  EXPECT_LT(place_.read_bytes, 5 * place_.size());  // once, and two small windows for each chunk
}

}  // namespace
}  // namespace kvfs::journal::vault
