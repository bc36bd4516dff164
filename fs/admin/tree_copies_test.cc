#include "fs/admin/tree_copies.h"

#include <gtest/gtest.h>

#include <map>
#include <set>

#include "fs/mount/tests/reference_audit_test_support.h"
#include "tests/support/noise.h"
#include "tests/support/test_vfs.h"

namespace kvfs::fs {
namespace {

using test::Noise;
using testing::TestVfs;

constexpr uint64_t kFullChunk = 128u << 10;

class TreeCopiesTest : public ::testing::TestWithParam<bool> {
 protected:
  TreeCopiesTest() : vfs(1, Options()), copies(Make()) {}

  static VfsOptions Options() {
    VfsOptions options;
    options.is_shared = GetParam();
    return options;
  }
  std::unique_ptr<TreeCopies> Make() {
    return std::make_unique<TreeCopies>(vfs.store().client(), vfs.store().env(), &vfs.vfs(),
                                        Options());
  }
  int Clone(const std::string& from, const std::string& to) {
    const auto done = vfs.Await(copies->Clone(from, to));
    return done.ok() ? 0 : done.error().value();
  }
  int Snapshot(const std::string& of, const std::string& name) {
    const auto done = vfs.Await(copies->TakeSnapshot(of, name));
    return done.ok() ? 0 : done.error().value();
  }
  Ino MakeDirectory(Ino parent, const std::string& name) {
    return vfs.Await(vfs->MakeDirectory(parent, name, 0750, vfs.who))->attr.ino;
  }
  std::vector<Bytes> Names(Ino directory) {
    std::vector<Bytes> names;
    const uint64_t handle = *vfs.Await(vfs->OpenDirectory(directory));
    EXPECT_TRUE(vfs.Await(vfs->ReadDirectory(directory, handle, 0, false,
                                             [&](const DirEntry& entry, const Attr*) {
                                               if (entry.name != "." && entry.name != "..") {
                                                 names.push_back(entry.name);
                                               }
                                               return true;
                                             }))
                    .ok());
    (void)vfs.Await(vfs->ReleaseDirectory(directory, handle));
    std::sort(names.begin(), names.end());
    return names;
  }

  // Everything that can be seen of a tree but inode numbers and the time of birth.
  void Describe(const std::string& path, const std::string& shown, std::map<Ino, std::string>* seen,
                std::string* out) {
    const Ino ino = vfs.Walk(path);
    ASSERT_NE(ino, 0u) << path;
    const Attr attr = *vfs.Await(vfs->GetAttr(ino));
    const auto time = [](TimeSpec at) {
      return std::to_string(at.seconds) + "." + std::to_string(at.nanos) + " ";
    };
    *out += shown + " " + std::to_string(attr.mode) + " " + std::to_string(attr.nlink) + " " +
            std::to_string(attr.uid) + ":" + std::to_string(attr.gid) + " " +
            std::to_string(attr.size) + " " + std::to_string(attr.blocks_512) + " " +
            time(attr.mtime) + time(attr.ctime);
    const auto [first, is_first] = seen->emplace(ino, shown);
    if (!is_first) {
      *out += "= " + first->second + "\n";
      return;
    }
    const auto names = vfs.Await(vfs->ListXattrs(ino));
    for (const Bytes& name : *names) {
      *out += name + "=" + *vfs.Await(vfs->GetXattr(ino, name)) + " ";
    }
    if (S_ISLNK(attr.mode)) {
      *out += "-> " + *vfs.Await(vfs->ReadLink(ino));
    } else if (S_ISREG(attr.mode)) {
      *out += ToHex(AsBytes(Sha256(vfs.ReadFile(ino))));
    }
    *out += "\n";
    if (S_ISDIR(attr.mode)) {
      for (const Bytes& name : Names(ino)) {
        Describe(path + "/" + name, shown + "/" + name, seen, out);
      }
    }
  }
  std::string Described(const std::string& path) {
    std::string text;
    std::map<Ino, std::string> seen;
    Describe(path, "", &seen, &text);
    return text;
  }

  // One of everything, in /a.
  void MakeTree() {
    const Ino a = MakeDirectory(kRootIno, "a");
    const Ino sub = MakeDirectory(a, "sub");
    MakeDirectory(sub, "empty");
    const Ino small = vfs.WriteFile(a, "small", "a few bytes");
    vfs.WriteFile(a, "nothing", "");
    vfs.WriteFile(sub, "chunked", Noise(3 * kFullChunk + 77, 1));
    vfs.WriteFile(sub, "tree", Noise(12 * kFullChunk, 2));
    const Ino sparse = vfs.WriteFile(sub, "sparse", Noise(kFullChunk, 3));
    SetAttrRequest grow;
    grow.set_size = true;
    grow.size = 40 * kFullChunk;
    EXPECT_TRUE(vfs.Await(vfs->SetAttr(sparse, grow, vfs.who)).ok());
    EXPECT_TRUE(vfs.Await(vfs->Link(small, sub, "second name")).ok());
    EXPECT_TRUE(vfs.Await(vfs->MakeSymlink(a, "link", "sub/tree", vfs.who)).ok());
    EXPECT_TRUE(vfs.Await(vfs->MakeNode(a, "pipe", S_IFIFO | 0600, 0, vfs.who)).ok());
    EXPECT_TRUE(vfs.Await(vfs->SetXattr(small, "user.colour", "green", 0, false)).ok());
    EXPECT_TRUE(vfs.Await(vfs->SetXattr(sub, "user.of", "a directory", 0, false)).ok());
    SetAttrRequest old;
    old.set_mtime = old.set_mode = true;
    old.mtime = {.seconds = 1'000'000, .nanos = 7};
    old.mode = 04711;
    EXPECT_TRUE(vfs.Await(vfs->SetAttr(small, old, vfs.who)).ok());
    old.mode = 01777;
    EXPECT_TRUE(vfs.Await(vfs->SetAttr(sub, old, vfs.who)).ok());
    vfs.Advance(5'000'000);
  }
  uint64_t Chunks() {
    uint64_t chunks = 0;
    StoredReferences(&vfs.store().memory(), &chunks);
    return chunks;
  }
  void ExpectSound() {
    const FsckReport report = vfs.Fsck();
    for (const FsckProblem& problem : report.problems) {
      ADD_FAILURE() << KindName(problem.kind) << " " << problem.where << ": " << problem.text;
    }
  }

  TestVfs vfs;
  std::unique_ptr<TreeCopies> copies;
};

TEST_P(TreeCopiesTest, CloneIsTheSameAndSharesContent) {
  MakeTree();
  const std::string original = Described("/a");
  const uint64_t chunks = Chunks();
  ASSERT_EQ(Clone("/a", "/b"), 0);
  EXPECT_EQ(Described("/b"), original);
  EXPECT_EQ(Chunks(), chunks);
  ExpectSound();

  // Neither follows the other.
  const Ino tree = vfs.Walk("/b/sub/tree");
  const auto open = vfs.Await(vfs->Open(tree, O_RDWR));
  ASSERT_TRUE(vfs.Await(vfs->Write(tree, open->handle, kFullChunk, "changed")).ok());
  ASSERT_TRUE(vfs.Await(vfs->Release(tree, open->handle)).ok());
  EXPECT_EQ(Described("/a"), original);
  ASSERT_NE(vfs.WriteFile(vfs.Walk("/b/sub"), "new", "x"), 0u);
  EXPECT_EQ(Described("/a"), original);
  ExpectSound();
}

TEST_P(TreeCopiesTest, CloneOfAFile) {
  MakeTree();
  ASSERT_EQ(Clone("/a/sub/tree", "/copy"), 0);
  EXPECT_EQ(vfs.ReadFile(vfs.Walk("/copy")), Noise(12 * kFullChunk, 2).substr(0, 1 << 20));
  ASSERT_EQ(Clone("/a/small", "/small"), 0);
  EXPECT_EQ(vfs.ReadFile(vfs.Walk("/small")), "a few bytes");  // of a file with two names
  EXPECT_EQ(vfs.Await(vfs->GetAttr(vfs.Walk("/small")))->nlink, 1u);
  ExpectSound();
}

TEST_P(TreeCopiesTest, WhatCannotBeCloned) {
  MakeTree();
  EXPECT_EQ(Clone("/a", "/a/sub/b"), EINVAL);
  EXPECT_EQ(Clone("/a", "/a/b"), EINVAL);
  EXPECT_EQ(Clone("/", "/b"), EINVAL);
  EXPECT_EQ(Clone("/a", "/a"), EEXIST);
  EXPECT_EQ(Clone("/none", "/b"), ENOENT);
  EXPECT_EQ(Clone("/a", "/none/b"), ENOENT);
  EXPECT_EQ(Clone("/a", "/a/small/b"), ENOTDIR);
  EXPECT_EQ(Names(kRootIno), std::vector<Bytes>{"a"});
  ExpectSound();
}

TEST_P(TreeCopiesTest, WhatIsBufferedIsInTheCopy) {
  const auto created = vfs.Await(vfs->CreateFile(kRootIno, "f", 0644, O_RDWR, vfs.who));
  const Ino ino = created->attr.ino;
  ASSERT_TRUE(vfs.Await(vfs->Write(ino, created->open.handle, 0, "not closed")).ok());
  ASSERT_EQ(Clone("/f", "/g"), 0);
  EXPECT_EQ(vfs.ReadFile(vfs.Walk("/g")), "not closed");
  ASSERT_TRUE(vfs.Await(vfs->Release(ino, created->open.handle)).ok());
}

TEST_P(TreeCopiesTest, OverlaysAreCopied) {
  Bytes content = Noise(8 * kFullChunk, 9);
  const Ino ino = vfs.WriteFile(kRootIno, "f", content);
  const auto open = vfs.Await(vfs->Open(ino, O_RDWR));
  for (size_t at : {size_t{5000}, 3 * kFullChunk + 9}) {
    ASSERT_TRUE(vfs.Await(vfs->Write(ino, open->handle, at, "overlay")).ok());
    content.replace(at, 7, "overlay");
    ASSERT_TRUE(vfs.Await(vfs->Fsync(ino, open->handle, false)).ok());
  }
  ASSERT_TRUE(vfs.Await(vfs->Release(ino, open->handle)).ok());
  ASSERT_EQ(Snapshot("/", "s"), 0);
  ASSERT_EQ(Clone("/f", "/g"), 0);
  ASSERT_TRUE(vfs.Await(vfs->Unlink(kRootIno, "f")).ok());
  vfs.Advance(1'200'000'000);  // the overlays fold meanwhile
  EXPECT_EQ(vfs.ReadFile(vfs.Walk("/g")), content);
  EXPECT_EQ(vfs.ReadFile(vfs.Walk("/.snapshots/s/f")), content);
  ExpectSound();
}

TEST_P(TreeCopiesTest, NothingOfASnapshotCanBeChanged) {
  MakeTree();
  const std::string original = Described("/a");
  ASSERT_EQ(Snapshot("/a", "s"), 0);
  const Ino top = vfs.Walk("/.snapshots/s");
  const Ino sub = vfs.Walk("/.snapshots/s/sub");
  const Ino file = vfs.Walk("/.snapshots/s/small");
  const Ino outside = vfs.Walk("/a/small");
  const auto error = [](const auto& result) { return result.ok() ? 0 : result.error().value(); };
  for (const Ino directory : {top, sub}) {
    EXPECT_EQ(error(vfs.Await(vfs->CreateFile(directory, "new", 0644, O_RDWR, vfs.who))), EROFS);
    EXPECT_EQ(error(vfs.Await(vfs->MakeDirectory(directory, "new", 0755, vfs.who))), EROFS);
    EXPECT_EQ(error(vfs.Await(vfs->Link(outside, directory, "new"))), EROFS);
    EXPECT_EQ(vfs.Await(vfs->Rename(kRootIno, "a", directory, "new", RenameMode::kReplace)).value(),
              EROFS);
  }
  EXPECT_EQ(error(vfs.Await(vfs->Link(file, kRootIno, "new"))), EROFS);
  EXPECT_EQ(vfs.Await(vfs->Rename(top, "small", kRootIno, "new", RenameMode::kReplace)).value(),
            EROFS);
  EXPECT_EQ(vfs.Await(vfs->Unlink(top, "small")).value(), EROFS);
  EXPECT_EQ(vfs.Await(vfs->RemoveDirectory(sub, "empty")).value(), EROFS);
  EXPECT_EQ(error(vfs.Await(vfs->Open(file, O_RDWR))), EROFS);
  EXPECT_EQ(error(vfs.Await(vfs->Open(file, O_RDONLY | O_TRUNC))), EROFS);
  SetAttrRequest change;
  change.set_size = true;
  EXPECT_EQ(error(vfs.Await(vfs->SetAttr(file, change, vfs.who))), EROFS);
  change = {};
  change.set_mode = true;
  EXPECT_EQ(error(vfs.Await(vfs->SetAttr(file, change, vfs.who))), EROFS);
  EXPECT_EQ(vfs.Await(vfs->SetXattr(file, "user.x", "y", 0, false)).value(), EROFS);
  EXPECT_EQ(vfs.Await(vfs->RemoveXattr(file, "user.colour")).value(), EROFS);
  vfs.Advance(60'000'000);
  EXPECT_EQ(Described("/.snapshots/s"), original);
  EXPECT_EQ(Described("/a"), original);
  ExpectSound();

  // What is taken out of it is an ordinary file.
  ASSERT_EQ(Clone("/.snapshots/s/sub", "/back"), 0);
  EXPECT_NE(vfs.WriteFile(vfs.Walk("/back"), "new", "x"), 0u);
}

TEST_P(TreeCopiesTest, SnapshotsAreListedAndRemoved) {
  MakeTree();
  const uint64_t chunks = Chunks();
  ASSERT_EQ(Snapshot("/", "first"), 0);
  vfs.Advance(2'000'000);
  ASSERT_EQ(Snapshot("/a/sub", "second"), 0);
  EXPECT_EQ(Snapshot("/a", "second"), EEXIST);
  EXPECT_EQ(Names(vfs.Walk("/.snapshots/first")), std::vector<Bytes>{"a"});  // no snapshots in it
  auto listed = vfs.Await(copies->ListSnapshots());
  ASSERT_TRUE(listed.ok());
  ASSERT_EQ(listed->size(), 2u);
  EXPECT_EQ((*listed)[0].name, "first");
  EXPECT_EQ((*listed)[0].of, "/");
  EXPECT_EQ((*listed)[1].of, "/a/sub");
  EXPECT_TRUE((*listed)[1].is_whole);

  ASSERT_TRUE(vfs.Await(copies->RemoveSnapshot("first")).ok());
  EXPECT_EQ(vfs.Await(copies->RemoveSnapshot("first")).value(), ENOENT);
  ExpectSound();
  ASSERT_TRUE(vfs.Await(copies->RemoveSnapshot("second")).ok());
  EXPECT_TRUE(Names(vfs.Walk("/.snapshots")).empty());
  vfs.Advance(10'000'000);  // what they consisted of is given back in the background
  EXPECT_EQ(Chunks(), chunks);
  ExpectSound();
}

INSTANTIATE_TEST_SUITE_P(LoneAndShared, TreeCopiesTest, ::testing::Bool());

}  // namespace
}  // namespace kvfs::fs
