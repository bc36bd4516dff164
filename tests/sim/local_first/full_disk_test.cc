// What becomes of accepted writes as the disk fills, on a local-first and on a standalone mount.
#include "fs/files/write_back_report.h"
#include "kvcore/node/node.h"
#include "tests/sim/local_first/machines_test_support.h"
#include "tests/support/noise.h"

namespace kvfs::sim {
namespace {

class FillingDisk : public Household {
 protected:
  static constexpr uint64_t kMiB = 1U << 20;

  explicit FillingDisk(fs::MountKind kind)
      : Household([](node::ClusterNodeOptions* node) {
          if (node->self == kA + 1) {
            KeepReserve(&node->engine);
          }
        }),
        machine_(kind == fs::MountKind::kStandalone ? kQuorum : kA) {}

  void SetUp() override {
    if (machine_ == kA) {
      return;
    }
    const env::Env env = nodes_.world().machine(machine_).env();
    engine::Options engine;
    KeepReserve(&engine);
    auto opened = nodes_.Run(node::Node::Open(engine, env, "/standalone"));
    ASSERT_TRUE(opened.ok());
    own_node_ = std::move(*opened);
    ASSERT_TRUE(own_node_->StartHistory(rules_, nullptr).ok());
    fs::VfsOptions options;
    options.jobs = &own_jobs_;
    own_vfs_ = fs::Vfs::Create(options, own_node_->client(), env);
    ASSERT_TRUE(nodes_.Run(own_vfs_->Start({})).ok());
  }
  void TearDown() override {
    if (own_vfs_ != nullptr) {
      EXPECT_EQ(nodes_.Run(own_vfs_->Stop()).value(), 0);
      own_vfs_.reset();
      EXPECT_TRUE(nodes_.Run(own_node_->Close()).ok());
    }
  }

  fs::Vfs* vfs() { return machine_ == kA ? mounts_[kA].vfs : own_vfs_.get(); }
  engine::Db* db() { return machine_ == kA ? nodes_.node(kA)->db() : own_node_->db(); }
  bool IsWriteBackFailing() {
    const env::JobBoard* const jobs = machine_ == kA ? nodes_.node(kA)->jobs() : &own_jobs_;
    return std::ranges::contains(jobs->ListStuck(), fs::kWriteBackJob.name, &env::JobState::name);
  }

  void SetFreeBytes(uint64_t bytes) {
    auto& disk = nodes_.world().machine(machine_).files();
    disk.SetCapacity(disk.UsedBytes() + bytes);
    // A refusal makes the engine ask the disk again, before the mount's next write-back.
    EXPECT_FALSE(db()->CheckRoomInReserve(UINT64_MAX / 2).ok());
    Sleep(2 * kSecond);
  }
  void SetRoom(uint64_t bytes) { SetFreeBytes(kDiskReserveBytes + bytes); }

  fs::FsResult<fs::CreateReply> Create(const std::string& name) {
    return nodes_.Run(vfs()->CreateFile(fs::kRootIno, name, 0644, O_RDWR, {}));
  }
  // Returns the part of `content` that was accepted.
  Bytes WriteUntilFull(const fs::CreateReply& file, const Bytes& content) {
    for (size_t offset = 0; offset < content.size(); offset += kChunkBytes) {
      const auto written = nodes_.Run(vfs()->Write(file.attr.ino, file.open.handle, offset,
                                                   content.substr(offset, kChunkBytes)));
      if (!written.ok()) {
        EXPECT_EQ(written.error().value(), ENOSPC);
        return content.substr(0, offset);
      }
    }
    return content;
  }
  int Close(const fs::CreateReply& file) {
    const fs::Errno flushed = nodes_.Run(vfs()->Flush(file.attr.ino, file.open.handle));
    const fs::Errno released = nodes_.Run(vfs()->Release(file.attr.ino, file.open.handle));
    return (flushed.ok() ? released : flushed).value();
  }
  bool HasStored(const std::string& name, const Bytes& content) {
    SimFiles files(vfs());
    const auto read = nodes_.Run(files.Read(name));
    return vfs()->GetStats().files.dirty_bytes == 0 && read.ok() && *read == content;
  }
  int Unlink(const std::string& name) {
    return nodes_.Run(vfs()->Unlink(fs::kRootIno, name)).value();
  }

 private:
  static constexpr uint64_t kDiskReserveBytes = 32 * kMiB;

  // As the daemons do. The held part grows with the store, in steps.
  static void KeepReserve(engine::Options* engine) {
    engine->reserve_bytes = kDiskReserveBytes;
    engine->holds_reserve = true;
  }

  const size_t machine_;  // a standalone mount has the one that a household leaves unused
  const fs::FilesystemRules rules_{};
  env::JobBoard own_jobs_{nodes_.world().machine(machine_).env().clock, {}};
  std::unique_ptr<node::Node> own_node_;
  std::unique_ptr<fs::Vfs> own_vfs_;
};

auto MountsWithOwnDisk() {
  return ::testing::Values(fs::MountKind::kStandalone, fs::MountKind::kLocalFirst);
}

// The mount, the room in MiB, and the bytes of each file.
class FullDiskSweep
    : public FillingDisk,
      public ::testing::WithParamInterface<std::tuple<fs::MountKind, uint32_t, uint32_t>> {
 protected:
  FullDiskSweep() : FillingDisk(std::get<0>(GetParam())) {}
};

TEST_P(FullDiskSweep, OnlyCreateAndWriteFail) {
  const uint64_t room = std::get<1>(GetParam()) * kMiB;
  const uint32_t size = std::get<2>(GetParam());
  SetRoom(room);
  std::vector<Bytes> contents;
  uint64_t total = 0;
  while (contents.empty() || contents.back().size() == size) {
    const auto file = Create(std::to_string(contents.size()));
    if (!file.ok()) {
      ASSERT_EQ(file.error().value(), ENOSPC);
      break;
    }
    const auto seed = static_cast<uint32_t>(contents.size());
    contents.push_back(WriteUntilFull(*file, test::Noise(size, seed)));
    ASSERT_EQ(Close(*file), 0) << "after " << total << " bytes";
    total += contents.back().size();
    ASSERT_LT(total, 2 * room) << "new writes must not fill the reserve";
  }
  EXPECT_GT(total, 0U);
  for (size_t i = 0; i < contents.size(); ++i) {
    ASSERT_TRUE(HasStored(std::to_string(i), contents[i])) << i;
    ASSERT_EQ(Unlink(std::to_string(i)), 0) << i;
  }
}

INSTANTIATE_TEST_SUITE_P(Sizes, FullDiskSweep,
                         ::testing::Combine(MountsWithOwnDisk(), ::testing::Values(2U, 5U, 6U, 9U),
                                            ::testing::Values(3000U, 40'000U, 100'000U, 700'000U,
                                                              3'000'000U)));

class FullDiskAtClose : public FillingDisk, public ::testing::WithParamInterface<fs::MountKind> {
 protected:
  FullDiskAtClose() : FillingDisk(GetParam()) {}

  const Bytes content_ = test::Noise(kMiB, 1);
};

TEST_P(FullDiskAtClose, SucceedsIfTheStoreHasTakenTheRoom) {
  SetRoom(3 * kMiB);
  const auto file = Create("f");
  ASSERT_TRUE(file.ok());
  ASSERT_TRUE(WriteUntilFull(*file, content_) == content_);
  // As the chunks of another machine do.
  for (uint32_t seed = 2; db()->PutBlob(test::Noise(kChunkBytes, seed)).ok(); ++seed) {
  }
  ASSERT_GT(vfs()->DirtyBytes(file->attr.ino), 0U);
  EXPECT_EQ(Close(*file), 0);
  EXPECT_TRUE(HasStored("f", content_));
  EXPECT_FALSE(IsWriteBackFailing());
}

TEST_P(FullDiskAtClose, FailsAndIsReportedIfAnotherProgramHasTakenTheReserve) {
  const auto old = Create("old");
  ASSERT_TRUE(old.ok());
  ASSERT_EQ(Close(*old), 0);
  const auto file = Create("f");
  ASSERT_TRUE(file.ok());
  ASSERT_TRUE(WriteUntilFull(*file, content_) == content_);
  SetFreeBytes(0);
  EXPECT_EQ(Close(*file), ENOSPC);
  Sleep(60 * kSecond);
  EXPECT_TRUE(IsWriteBackFailing());
  EXPECT_EQ(nodes_.Run(vfs()->WriteBack()).value(), ENOSPC);
  EXPECT_EQ(Unlink("old"), 0);

  SetRoom(100 * kMiB);
  Sleep(5 * kSecond);
  EXPECT_TRUE(HasStored("f", content_));
  EXPECT_FALSE(IsWriteBackFailing());
  EXPECT_EQ(nodes_.Run(vfs()->WriteBack()).value(), 0);
}

INSTANTIATE_TEST_SUITE_P(Mounts, FullDiskAtClose, MountsWithOwnDisk());

class FullDiskInAHold : public FillingDisk {
 protected:
  FullDiskInAHold() : FillingDisk(fs::MountKind::kLocalFirst) {}
};

TEST_F(FullDiskInAHold, OtherMachinesKeepTheOldVersionUntilTheWritesAreStored) {
  Write(kA, "f", "old");
  Sleep(2 * kSecond);
  const auto file = nodes_.Run(
      vfs()->CreateFile(fs::kRootIno, "f", 0644, O_WRONLY | O_TRUNC, {.uid = 1000, .gid = 1000}));
  ASSERT_TRUE(file.ok());
  const Bytes content = test::Noise(kMiB, 1);
  auto& disk = nodes_.world().machine(kA).files();
  ASSERT_TRUE(WriteUntilFull(*file, content) == content);
  disk.SetCapacity(0);  // another program takes whatever the store gives up of its reserve
  Sleep(60 * kSecond);  // a pause that would end the hold
  ASSERT_GT(vfs()->DirtyBytes(file->attr.ino), 0U);
  EXPECT_TRUE(IsWriteBackFailing());
  EXPECT_TRUE(Read(kB, "f") == "old");

  SetRoom(100 * kMiB);
  EXPECT_TRUE(Within(60 * kSecond, [&] { return Read(kB, "f") == content; }));
  EXPECT_FALSE(IsWriteBackFailing());
  (void)Close(*file);  // which reports the earlier failure
}

}  // namespace
}  // namespace kvfs::sim
