#include "tools/common/os/secrets.h"

#include <gtest/gtest.h>
#include <sys/prctl.h>
#include <sys/stat.h>

#include "tests/support/temp_directory.h"

namespace kvfs::tools {
namespace {

class SecretsTest : public ::testing::Test {
 protected:
  std::string Path(const std::string& name) const { return directory_.path() + "/" + name; }
  // The message of the error, which never holds the key.
  static std::string Refusal(const KeySource& source) {
    const auto key = LoadEncryptionKey(source);
    EXPECT_EQ(key.status().code(), Code::kInvalidArgument);
    EXPECT_EQ(key.status().message().find("aaaa"), std::string::npos);
    return key.status().message();
  }

  test::TempDirectory directory_;
};

TEST_F(SecretsTest, AFileAndACommandGiveTheSameKey) {
  const std::string digits(64, 'a');
  ASSERT_TRUE(WriteSecretFile(Path("key"), digits + "\n").ok());
  EXPECT_FALSE(WriteSecretFile(Path("key"), digits).ok());  // never over another
  const auto from_file = LoadEncryptionKey({.file = Path("key"), .command = {}});
  const auto from_command = LoadEncryptionKey({.file = {}, .command = "cat " + Path("key")});
  ASSERT_TRUE(from_file.ok()) << from_file.status().ToString();
  ASSERT_TRUE(from_command.ok()) << from_command.status().ToString();
  EXPECT_EQ(**from_file, **from_command);
  EXPECT_EQ(prctl(PR_GET_DUMPABLE), 0);
  EXPECT_EQ(*LoadEncryptionKey({}), nullptr);
}

TEST_F(SecretsTest, WhatGivesNoKeyIsNamed) {
  const std::string digits(63, 'a');
  ASSERT_TRUE(WriteSecretFile(Path("short"), digits).ok());
  EXPECT_NE(Refusal({.file = Path("short"), .command = {}}).find("64 hexadecimal"),
            std::string::npos);
  EXPECT_NE(Refusal({.file = {}, .command = "exit 3"}).find("'exit 3'"), std::string::npos);
  EXPECT_NE(Refusal({.file = {}, .command = "cat /dev/zero"}).find("too long to be a key"),
            std::string::npos);
  EXPECT_NE(Refusal({.file = Path("short"), .command = "true"}).find("use only one"),
            std::string::npos);
  ASSERT_EQ(chmod(Path("short").c_str(), 0604), 0);
  EXPECT_NE(Refusal({.file = Path("short"), .command = {}}).find("accessible to other users"),
            std::string::npos);
}

}  // namespace
}  // namespace kvfs::tools
