#include <gtest/gtest.h>

#include "fs/model/open_permission.h"
#include "fs/model/posix.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs {
namespace {

class OpenPermission : public ::testing::Test {
 protected:
  bool May(uint32_t mode, int flags) const {
    Attr file;
    file.mode = mode;
    file.uid = 1;
    file.gid = 10;
    return MayOpen(file, acl_, who_, are_rights_known_ ? std::optional(rights_) : std::nullopt,
                   flags);
  }
  void SetAcl(const std::vector<PosixAcl::Entry>& entries) {
    Bytes value;
    PutFixed32(&value, 2);
    for (const PosixAcl::Entry& entry : entries) {
      PutFixed32(&value, static_cast<uint32_t>(entry.tag) | uint32_t{entry.perm} << 16);
      PutFixed32(&value, entry.id);
    }
    acl_ = PosixAcl::Parse(value).value();
  }

  PosixAcl acl_;
  CallerRights rights_;
  Credentials who_{.uid = 2, .gid = 20};
  bool are_rights_known_ = true;
};

TEST_F(OpenPermission, SupplementaryGroupGrantsAndDenies) {
  EXPECT_FALSE(May(0640, O_RDONLY));
  EXPECT_TRUE(May(0604, O_RDONLY));
  rights_.groups = {5, 10};
  EXPECT_TRUE(May(04640, O_RDONLY));
  EXPECT_FALSE(May(0640, O_RDONLY | O_TRUNC));
  EXPECT_FALSE(May(0604, O_RDONLY));
}

TEST_F(OpenPermission, UnknownGroupsGrantNothing) {
  are_rights_known_ = false;
  EXPECT_FALSE(May(0640, O_RDONLY));
  EXPECT_FALSE(May(0604, O_RDONLY));
  EXPECT_TRUE(May(0644, O_RDONLY));
}

TEST_F(OpenPermission, CapabilitiesCountAndTheUserIdOfRootDoesNot) {
  who_.uid = 0;
  EXPECT_FALSE(May(0600, O_RDONLY));
  rights_.reads_all = true;
  EXPECT_TRUE(May(0600, O_RDONLY));
  EXPECT_FALSE(May(0600, O_RDWR));
  rights_.overrides_modes = true;
  EXPECT_TRUE(May(0600, O_RDWR));
  EXPECT_FALSE(May(0600, kOpenToExecute));
}

TEST_F(OpenPermission, CapabilitiesInAUserNamespaceCoverOnlyItsFiles) {
  rights_.overrides_modes = true;
  rights_.is_mapped = [](uint32_t uid, uint32_t gid) { return uid == 1 && gid == 10; };
  EXPECT_TRUE(May(0600, O_RDWR));
  rights_.is_mapped = [](uint32_t uid, uint32_t /*gid*/) { return uid == 2; };
  EXPECT_FALSE(May(0600, O_RDONLY));
}

TEST_F(OpenPermission, ExecutingNeedsNoReadAccess) {
  EXPECT_TRUE(May(0711, kOpenToExecute));
  EXPECT_FALSE(May(0744, kOpenToExecute));
}

TEST_F(OpenPermission, AclEntriesApplyInOrderAndUnderTheMask) {
  using enum PosixAcl::Tag;
  SetAcl({{kUserObj, 6}, {kUser, 4, 3}, {kGroupObj, 0}, {kGroup, 6, 30}, {kMask, 6}, {kOther, 0}});
  rights_.groups = {10};
  EXPECT_FALSE(May(0664, O_RDONLY));
  rights_.groups = {10, 30};
  EXPECT_TRUE(May(0660, O_RDWR));
  EXPECT_FALSE(May(0640, O_RDWR));
  who_.uid = 3;
  EXPECT_TRUE(May(0660, O_RDONLY));
  EXPECT_FALSE(May(0660, O_RDWR));
}

}  // namespace
}  // namespace kvfs::fs
