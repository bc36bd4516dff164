#include "fs/names/directory_numbers.h"

#include <gtest/gtest.h>

#include <set>
#include <vector>

#include "fs/model/keys.h"
#include "kvcore/api/forwarding_client.h"

namespace kvfs::fs {
namespace {

// Allocates the numbers from 10 up to `end`, and answers every call at once.
class NumberingClient final : public client::ForwardingClient, public client::RemoteHints {
 public:
  NumberingClient() : ForwardingClient(nullptr) {}

  Task<Result<uint64_t>> AllocateInode() override {
    if (next == end) {
      co_return Status::Unavailable("no quorum");
    }
    co_return next++;
  }
  Task<bool> IsInReach(Bytes pk) override { co_return !unreachable.contains(pk); }
  client::Capabilities capabilities() override { return {.remote_hints = this}; }
  std::optional<client::Item> Peek(const client::ItemKey& /*key*/) override { return std::nullopt; }
  std::optional<std::optional<client::Item>> Recall(const client::ItemKey& /*key*/) override {
    return std::nullopt;
  }
  void KeepWatching(Bytes /*pk*/) override {}
  void WarmUp(Bytes pk) override { warmed.push_back(std::move(pk)); }

  Ino next = 10;
  Ino end = 100;
  std::set<Bytes> unreachable;
  std::vector<Bytes> warmed;
};

// Returns 0 after an error.
Ino TakeNumber(DirectoryNumbers* numbers) {
  const FsResult<Ino> ino = numbers->Take(kRootIno).TakeValue();
  return ino.ok() ? *ino : 0;
}

TEST(DirectoryNumbers, QuorumMountWarmsUpEachKeyOneCallAhead) {
  NumberingClient client;
  DirectoryNumbers numbers(&client, /*is_quorum_mount=*/true);
  EXPECT_EQ(TakeNumber(&numbers), 10U);
  client.next += 5;  // files
  EXPECT_EQ(TakeNumber(&numbers), 11U);
  EXPECT_EQ(client.warmed, (std::vector{keys::DirectoryPk(11), keys::DirectoryPk(17)}));
}

TEST(DirectoryNumbers, OtherMountsTakeOneNumberPerCall) {
  NumberingClient client;
  DirectoryNumbers numbers(&client, /*is_quorum_mount=*/false);
  EXPECT_EQ(TakeNumber(&numbers), 10U);
  EXPECT_EQ(client.next, 11U);
  EXPECT_TRUE(client.warmed.empty());
}

TEST(DirectoryNumbers, ChosenNumberIsSkippedIfItsReplicasHaveBecomeUnreachable) {
  NumberingClient client;
  DirectoryNumbers numbers(&client, /*is_quorum_mount=*/true);
  EXPECT_EQ(TakeNumber(&numbers), 10U);
  client.unreachable = {keys::DirectoryPk(11), keys::DirectoryPk(12)};
  EXPECT_EQ(TakeNumber(&numbers), 13U);
}

TEST(DirectoryNumbers, LastNumberIsHandedOutOnce) {
  NumberingClient client;
  client.end = 11;
  DirectoryNumbers numbers(&client, /*is_quorum_mount=*/true);
  EXPECT_EQ(TakeNumber(&numbers), 10U);
  EXPECT_EQ(TakeNumber(&numbers), 0U);
}

}  // namespace
}  // namespace kvfs::fs
