#include "fs/names/realms.h"

#include <gtest/gtest.h>

#include "fs/model/keys.h"
#include "tests/support/test_tree.h"

namespace kvfs::fs {
namespace {

class RealmsTest : public ::testing::Test {
 protected:
  RealmsTest() {
    for (const char* path : {"/p", "/p/a", "/q"}) {
      EXPECT_TRUE(tree.Dir(path).ok());
    }
    for (const char* path : {"/p/f", "/p/a/g", "/q/h"}) {
      EXPECT_TRUE(tree.File(path).ok());
    }
  }
  InodeRef Ref(const std::string& path) { return tree.Find(path)->ref; }
  std::vector<std::string> Make(const std::string& path) {
    const auto made = tree.Await(MakeRealm(tree.store().client(), Ref(path).ino));
    EXPECT_TRUE(made.ok());
    return made->reasons;
  }
  // What the record says, and for a directory its partition key.
  std::pair<Ino, Ino> RealmOf(const std::string& path) {
    const auto inode = tree.Await(LoadInode(tree.store().client(), Ref(path)));
    const auto mark =
        tree.Await(tree.store().client()->Get({keys::DirectoryPk(Ref(path).home), keys::Realm()}));
    Ino marked = 0;
    for (const char digit : mark->has_value() ? (*mark)->value() : "") {
      marked = marked << 8 | static_cast<uint8_t>(digit);
    }
    return {inode->record.realm(), marked};
  }

  testing::TestTree tree;
};

TEST_F(RealmsTest, EverythingInItSaysSoAndWhatIsMadeThere) {
  ASSERT_EQ(Make("/p"), std::vector<std::string>());
  ASSERT_TRUE(tree.Dir("/p/a/new").ok());
  ASSERT_TRUE(tree.File("/p/a/new/file").ok());
  const Ino top = Ref("/p").ino;
  for (const char* path : {"/p", "/p/a", "/p/f", "/p/a/g", "/p/a/new", "/p/a/new/file"}) {
    EXPECT_EQ(RealmOf(path), std::pair(top, top)) << path;
  }
  for (const char* path : {"/q", "/q/h"}) {
    EXPECT_EQ(RealmOf(path), std::pair(Ino{0}, Ino{0})) << path;
  }
  EXPECT_EQ(Make("/p"), std::vector<std::string>()) << "it may be done again";
}

TEST_F(RealmsTest, NothingCrossesTheBorder) {
  ASSERT_EQ(Make("/p"), std::vector<std::string>());
  for (const auto& [from, to] :
       {std::pair{"/p/f", "/q/f"}, {"/q/h", "/p/a/h"}, {"/p/a", "/q/a"}, {"/q", "/p/q"}}) {
    const auto renamed = tree.Rename(from, to);
    EXPECT_FALSE(renamed.ok()) << from;
    EXPECT_EQ(renamed.error(), Errno(EXDEV)) << from;
  }
  EXPECT_EQ(tree.Link("/p/f", "/q/f").error(), Errno(EXDEV));
  EXPECT_EQ(tree.Link("/q/h", "/p/h").error(), Errno(EXDEV));
  EXPECT_EQ(tree.Rename("/p/f", "/q/h", RenameMode::kExchange).error(), Errno(EXDEV));
  EXPECT_TRUE(tree.Rename("/p/f", "/p/a/f").ok());
  EXPECT_TRUE(tree.Link("/p/a/f", "/p/f").ok());
  EXPECT_TRUE(tree.Rename("/p", "/q/p").ok()) << "as a whole it may lie anywhere outside";
  EXPECT_TRUE(tree.Rename("/q/p/a/g", "/q/p/g").ok());
}

TEST_F(RealmsTest, RecordsOfTwoRealmsAreRefused) {
  ASSERT_TRUE(tree.Rename("/q/h", "/p/a/moved in").ok());
  ASSERT_TRUE(tree.Rename("/p/f", "/q/moved out").ok());
  ASSERT_TRUE(tree.Link("/p/a/g", "/q/also outside").ok());
  const std::vector<std::string> reasons = Make("/p");
  ASSERT_EQ(reasons.size(), 3u);
  std::string all;
  for (const std::string& reason : reasons) {
    all += reason + "\n";
  }
  for (const char* path : {"/p/a/moved in", "/q/moved out", "/q/also outside"}) {
    EXPECT_NE(all.find(path), std::string::npos) << all;
  }
  EXPECT_EQ(RealmOf("/p"), std::pair(Ino{0}, Ino{0})) << "nothing was changed";
}

TEST_F(RealmsTest, NoneLiesInAnother) {
  ASSERT_EQ(Make("/p/a"), std::vector<std::string>());
  ASSERT_EQ(Make("/p").size(), 1u);
  EXPECT_NE(Make("/p")[0].find("/p/a"), std::string::npos);
  ASSERT_TRUE(tree.Dir("/p/a/below").ok());
  ASSERT_EQ(Make("/p/a/below").size(), 1u);
}

}  // namespace
}  // namespace kvfs::fs
