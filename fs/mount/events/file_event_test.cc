#include "fs/mount/events/file_event.h"

#include <gtest/gtest.h>

#include <array>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>
#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/model/writers.h"

namespace kvfs::fs {
namespace {

using EventLines = std::vector<std::string>;

// Builds the items of one record, as a local replica reports them.
class EventsOfRecord : public ::testing::Test {
 protected:
  static constexpr Ino kTop = 5;
  static constexpr client::HybridTime kLongAgo = 1;
  static constexpr client::HybridTime kLately = uint64_t{1} << 50;

  static pb::Inode NamedInode(InodeRef ref, const EntryName& entry) {
    pb::Inode inode;
    inode.set_ino(ref.ino);
    inode.set_home(ref.home);
    inode.set_mode(ref.ino == ref.home ? S_IFDIR : S_IFREG);
    inode.set_nlink(1);
    inode.mutable_sole_link()->set_parent(entry.parent);
    inode.mutable_sole_link()->set_name(entry.name);
    inode.set_owner_set_at(kLongAgo);
    inode.mutable_btime()->set_set_at(kLongAgo);
    inode.mutable_ctime()->set_set_at(kLately);
    return inode;
  }
  static pb::Inode FileInTop(Ino ino, const Bytes& name) {
    return NamedInode({ino, kTop}, {kTop, name});
  }

  void Set(Ino home, const Bytes& ck, std::optional<Bytes> value) {
    items_[keys::DirectoryPk(home)][ck] = std::move(value);
  }
  void PutInode(const pb::Inode& inode) {
    Set(inode.home(), keys::Record({inode.ino(), inode.home()}), EncodeInode(inode));
  }
  void PutContent(pb::Inode file) {
    file.set_size(4);
    PutInode(file);
    Set(file.home(), keys::Inline(file.ino()), "text");
  }
  void EraseEntry(const EntryName& entry) {
    Set(entry.parent, keys::Dentry(keys::kFirstCookie, entry.name), std::nullopt);
  }
  void GiveName(InodeRef ref, const EntryName& entry) {
    pb::Dentry holder;
    holder.set_ino(ref.ino);
    holder.set_home(ref.home);
    Set(entry.parent, keys::Dentry(keys::kFirstCookie, entry.name), EncodeDentry(holder));
    PutInode(NamedInode(ref, entry));
  }
  void Unlink(Ino ino, const EntryName& entry) {
    pb::Inode file = NamedInode({ino, entry.parent}, entry);
    *file.mutable_last_link() = file.sole_link();
    file.clear_sole_link();
    file.set_nlink(0);
    PutInode(file);
    EraseEntry(entry);
  }
  void MakeDirectory(Ino ino, const EntryName& entry) {
    GiveName({ino, ino}, entry);
    Set(ino, keys::Alive(), "");
  }
  void RemoveDirectory(Ino ino, const EntryName& entry) {
    Set(ino, keys::Self(), std::nullopt);
    Set(ino, keys::Alive(), std::nullopt);
    Set(ino, keys::Grave(), EncodeInode(NamedInode({ino, ino}, entry)));
    EraseEntry(entry);
  }
  void CloseFile(Ino ino) {
    items_[writers::Pk()][writers::WriteOf({.file = {ino, kTop}, .node = 1}).ck] = std::nullopt;
  }

  EventLines Events() const {
    std::vector<client::Change> changes;
    for (const auto& [pk, items] : items_) {
      client::Change& change = changes.emplace_back();
      change.pk = pk;
      for (const auto& [ck, value] : items) {
        change.cks.push_back(ck);
        change.values.push_back(value.has_value() ? std::optional<ByteView>(*value) : std::nullopt);
      }
    }
    constexpr std::array kVerbs{"create ", "delete ", "move ", "write ", "attributes "};
    EventLines lines;
    for (const FileEvent& event : EventsOf(changes)) {
      std::string line = kVerbs.at(std::to_underlying(event.kind)) + event.entry.name;
      line += event.is_directory ? "/" : "";
      line += event.to.name.empty() ? "" : " " + event.to.name;
      lines.push_back(std::move(line));
    }
    return lines;
  }

 private:
  std::map<Bytes, std::map<Bytes, std::optional<Bytes>>> items_;  // by pk and ck
};

TEST_F(EventsOfRecord, DeletionBesideCreationIsNoMove) {
  Unlink(10, {kTop, "a"});
  GiveName({11, kTop}, {kTop, "b"});
  EXPECT_EQ(Events(), (EventLines{"delete a", "create b"}));
}

TEST_F(EventsOfRecord, RemovedDirectoryBesideCreationIsNoMove) {
  RemoveDirectory(10, {kTop, "a"});
  GiveName({11, kTop}, {kTop, "b"});
  EXPECT_EQ(Events(), (EventLines{"delete a/", "create b"}));
}

TEST_F(EventsOfRecord, RenameOverAFileIsOneMove) {
  Unlink(10, {kTop, "b"});
  EraseEntry({kTop, "a"});
  GiveName({11, kTop}, {kTop, "b"});
  EXPECT_EQ(Events(), EventLines{"move a b"});
}

TEST_F(EventsOfRecord, NewFileAtAKnownNameDeletesTheOldOneFirst) {
  Unlink(10, {kTop, "a"});
  GiveName({11, kTop}, {kTop, "a"});
  PutContent(FileInTop(11, "a"));
  EXPECT_EQ(Events(), (EventLines{"delete a", "create a", "write a"}));
}

TEST_F(EventsOfRecord, ChildrenAreDeletedFirstAndCreatedLast) {
  // The numbers put the items in the opposite order.
  RemoveDirectory(10, {kTop, "tree"});
  RemoveDirectory(11, {10, "old"});
  Unlink(12, {11, "leaf"});
  MakeDirectory(4, {kTop, "tree"});
  MakeDirectory(3, {4, "new"});
  GiveName({13, 3}, {3, "bud"});
  EXPECT_EQ(Events(), (EventLines{"delete leaf", "delete old/", "delete tree/", "create tree/",
                                  "create new/", "create bud"}));
}

TEST_F(EventsOfRecord, OtherInodesNamesHideNoChange) {
  MakeDirectory(20, {kTop, "d"});
  PutInode(NamedInode({kTop, kTop}, {kRootIno, "top"}));  // its count of subdirectories
  PutInode(FileInTop(10, "chmodded"));
  PutInode(FileInTop(11, "truncated"));
  Set(kTop, keys::Inline(11), std::nullopt);
  EXPECT_EQ(Events(), (EventLines{"create d/", "attributes chmodded", "write truncated"}));
}

TEST_F(EventsOfRecord, WriteHidesNoChangeOfAttributes) {
  pb::Inode file = FileInTop(10, "mode");
  file.set_owner_set_at(kLately - 1);
  PutContent(file);
  PutContent(FileInTop(11, "xattr"));
  Set(kTop, keys::Xattr(11, "user.x"), "1");
  EXPECT_EQ(Events(),
            (EventLines{"write mode", "attributes mode", "write xattr", "attributes xattr"}));
}

TEST_F(EventsOfRecord, ReadRaisesNothingAndHidesNoChmod) {
  pb::Inode file = FileInTop(10, "read");
  file.mutable_atime()->set_set_at(2 * kLately);
  PutInode(file);
  file = FileInTop(11, "both");
  file.mutable_atime()->set_set_at(kLately + 1);
  PutInode(file);
  EXPECT_EQ(Events(), EventLines{"attributes both"});
}

TEST_F(EventsOfRecord, RemovalOfOneHardLinkIsOnlyADeletion) {
  EraseEntry({kTop, "b"});
  Set(kTop, keys::Link(10, 2), std::nullopt);
  PutInode(FileInTop(10, "a"));
  EXPECT_EQ(Events(), EventLines{"delete b"});
}

TEST_F(EventsOfRecord, EachClosedFileHasOneWrite) {
  PutContent(FileInTop(10, "a"));
  CloseFile(10);
  CloseFile(11);
  EXPECT_EQ(Events(), (EventLines{"write a", "write "}));
}

TEST_F(EventsOfRecord, ChangeWithoutValuesAsksToLookAtTheDirectory) {
  const std::vector<client::Change> changes{
      {.pk = keys::DirectoryPk(kTop), .cks = {keys::Inode(10)}}};
  const std::vector<FileEvent> events = EventsOf(changes);
  ASSERT_EQ(events.size(), 1U);
  EXPECT_EQ(events[0].entry, DirectoryEvent(kTop).entry);
}

}  // namespace
}  // namespace kvfs::fs
