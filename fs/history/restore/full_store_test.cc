// A standalone mount on the real engine, on a simulated machine whose disk is full and whose
// background work is slow.
#include <gtest/gtest.h>

#include "fs/history/restore/history.h"
#include "fs/model/posix.h"
#include "fs/mount/vfs.h"
#include "fs/tree/filesystem_rules.h"
#include "kvcore/env/sim/sim_world.h"
#include "kvcore/node/node.h"
#include "tests/support/units.h"

namespace kvfs::fs::history {
namespace {

// Runs each background task late, as a busy machine does.
class BusyScheduler final : public env::Scheduler {
 public:
  explicit BusyScheduler(env::Scheduler* base) : base_(base) {}

  void Post(env::Priority priority, Work work) override {
    if (DelayOf(priority) == 0) {
      base_->Post(priority, std::move(work));
    } else {
      PostAfter(0, priority, std::move(work));
    }
  }
  TimerId PostAfter(int64_t delay_micros, env::Priority priority, Work work) override {
    return base_->PostAfter(delay_micros + DelayOf(priority), priority, std::move(work));
  }
  bool Cancel(TimerId id) override { return base_->Cancel(id); }

  int64_t lateness_micros = 0;

 private:
  int64_t DelayOf(env::Priority priority) const {
    return priority == env::Priority::kBackground ? lateness_micros : 0;
  }

  env::Scheduler* const base_;
};

class FullStore : public ::testing::Test {
 protected:
  static constexpr uint64_t kPieceBytes = 128U << 10;

  void SetUp() override {
    env::Env env = world_.env();
    env.scheduler = &scheduler_;
    engine::Options options;
    options.capacity_bytes = 40 * kMiB;
    options.reserve_bytes = 4 * kMiB;
    options.memtable_bytes = kMiB;
    options.blob_file_bytes = 2 * kMiB;
    auto opened = world_.Run(node::Node::Open(options, env, "/data"));
    ASSERT_TRUE(opened.ok());
    node_ = std::move(*opened);
    ASSERT_TRUE(node_->StartHistory(rules_, nullptr).ok());
    vfs_ = Vfs::Create(VfsOptions{}, node_->client(), env);
    ASSERT_TRUE(world_.Run(vfs_->Start({})).ok());
  }
  void TearDown() override {
    scheduler_.lateness_micros = 0;
    (void)world_.Run(vfs_->Stop());
    vfs_.reset();
    (void)world_.Run(node_->Close());
    node_.reset();
  }

  void KeepHistory() { ASSERT_TRUE(world_.Run(vfs_->history()->SetPeriod(kDay)).ok()); }
  void Pause() { world_.RunFor(20 * kSecond); }
  uint64_t Available() { return world_.Run(vfs_->StatFs())->available_bytes; }
  // As another program does.
  void FillDisk() {
    auto& disk = world_.machine(0).files();
    disk.SetCapacity(disk.UsedBytes() + 3 * kMiB);  // less than the reserve
    world_.RunFor(2 * kSecond);                     // until the engine asks the disk again
    ASSERT_EQ(world_.Run(node_->db()->Admit(kMiB)).code(), Code::kNoSpace);
  }

  FsResult<CreateReply> Create(const Bytes& name) {
    return world_.Run(vfs_->CreateFile(kRootIno, name, 0644, O_RDWR, {}));
  }
  Errno Write(const CreateReply& file, uint64_t bytes) {
    for (uint64_t offset = 0; offset < bytes; offset += kPieceBytes) {
      Bytes piece;
      while (piece.size() < kPieceBytes) {
        const uint64_t word = world_.env().random->Next();
        piece.append(reinterpret_cast<const char*>(&word), sizeof(word));
      }
      const auto written = world_.Run(vfs_->Write(file.attr.ino, file.open.handle, offset, piece));
      if (!written.ok()) {
        return written.error();
      }
    }
    return {};
  }
  Errno Close(const CreateReply& file) {
    const Errno flushed = world_.Run(vfs_->Flush(file.attr.ino, file.open.handle));
    (void)world_.Run(vfs_->Release(file.attr.ino, file.open.handle));
    vfs_->Forget(file.attr.ino, 1);
    return flushed;
  }
  // Returns the errno of the first call that fails, or 0.
  int Save(const Bytes& name, uint64_t bytes) {
    const auto file = Create(name);
    if (!file.ok()) {
      return file.error().value();
    }
    const Errno written = Write(*file, bytes);
    const Errno closed = Close(*file);
    return (written.ok() ? closed : written).value();
  }
  void Remove(const Bytes& name) { ASSERT_TRUE(world_.Run(vfs_->Unlink(kRootIno, name)).ok()); }
  // Returns a time at which the file existed.
  int64_t LeaveInHistory(const Bytes& name, uint64_t bytes) {
    EXPECT_EQ(Save(name, bytes), 0);
    Pause();
    const int64_t then = WallMicros(world_.env().clock);
    Pause();
    Remove(name);
    Pause();
    return then;
  }
  bool IsInHistory(const Bytes& path, int64_t at) {
    const RewindRequest request{.path = path, .at = at};
    return world_.Run(vfs_->history()->Read(&request, 0)).ok();
  }

  env::sim::SimWorld world_{{.seed = 1}};
  BusyScheduler scheduler_{world_.env().scheduler};
  const FilesystemRules rules_{};
  std::unique_ptr<node::Node> node_;
  std::unique_ptr<Vfs> vfs_;
};

TEST_F(FullStore, WriteWaitsForASlowEngineAndCostsOnlyTheOldestMoments) {
  KeepHistory();
  const int64_t early = LeaveInHistory("old", 20 * kMiB);
  const int64_t late = LeaveInHistory("recent", 4 * kMiB);
  scheduler_.lateness_micros = 5 * kSecond;
  EXPECT_EQ(Save("new", 16 * kMiB), 0);
  Pause();
  EXPECT_FALSE(IsInHistory("/old", early));
  EXPECT_TRUE(IsInHistory("/recent", late));
}

TEST_F(FullStore, WriteThatCannotFitFailsSoonAndAnAbsurdOneCostsNoHistory) {
  KeepHistory();
  const int64_t then = LeaveInHistory("old", 8 * kMiB);
  const auto file = Create("huge");
  ASSERT_TRUE(file.ok());
  const auto allocated =
      world_.Run(vfs_->Fallocate(file->attr.ino, file->open.handle, 0, 0, 1000 * kMiB));
  EXPECT_EQ(allocated.value(), ENOSPC);
  EXPECT_TRUE(IsInHistory("/old", then));
  const int64_t began = world_.env().clock->MonotonicMicros();
  EXPECT_EQ(Write(*file, 40 * kMiB).value(), ENOSPC);
  EXPECT_EQ(Close(*file).value(), 0);
  EXPECT_LT(world_.env().clock->MonotonicMicros() - began, 10 * kSecond);
  EXPECT_FALSE(IsInHistory("/old", then));
}

TEST_F(FullStore, HistorySmallerThanTheSpareStillGivesWay) {
  KeepHistory();
  LeaveInHistory("old", 2 * kMiB);
  const auto file = Create("new");
  ASSERT_TRUE(file.ok());
  const auto allocated =
      world_.Run(vfs_->Fallocate(file->attr.ino, file->open.handle, 0, 0, Available() + kMiB / 2));
  EXPECT_EQ(allocated.value(), 0);
  EXPECT_EQ(Close(*file).value(), 0);
}

TEST_F(FullStore, CreateTakesRoomFromHistory) {
  KeepHistory();
  LeaveInHistory("old", 12 * kMiB);
  FillDisk();
  EXPECT_EQ(Save("empty", 0), 0);
}

TEST_F(FullStore, CloseTakesRoomFromHistory) {
  KeepHistory();
  LeaveInHistory("old", 12 * kMiB);
  const auto file = Create("new");
  ASSERT_TRUE(file.ok());
  ASSERT_TRUE(Write(*file, kMiB).ok());
  FillDisk();
  EXPECT_EQ(Close(*file).value(), 0);
}

TEST_F(FullStore, WriteGetsTheSpaceOfAFileThatWasJustDeleted) {
  ASSERT_EQ(Save("old", 28 * kMiB), 0);
  Pause();
  scheduler_.lateness_micros = 5 * kSecond;
  Remove("old");
  EXPECT_EQ(Save("new", 16 * kMiB), 0);
}

}  // namespace
}  // namespace kvfs::fs::history
