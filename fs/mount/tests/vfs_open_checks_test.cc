// Opens on a mount that has not been notified of what the other mount did.
#include <gtest/gtest.h>

#include "fs/mount/tests/two_mounts_test_support.h"

namespace kvfs::fs {
namespace {

class OpenChecksTest : public ::testing::Test {
 protected:
  OpenChecksTest() { mounts_[1].client.SetDeaf(true); }

  int Open(PathAttempt attempt = PathAttempt::kFirst, const Credentials& who = {}) {
    const auto opened = mounts_.Await(mounts_[1]->Open(ino_, O_RDONLY, attempt, who));
    handle_ = opened.ok() ? opened->handle : 0;
    return opened.ok() ? 0 : opened.error().value();
  }
  int Create(uint32_t uid, PathAttempt attempt) {
    const Credentials who{.uid = uid, .gid = uid};
    const auto opened =
        mounts_.Await(mounts_[1]->CreateFile(kRootIno, "f", 0600, O_RDWR | O_TRUNC, who, attempt));
    return opened.ok() ? 0 : opened.error().value();
  }
  void Rename(size_t mount, const Bytes& from, const Bytes& to) {
    ASSERT_TRUE(mounts_.Await(mounts_[mount]->Lookup(kRootIno, from)).ok());  // as the kernel does
    ASSERT_TRUE(
        mounts_.Await(mounts_[mount]->Rename(kRootIno, from, kRootIno, to, RenameMode::kReplace))
            .ok());
  }

  TwoMounts mounts_;
  const Ino ino_ = mounts_.MakeFile("f", "content");
  uint64_t handle_ = 0;
};

TEST_F(OpenChecksTest, UnchangedFileCausesNoInvalidation) {
  mounts_[1].kernel.Clear();
  EXPECT_EQ(Open(), 0);
  EXPECT_TRUE(mounts_[1].kernel.attributes.empty());
  EXPECT_TRUE(mounts_[1].kernel.pages.empty());
}

TEST_F(OpenChecksTest, OwnWritesDoNotMakeTheMountRaiseTheSize) {
  const uint64_t writer = mounts_.Open(1, ino_);
  ASSERT_TRUE(mounts_.Write(1, ino_, writer, 0, Bytes(300'000, 'x')));
  ASSERT_TRUE(mounts_.Flush(1, ino_, writer));
  EXPECT_EQ(Open(), 0);
  EXPECT_TRUE(mounts_[1].kernel.sizes.empty());
}

TEST_F(OpenChecksTest, KernelGetsTheNewSizeBeforeOpenReturns) {
  const uint64_t writer = mounts_.Open(0, ino_);
  ASSERT_TRUE(mounts_.Write(0, ino_, writer, 0, "longer content") &&
              mounts_.Flush(0, ino_, writer));
  mounts_[1].kernel.Clear();
  EXPECT_EQ(Open(), 0);
  EXPECT_TRUE(mounts_[1].kernel.attributes.contains(ino_));
  EXPECT_EQ(mounts_[1].kernel.sizes[ino_], 14u);
}

TEST_F(OpenChecksTest, UnlinkedFileOpensOnlyOnTheRetry) {
  ASSERT_TRUE(mounts_.Await(mounts_[0]->Unlink(kRootIno, "f")).ok());
  EXPECT_EQ(Open(), ESTALE);
  EXPECT_EQ(Open(PathAttempt::kRepeated), 0);
  EXPECT_EQ(mounts_.Read(1, ino_, handle_), "content");
}

TEST_F(OpenChecksTest, RenameByAnotherMountIsStaleAndOwnRenameIsNot) {
  Rename(1, "f", "g");
  EXPECT_EQ(Open(), 0);
  Rename(0, "g", "h");
  EXPECT_EQ(Open(), ESTALE);
  EXPECT_EQ(Open(PathAttempt::kRepeated), 0);
  EXPECT_EQ(Open(), 0);
}

TEST_F(OpenChecksTest, RemovedHardLinkIsStale) {
  for (const char* name : {"g", "h"}) {
    ASSERT_TRUE(mounts_.Await(mounts_[0]->Link(ino_, kRootIno, name)).ok());
  }
  EXPECT_EQ(Open(), 0);
  ASSERT_TRUE(mounts_.Await(mounts_[0]->Unlink(kRootIno, "f")).ok());
  EXPECT_EQ(Open(), ESTALE);
}

TEST_F(OpenChecksTest, ChangedModeMakesTheKernelCheckAgain) {
  SetAttrRequest chmod;
  chmod.set_mode = true;
  chmod.mode = 0600;
  ASSERT_TRUE(mounts_.Await(mounts_[0]->SetAttr(ino_, chmod, mounts_.who)).ok());
  ASSERT_TRUE(mounts_.Await(mounts_[1]->PeekAttr(ino_)).ok());
  EXPECT_EQ(Open(), ESTALE);
  ASSERT_TRUE(mounts_.Await(mounts_[1]->Lookup(kRootIno, "f")).ok());
  EXPECT_EQ(Open(), 0);
}

TEST_F(OpenChecksTest, ModeThatTheKernelMayHaveDiscardedIsCheckedAgainOnce) {
  SetAttrRequest chmod;
  chmod.set_mode = true;
  chmod.mode = 0600;
  ASSERT_TRUE(mounts_.Await(mounts_[0]->SetAttr(ino_, chmod, mounts_.who)).ok());
  ASSERT_TRUE(mounts_.Await(mounts_[1]->Lookup(kRootIno, "f", PathAttempt::kRepeated)).ok());
  EXPECT_EQ(Open(), ESTALE);
  EXPECT_EQ(Open(), 0);
  for (const uint32_t mode : {0666, 0600}) {
    chmod.mode = mode;
    ASSERT_TRUE(mounts_.Await(mounts_[0]->SetAttr(ino_, chmod, mounts_.who)).ok());
    ASSERT_TRUE(mounts_.Await(mounts_[1]->GetAttr(ino_)).ok());
  }
  EXPECT_EQ(Open(), ESTALE) << "the kernel may still have 0666";
  chmod.mode = 0640;
  ASSERT_TRUE(mounts_.Await(mounts_[1]->SetAttr(ino_, chmod, mounts_.who)).ok());
  EXPECT_EQ(Open(), 0) << "the mount's own chmod needs no second attempt";
}

TEST_F(OpenChecksTest, RetryNoticesARevokedPermission) {
  SetAttrRequest chmod;
  chmod.set_mode = true;
  for (const auto& [mode, error] : {std::pair(0666, 0), std::pair(0600, EACCES)}) {
    chmod.mode = mode;
    ASSERT_TRUE(mounts_.Await(mounts_[0]->SetAttr(ino_, chmod, mounts_.who)).ok());
    const Credentials other{.uid = 2000, .gid = mounts_.who.gid + 1};
    const auto opened =
        mounts_.Await(mounts_[1]->Open(ino_, O_RDONLY, PathAttempt::kRepeated, other));
    EXPECT_EQ(opened.ok() ? 0 : opened.error().value(), error) << mode;
  }
}

// The kernel discards each reply that overlaps an invalidation, and then goes by the old mode.
TEST_F(OpenChecksTest, RevokedPermissionIsRefusedIfTheKernelKeepsTheOldMode) {
  SetAttrRequest chmod;
  chmod.set_mode = true;
  chmod.mode = 0640;
  ASSERT_TRUE(mounts_.Await(mounts_[0]->SetAttr(ino_, chmod, mounts_.who)).ok());
  std::optional<CallerRights> rights = CallerRights();
  const RightsReader read_rights = [&rights] { return rights; };
  const Credentials other{.uid = 2000, .gid = mounts_.who.gid + 1, .read_rights = &read_rights};
  EXPECT_EQ(Open(PathAttempt::kFirst, other), ESTALE);
  ASSERT_TRUE(mounts_.Await(mounts_[1]->Lookup(kRootIno, "f", PathAttempt::kRepeated)).ok());
  EXPECT_EQ(Open(PathAttempt::kRepeated, other), EACCES);
  EXPECT_EQ(Open(PathAttempt::kFirst, other), EACCES);
  rights = CallerRights{.groups = {mounts_.who.gid}};
  EXPECT_EQ(Open(PathAttempt::kFirst, other), 0);
  rights.reset();
  EXPECT_EQ(Open(PathAttempt::kFirst, other), 0) << "only the kernel knows this caller's groups";
}

TEST_F(OpenChecksTest, RootNeedsACapabilityToOpenDespiteARevokedPermission) {
  SetAttrRequest chmod;
  chmod.set_mode = true;
  chmod.mode = 0600;
  ASSERT_TRUE(mounts_.Await(mounts_[0]->SetAttr(ino_, chmod, mounts_.who)).ok());
  std::optional<CallerRights> rights = CallerRights();
  const RightsReader read_rights = [&rights] { return rights; };
  const Credentials root{.read_rights = &read_rights};
  EXPECT_EQ(Open(PathAttempt::kFirst, root), ESTALE);
  ASSERT_TRUE(mounts_.Await(mounts_[1]->Lookup(kRootIno, "f", PathAttempt::kRepeated)).ok());
  EXPECT_EQ(Open(PathAttempt::kRepeated, root), EACCES);
  EXPECT_EQ(Open(PathAttempt::kFirst, root), EACCES);
  rights = CallerRights{.groups = {}, .overrides_modes = true};
  EXPECT_EQ(Open(PathAttempt::kFirst, root), 0);
  rights.reset();
  EXPECT_EQ(Open(PathAttempt::kFirst, root), 0) << "only the kernel knows its capabilities";
}

TEST_F(OpenChecksTest, KernelChecksRootsCapabilitiesIfCreateMeetsItsReadOnlyFile) {
  const Credentials root;
  ASSERT_TRUE(mounts_.Await(mounts_[0]->MakeNode(kRootIno, "own", 0444, 0, root)).ok());
  const auto opened = mounts_.Await(mounts_[1]->CreateFile(kRootIno, "own", 0644, O_RDWR, root));
  ASSERT_FALSE(opened.ok());
  EXPECT_EQ(opened.error(), Errno(ESTALE));
}

TEST_F(OpenChecksTest, LockGivesTheKernelTheSizeOfAFileThatWasOnlyCreatedHere) {
  const auto made =
      mounts_.Await(mounts_[1]->CreateFile(kRootIno, "new", 0666, O_RDWR, mounts_.who));
  const Ino ino = made->attr.ino;
  ASSERT_TRUE(mounts_.Await(mounts_[0]->Lookup(kRootIno, "new")).ok());
  const uint64_t writer = mounts_.Open(0, ino);
  ASSERT_TRUE(mounts_.Write(0, ino, writer, 0, "written") && mounts_.Flush(0, ino, writer));
  ASSERT_TRUE(mounts_.Await(mounts_[1]->SetLock(ino, made->open.handle, {}, nullptr)).ok());
  EXPECT_EQ(mounts_[1].kernel.sizes[ino], 7u);
}

TEST_F(OpenChecksTest, NotificationGivesTheKernelTheSizeOfAFileThatWasOnlyCreatedHere) {
  mounts_[1].client.SetDeaf(false);
  const auto made =
      mounts_.Await(mounts_[1]->CreateFile(kRootIno, "new", 0666, O_RDWR, mounts_.who));
  const Ino ino = made->attr.ino;
  ASSERT_TRUE(mounts_.Await(mounts_[0]->Lookup(kRootIno, "new")).ok());
  const uint64_t writer = mounts_.Open(0, ino);
  ASSERT_TRUE(mounts_.Write(0, ino, writer, 0, "written") && mounts_.Flush(0, ino, writer));
  mounts_.store().steps().Advance(1000);
  EXPECT_EQ(mounts_[1].kernel.sizes[ino], 7U);
}

TEST_F(OpenChecksTest, CreateDoesNotOpenAnotherUsersFile) {
  EXPECT_EQ(Create(2000, PathAttempt::kFirst), ESTALE);
  EXPECT_EQ(Create(0, PathAttempt::kFirst), ESTALE);
  EXPECT_EQ(Create(2000, PathAttempt::kRepeated), EACCES);
  EXPECT_EQ(mounts_.Read(0, ino_, mounts_.Open(0, ino_)), "content");
  EXPECT_EQ(Create(mounts_.who.uid, PathAttempt::kFirst), 0);
  EXPECT_EQ(Create(0, PathAttempt::kRepeated), 0);
}

TEST_F(OpenChecksTest, NameThatLeadsElsewhereIsRemovedOnlyOnTheRetry) {
  ASSERT_TRUE(mounts_.Await(mounts_[1]->MakeNode(kRootIno, "own", 0644, 0, mounts_.who)).ok());
  Rename(0, "f", "g");
  ASSERT_TRUE(mounts_.Await(mounts_[0]->MakeNode(kRootIno, "f", 0644, 0, mounts_.who)).ok());
  for (const auto& [from, to] : {std::pair("f", "h"), {"own", "f"}, {"own", "g"}}) {
    EXPECT_EQ(mounts_.Await(mounts_[1]->Rename(kRootIno, from, kRootIno, to, RenameMode::kReplace)),
              Errno(ESTALE));
  }
  EXPECT_EQ(mounts_.Await(mounts_[1]->Unlink(kRootIno, "f")), Errno(ESTALE));
  EXPECT_TRUE(mounts_.Await(mounts_[1]->Unlink(kRootIno, "f", PathAttempt::kRepeated)).ok());
}

TEST(VfsMoves, KernelResolvesTheNewPathOfAMovedDirectory) {
  for (const bool is_notified : {true, false}) {
    TwoMounts mounts;
    ASSERT_TRUE(mounts.Await(mounts[0]->MakeDirectory(kRootIno, "old", 0755, mounts.who)).ok());
    ASSERT_TRUE(mounts.Await(mounts[1]->Lookup(kRootIno, "old")).ok());
    mounts.Advance(10'000);
    EXPECT_TRUE(mounts[1].kernel.names.empty()) << "the kernel's entry is correct";
    mounts[1].client.SetDeaf(!is_notified);
    ASSERT_TRUE(
        mounts.Await(mounts[0]->Rename(kRootIno, "old", kRootIno, "new", RenameMode::kReplace))
            .ok());
    mounts.Advance(10'000);
    for (int lookup = 0; lookup < 2 && !is_notified; ++lookup) {
      EXPECT_FALSE(mounts.Await(mounts[1]->Lookup(kRootIno, "old")).ok());
    }
    EXPECT_EQ(mounts[1].kernel.resolved, std::vector<std::string>{"/new"});
  }
}

TEST(VfsMoves, MoveIsFollowedAgainAfterALateLookupOfTheOldName) {
  TwoMounts mounts;
  ASSERT_TRUE(mounts.Await(mounts[0]->MakeDirectory(kRootIno, "old", 0755, mounts.who)).ok());
  ASSERT_TRUE(mounts.Await(mounts[1]->Lookup(kRootIno, "old")).ok());
  ASSERT_TRUE(
      mounts.Await(mounts[0]->Rename(kRootIno, "old", kRootIno, "new", RenameMode::kReplace)).ok());
  mounts.Advance(10'000);
  ASSERT_TRUE(mounts.Await(mounts[1]->Lookup(kRootIno, "new")).ok());
  mounts[1].kernel.Clear();
  for (int lookup = 0; lookup < 2; ++lookup) {
    EXPECT_FALSE(mounts.Await(mounts[1]->Lookup(kRootIno, "old")).ok());
    mounts.Advance(1'000'000);
    EXPECT_EQ(mounts[1].kernel.resolved, std::vector<std::string>{"/new"});
  }
}

TEST(VfsMoves, PathThatLeadsElsewhereIsResolvedAgainButNotForever) {
  for (const auto& [stray_walks, walks] : {std::pair(3U, 4U), std::pair(1000U, 12U)}) {
    int warnings = 0;
    VfsOptions options;
    options.locks.warn = [&warnings](const std::string& /*line*/) { ++warnings; };
    TwoMounts mounts(options);
    ASSERT_TRUE(mounts.Await(mounts[0]->MakeDirectory(kRootIno, "old", 0755, mounts.who)).ok());
    ASSERT_TRUE(mounts.Await(mounts[1]->Lookup(kRootIno, "old")).ok());
    mounts.Advance(10'000);
    mounts[1].kernel.stray_walks = stray_walks;
    ASSERT_TRUE(
        mounts.Await(mounts[0]->Rename(kRootIno, "old", kRootIno, "new", RenameMode::kReplace))
            .ok());
    for (int second = 0; second < 120; ++second) {
      mounts.Advance(1'000'000);
    }
    EXPECT_EQ(mounts[1].kernel.resolved, std::vector<std::string>(walks, "/new"));
    EXPECT_EQ(warnings, stray_walks < walks ? 0 : 1);
  }
}

TEST(VfsMoves, MoveIsFollowedIfTheNotificationNamesNoEntry) {
  using Told = testing::TellingClient::Told;
  for (const Told told : {Told::kPks, Told::kThatThereIsSomething}) {
    TwoMounts mounts;
    for (const char* name : {"old", "stays"}) {
      ASSERT_TRUE(mounts.Await(mounts[0]->MakeDirectory(kRootIno, name, 0755, mounts.who)).ok());
      ASSERT_TRUE(mounts.Await(mounts[1]->Lookup(kRootIno, name)).ok());
    }
    mounts.Advance(10'000);
    mounts[1].client.SetTold(told);
    ASSERT_TRUE(
        mounts.Await(mounts[0]->Rename(kRootIno, "old", kRootIno, "new", RenameMode::kReplace))
            .ok());
    mounts.Advance(10'000);
    EXPECT_EQ(mounts[1].kernel.resolved, std::vector<std::string>{"/new"});
  }
}

TEST(VfsMoves, EveryMoveOfABurstIsFollowed) {
  constexpr size_t kDirectories = 300;  // more than are checked in parallel
  TwoMounts mounts;
  for (size_t i = 0; i < kDirectories; ++i) {
    const Bytes name = std::to_string(i);
    ASSERT_TRUE(mounts.Await(mounts[0]->MakeDirectory(kRootIno, name, 0755, mounts.who)).ok());
    ASSERT_TRUE(mounts.Await(mounts[1]->Lookup(kRootIno, name)).ok());
  }
  mounts.Advance(10'000);
  for (size_t i = 0; i < kDirectories; ++i) {
    const Bytes name = std::to_string(i);
    ASSERT_TRUE(
        mounts.Await(mounts[0]->Rename(kRootIno, name, kRootIno, name + "x", RenameMode::kReplace))
            .ok());
  }
  mounts.Advance(10'000);
  const std::vector<std::string>& resolved = mounts[1].kernel.resolved;
  EXPECT_EQ(std::set(resolved.begin(), resolved.end()).size(), kDirectories);
}

}  // namespace
}  // namespace kvfs::fs
