#include "tools/vault/open_storage.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/fanotify.h>

#include <cstdlib>
#include <filesystem>

#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/env/posix/unique_fd.h"

namespace kvfs::tools {
namespace {

TEST(VaultStorage, FailsACallThatHangs) {
  using env::posix::BlockingWait;
  // An open waits for this listener's permission, which never comes.
  env::posix::UniqueFd listener(fanotify_init(FAN_CLASS_CONTENT | FAN_CLOEXEC, O_RDONLY));
  std::string top = ::testing::TempDir() + "kvfs-vault-XXXXXX";
  ASSERT_NE(mkdtemp(top.data()), nullptr);
  if (!listener.valid() || fanotify_mark(listener.get(), FAN_MARK_ADD, FAN_OPEN_PERM | FAN_ONDIR,
                                         AT_FDCWD, top.c_str()) != 0) {
    std::filesystem::remove(top);
    GTEST_SKIP() << "fanotify needs root";
  }
  env::posix::PosixEnv posix(2);
  const auto storage =
      OpenVaultStorage(top, {.stall = std::chrono::milliseconds(50)}, posix.env().scheduler);
  ASSERT_TRUE(storage.ok());
  EXPECT_EQ(BlockingWait((*storage)->List("")).status().code(), Code::kOutcomeUnknown);
  EXPECT_EQ(BlockingWait((*storage)->Delete("f")).code(), Code::kOutcomeUnknown);
  listener = env::posix::UniqueFd();
  std::filesystem::remove(top);
}

}  // namespace
}  // namespace kvfs::tools
