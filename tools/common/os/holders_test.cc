#include "tools/common/os/holders.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "kvcore/env/posix/unique_fd.h"

namespace kvfs::tools {
namespace {

class Holders : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_NE(mkdtemp(root_.data()), nullptr);
    std::filesystem::create_directories(folder() + "/sub");
    std::ofstream(folder() + "/sub/held") << "text";
  }
  void TearDown() override { std::filesystem::remove_all(root_); }
  std::string folder() const { return root_ + "/folder"; }

  void ExpectHeld(const std::string& what) const {
    const std::vector<Holder> holders = FindHolders(folder());
    ASSERT_EQ(holders.size(), 1U);
    EXPECT_EQ(holders[0].pid, getpid());
    EXPECT_EQ(holders[0].what, what);
    EXPECT_FALSE(holders[0].command.empty());
  }

 private:
  std::string root_ = std::filesystem::canonical("/tmp") / "kvfs_holders_XXXXXX";
};

TEST_F(Holders, OpenFileIsFoundUnderAnyName) {
  EXPECT_TRUE(FindHolders(folder()).empty());
  std::filesystem::create_hard_link(folder() + "/sub/held", folder() + "-link");
  const std::ifstream file(folder() + "-link");
  ExpectHeld("file sub/held");
}

TEST_F(Holders, MappingIsFoundAfterItsFileWasClosed) {
  env::posix::UniqueFd file(open((folder() + "/sub/held").c_str(), O_RDONLY | O_CLOEXEC));
  void* const mapping = mmap(nullptr, 1, PROT_READ, MAP_SHARED, file.get(), 0);
  ASSERT_NE(mapping, MAP_FAILED);
  close(file.Release());
  ExpectHeld("mapped file sub/held");
  munmap(mapping, 1);
}

}  // namespace
}  // namespace kvfs::tools
