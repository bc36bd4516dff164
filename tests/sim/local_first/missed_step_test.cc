// A machine's replica receives the steps of a two-phase commit in all directories but one.
#include "fs/meta/model/change_set.h"
#include "fs/meta/model/keys.h"
#include "kvcore/proto/rpc.pb.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

class MissedStep : public LocalFirst {
 protected:
  void SetUp() override {
    MakeDirectory(kA, "from");
    MakeDirectory(kA, "from/directory");
    Write(kA, "from/file", "text");
    MakeDirectory(kA, "to");
    MakeDirectory(kA, "to/other");
    Sleep(10 * kSecond);
    SetRoundTrip(40 * kMilli);
  }

  // Drops these requests about the directory to one machine, which is not its primary.
  size_t DropAtOneMachine(const std::string& directory,
                          std::set<replication::Method> methods = {replication::Method::kApply}) {
    const Bytes pk = fs::keys::DirectoryPk(Find(kA, directory));
    const env::NodeId node = JournalOf(kA).shared().members->ReplicasOf(pk).back();
    bus().SetFilter([pk, node, methods = std::move(methods)](const env::Message& message) {
      node::pb::RpcHeader header;
      if (message.to != node || !header.ParseFromString(message.header) || header.is_reply() ||
          !methods.contains(static_cast<replication::Method>(header.method()))) {
        return true;
      }
      // Both kinds of request begin with their key.
      replication::pb::RepairRequest beginning;
      beginning.set_pk(pk);
      return !message.data.at(0).starts_with(beginning.SerializeAsString());
    });
    return node - 1;
  }

  bool SeesRemoval(size_t machine, const std::string& name) {
    return Within(kSecond, [&] { return !Names(machine, "from").contains(name); });
  }
  int64_t TimeToList(size_t machine, const std::string& directory) {
    const int64_t began = Now();
    EXPECT_TRUE(Names(machine, directory).contains("other"));
    return Now() - began;
  }
};

TEST_F(MissedStep, MovedDirectoryAlwaysHasAName) {
  const size_t machine = DropAtOneMachine("to");
  ASSERT_EQ(Try(kQuorum, &SimFiles::Rename, "from/directory", "to/directory"), 0);
  ASSERT_TRUE(SeesRemoval(machine, "directory"));
  EXPECT_THAT(Names(machine, "to"), ElementsAre("directory", "other"));
}

TEST_F(MissedStep, MovedFileAlwaysHasAName) {
  const size_t machine = DropAtOneMachine("to");
  ASSERT_EQ(Try(kQuorum, &SimFiles::Rename, "from/file", "to/file"), 0);
  ASSERT_TRUE(SeesRemoval(machine, "file"));
  EXPECT_EQ(Read(machine, "to/file"), "text");
}

// Here the missed step is an intent, not the decision.
TEST_F(MissedStep, ExchangedDirectoryAlwaysHasAName) {
  const size_t machine = DropAtOneMachine("from");
  const fs::Ino other = Find(machine, "to/other");
  const fs::Errno exchanged = nodes_.Run(
      mounts_[kQuorum].vfs->Rename(Find(kQuorum, "from"), "directory", Find(kQuorum, "to"), "other",
                                   fs::RenameMode::kExchange, fs::PathAttempt::kRepeated));
  ASSERT_EQ(exchanged.value(), 0);
  ASSERT_TRUE(Within(kSecond, [&] { return Find(machine, "to/other") != other; }));
  EXPECT_EQ(Find(machine, "from/directory"), other);
}

TEST_F(MissedStep, DirectoryIsFetchedWithoutAReader) {
  const size_t machine = DropAtOneMachine("to");
  const fs::Ino to = Find(kA, "to");
  // A rename would also read the directory, and that repairs it.
  fs::ChangeSet changes;
  changes.Put(to, "item", "value");
  changes.Put(Find(kA, "from"), "item", "value");
  ASSERT_EQ(nodes_.Run(changes.Commit(mounts_[kQuorum].client)).value(), 0);
  Sleep(400 * kMilli);
  Isolate(machine);
  const auto item = nodes_.Run(mounts_[machine].client->Get({fs::keys::DirectoryPk(to), "item"}));
  EXPECT_TRUE(item.ok() && item->has_value());
}

TEST_F(MissedStep, ReadsWaitOnceForADirectoryThatCannotBeFetched) {
  const size_t machine =
      DropAtOneMachine("to", {replication::Method::kApply, replication::Method::kInstall});
  ASSERT_EQ(Try(kQuorum, &SimFiles::Rename, "from/file", "to/file"), 0);
  ASSERT_TRUE(SeesRemoval(machine, "file"));
  const int64_t waited = TimeToList(machine, "to");
  EXPECT_GT(waited, kSecond);
  EXPECT_LE(waited, 2 * kSecond);
  EXPECT_LT(TimeToList(machine, "to"), kMilli);
  Heal();
  EXPECT_EQ(Read(machine, "to/file"), "text");
}

}  // namespace
}  // namespace kvfs::sim
