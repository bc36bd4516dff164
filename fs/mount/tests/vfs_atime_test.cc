// Access times are written in the background. These tests act while such a write is pending.
#include <gtest/gtest.h>

#include <memory>

#include "fs/model/attributes.h"
#include "fs/model/inode_store.h"
#include "fs/mount/vfs.h"
#include "kvcore/node/sim_nodes_test_support.h"
#include "kvcore/versioning/hybrid_clock.h"

namespace kvfs::fs {
namespace {

class PendingAtime : public ::testing::Test {
 protected:
  static constexpr int64_t kLinkMicros = 5'000;
  static constexpr int64_t kWorkMicros = 100'000;
  static constexpr int64_t kSettleMicros = 3'000'000;
  static constexpr TimeSpec kExplicit{.seconds = 1000, .nanos = 1};

  PendingAtime() : nodes_(1, 3, true, false, 0, 1) {
    nodes_.world().bus().SetDefaultLink(
        {.min_delay_micros = kLinkMicros, .max_delay_micros = kLinkMicros});
    vfs_ = Start(kWorkMicros);
    link_ = Get(vfs_->MakeSymlink(kRootIno, "link", "target", {})).attr.ino;
  }
  ~PendingAtime() override { Stop(vfs_.get()); }

  std::unique_ptr<Vfs> Start(int64_t work_interval_micros) {
    VfsOptions options;
    options.is_shared = true;
    options.work_interval_micros = work_interval_micros;
    auto vfs = Vfs::Create(options, nodes_.AnotherClient(0, node::test::SimNodes::ClientOptions()),
                           nodes_.world().machine(3).env());
    EXPECT_TRUE(nodes_.Run(vfs->Start({})).ok());
    return vfs;
  }
  void Stop(Vfs* vfs) { EXPECT_TRUE(nodes_.Run(vfs->Stop()).ok()); }

  // Returns another mount that has read the link, and writes the access time only when it stops.
  std::unique_ptr<Vfs> StartSlowReader() {
    auto reader = Start(3'600'000'000);
    Get(reader->Lookup(kRootIno, "link"));
    Get(reader->ReadLink(link_));
    Wait(kLinkMicros);
    return reader;
  }

  template <typename T>
  T Get(Task<FsResult<T>> task) {
    FsResult<T> result = nodes_.Run(std::move(task));
    EXPECT_TRUE(result.ok());
    return result.ok() ? std::move(*result) : T();
  }
  void Wait(int64_t micros) { nodes_.world().RunFor(micros); }
  void SetAtime() { Get(vfs_->SetAttr(link_, {.set_atime = true, .atime = kExplicit}, {})); }
  TimeSpec Atime() { return Get(vfs_->GetAttr(link_)).atime; }
  TimeSpec SettledAtime() {
    Wait(kSettleMicros);
    return Atime();
  }

  node::test::SimNodes nodes_;
  std::unique_ptr<Vfs> vfs_;
  Ino link_ = 0;
};

TEST_F(PendingAtime, DoesNotOverwriteALaterUtimens) {
  for (int64_t delay = 0; delay < 2 * kWorkMicros; delay += kLinkMicros) {
    Get(vfs_->ReadLink(link_));
    Wait(delay);
    SetAtime();
    ASSERT_EQ(SettledAtime(), kExplicit) << delay;
  }
}

TEST_F(PendingAtime, DoesNotOverwriteALaterUtimensOfAnotherMount) {
  const auto reader = StartSlowReader();
  SetAtime();
  Stop(reader.get());
  EXPECT_EQ(SettledAtime(), kExplicit);
}

TEST_F(PendingAtime, DoesNotOverwriteALaterReadOfAnotherMount) {
  const auto reader = StartSlowReader();
  Get(vfs_->ReadLink(link_));
  const TimeSpec later = SettledAtime();
  Get(vfs_->SetAttr(link_, {.mtime_now = true}, {}));
  Stop(reader.get());
  EXPECT_EQ(SettledAtime(), later);
}

TEST_F(PendingAtime, ReplacesAnEarlierReadThatWasWrittenLate) {
  const auto first = StartSlowReader();
  const TimeSpec changed = Get(vfs_->SetAttr(link_, {.mtime_now = true}, {})).mtime;
  const auto second = StartSlowReader();
  Stop(first.get());
  Stop(second.get());
  EXPECT_GT(SettledAtime(), changed);
}

TEST_F(PendingAtime, ReplacesAUtimensFromAClockThatWasAhead) {
  client::Client* const client = nodes_.client();
  LoadedInode inode = Get(LoadInode(client, {.ino = link_, .home = kRootIno}));
  const client::HybridTime tomorrow = client->Now() + versioning::HybridFromMillis(86'400'000);
  ChangeAttributes({.set_atime = true, .atime = kExplicit}, kExplicit, tomorrow, &inode.record);
  ChangeSet changes;
  changes.Update(inode);
  ASSERT_TRUE(nodes_.Run(changes.Commit(client)).ok());
  ASSERT_EQ(SettledAtime(), kExplicit);
  Get(vfs_->ReadLink(link_));
  EXPECT_GT(SettledAtime(), kExplicit);
}

TEST_F(PendingAtime, StaysVisibleWhileItIsWritten) {
  SetAtime();
  Get(vfs_->ReadLink(link_));
  const TimeSpec read = Atime();
  ASSERT_GT(read, kExplicit);
  for (int64_t waited = 0; waited < 2 * kWorkMicros; waited += kLinkMicros) {
    Wait(kLinkMicros);
    ASSERT_EQ(Atime(), read) << waited;
  }
  EXPECT_EQ(SettledAtime(), read);
}

}  // namespace
}  // namespace kvfs::fs
