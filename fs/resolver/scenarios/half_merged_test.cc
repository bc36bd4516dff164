// The resolver meets an operation on two directories of which only one has been merged.
#include <gtest/gtest.h>

#include "fs/model/keys.h"
#include "fs/resolver/conflict_resolver.h"
#include "fs/resolver/scenarios/conflict_test_support.h"
#include "kvcore/api/forwarding_client.h"

namespace kvfs::fs {
namespace {

// Holds back the changes of one directory, as the branch of another node does.
class WithholdingClient final : public client::ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;

  Task<std::vector<client::Item>> Items(Ino directory) {
    auto page = co_await Scan(keys::DirectoryPk(directory), {}, {}, 1000);
    co_return std::move(page->items);
  }

  // Puts `items` in place of the directory's, and keeps those for IsWhole().
  Task<void> Swap(Ino directory, std::vector<client::Item> items) {
    std::vector<client::Item> present = co_await Items(directory);
    ChangeSet changes;
    for (const client::Item& item : present) {
      if (!std::ranges::contains(items, item.ck, &client::Item::ck)) {
        changes.Erase(directory, item.ck);
      }
    }
    for (const client::Item& item : items) {
      changes.Put(directory, item.ck, Bytes(item.value()));
    }
    const Errno done = co_await changes.Commit(this);
    EXPECT_TRUE(done.ok());
    directory_ = directory;
    withheld_ = std::move(present);
  }

  Task<Result<bool>> IsWhole(Bytes pk) override {
    if (pk != keys::DirectoryPk(directory_)) {
      co_return true;
    }
    if (is_reachable) {
      co_await Swap(directory_, std::move(withheld_));
      directory_ = 0;
    }
    co_return is_reachable;
  }

  bool is_reachable = true;  // the node that has the changes

 private:
  Ino directory_ = 0;
  std::vector<client::Item> withheld_;
};

class HalfMerged : public ::testing::Test {
 protected:
  HalfMerged() {
    EXPECT_EQ(side_.Mkdir("/from"), 0);
    EXPECT_EQ(side_.Mkdir("/from/sub"), 0);
    EXPECT_EQ(side_.Mkdir("/to"), 0);
    EXPECT_EQ(side_.Write("/from/new", "new"), 0);
    EXPECT_EQ(side_.Write("/to/old", "old"), 0);
  }

  // Runs the operation, notes the tree that it leaves, and takes back its changes of `directory`.
  void RunWithout(Ino directory, const std::function<int()>& operation) {
    std::vector<client::Item> before = side_.vfs.Await(client_.Items(directory));
    ASSERT_EQ(operation(), 0);
    expected_ = side_.WholeTree();
    side_.vfs.Await(client_.Swap(directory, std::move(before)));
  }

  // Returns whether the resolver is done with the inode.
  bool Resolve(Ino home, Ino ino) {
    ConflictResolver resolver(&client_, side_.vfs.store().env(), nullptr);
    return *side_.vfs.Await(resolver.ResolveItems(home, {keys::Inode(ino)}));
  }

  ConflictSide::Tree Remounted() {
    return ConflictSide(2, side_.vfs.store().memory().Contents()).WholeTree();
  }

  ConflictSide side_{1, {}};
  WithholdingClient client_{side_.vfs.store().client()};
  ConflictSide::Tree expected_;
};

TEST_F(HalfMerged, RenameOverFileMakesNoConflictCopy) {
  const Ino file = side_.vfs.Walk("/from/new");
  RunWithout(side_.vfs.Walk("/to"), [&] { return side_.Rename("/from/new", "/to/old"); });
  client_.is_reachable = false;
  EXPECT_FALSE(Resolve(side_.vfs.Walk("/from"), file));
  client_.is_reachable = true;
  EXPECT_TRUE(Resolve(side_.vfs.Walk("/from"), file));
  EXPECT_EQ(Remounted(), expected_);
}

TEST_F(HalfMerged, RemovedFileDoesNotComeBack) {
  const Ino file = side_.vfs.Walk("/from/new");
  ASSERT_EQ(side_.Rename("/from/new", "/to/new"), 0);
  RunWithout(side_.vfs.Walk("/from"), [&] { return side_.Unlink("/to/new"); });
  EXPECT_TRUE(Resolve(side_.vfs.Walk("/from"), file));
  EXPECT_EQ(Remounted(), expected_);
}

TEST_F(HalfMerged, MovedDirectoryDoesNotGetItsOldNameBack) {
  const Ino directory = side_.vfs.Walk("/from/sub");
  RunWithout(directory, [&] { return side_.Rename("/from/sub", "/to/sub"); });
  EXPECT_TRUE(Resolve(directory, directory));
  EXPECT_EQ(Remounted(), expected_);
}

TEST(HalfMergedNames, FormatIsStable) {
  const auto entry = DecodeDentry("\x08\x05\x10\x02\x18\x08\x28\x01");
  ASSERT_TRUE(entry.ok());
  EXPECT_TRUE(entry->ino() == 5 && entry->is_provisional());
  const auto aside = DecodeDentry("\x08\x05\x10\x02\x18\x08\x32\x01n");
  ASSERT_TRUE(aside.ok());
  EXPECT_EQ(aside->claimed_name(), "n");
  const auto link = DecodeLink(ByteView("\x08\x02\x12\x01n\x29\x07\0\0\0\0\0\0\0", 14));
  ASSERT_TRUE(link.ok());
  EXPECT_EQ(link->named_at(), 7U);
}

TEST_F(HalfMerged, MovedFileIsVisibleWhileTheOtherHalfIsOutOfReach) {
  const Ino file = side_.vfs.Walk("/from/new");
  RunWithout(side_.vfs.Walk("/to"), [&] { return side_.Rename("/from/new", "/to/new"); });
  client_.is_reachable = false;
  EXPECT_TRUE(Resolve(side_.vfs.Walk("/from"), file));
  EXPECT_EQ(Remounted(), expected_);
}

}  // namespace
}  // namespace kvfs::fs
