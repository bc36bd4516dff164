#include "tools/kvfsd/config_file.h"

#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

const std::vector<std::string> kKnown = {"data", "node-id", "members", "memory", "insecure"};

Result<Config> Parse(std::string_view text) { return ParseConfig(text, "node.toml", kKnown); }

TEST(ConfigFile, SaysWhatACommandLineWould) {
  const auto config = Parse(R"(
# a node
data = "/srv/kvfs"
node-id = 2
insecure = true
memory = "1G"

[[members]]
node = 1
address = "a:7101"
[[members]]
node = 2
address = "b:7101"
zone = "rack-2"
weight = 3
)");
  ASSERT_TRUE(config.ok()) << config.status().ToString();
  EXPECT_EQ(config->values.at("data").text, "/srv/kvfs");
  EXPECT_EQ(config->values.at("node-id").text, "2");
  EXPECT_EQ(config->values.at("insecure").text, "true");
  EXPECT_EQ(config->values.at("members").text, "1=a:7101,2=b:7101/weight=3/zone=rack-2");
  EXPECT_EQ(Parse("members = ['1=a:1', '2=b:2']")->values.at("members").text, "1=a:1,2=b:2");
  EXPECT_TRUE(Parse("")->values.empty());
}

TEST(ConfigFile, WhatIsWrongIsNamedByFileLineAndKey) {
  const struct {
    const char* text;
    const char* says;
  } cases[] = {
      {"data = '/a'\nmemry = '1G'\n",
       "node.toml:2: 'memry' is not a known setting; did you mean 'memory'?"},
      {"\n\ndata = \n", "node.toml:3: "},
      {"data = 1.5\n", "node.toml:1: 'data' must be a string"},
      {"data = '/a'\ndata = '/b'\n", "node.toml:2: "},
      {"[server]\nport = 1\n", "node.toml:1: 'server' is not a known setting; see `kvfsd --help`"},
      {"[[members]]\nnode = 1\nadress = 'a:1'\n",
       "node.toml:3: 'adress' is not a known setting; did you mean 'address'?"},
      {"[[members]]\nnode = 1\n",
       "node.toml:1: each entry of 'members' needs 'node' and 'address'"},
      {"members = [[1]]\n", "node.toml:1: 'members' must be an array of strings"},
  };
  for (const auto& [text, says] : cases) {
    const auto config = Parse(text);
    ASSERT_FALSE(config.ok()) << text;
    EXPECT_EQ(config.status().code(), Code::kInvalidArgument);
    EXPECT_EQ(config.status().message().rfind(says, 0), 0u) << config.status().message();
  }
}

TEST(ConfigFile, AValueThatIsWrongIsFoundToo) {
  const auto config = Parse("data = '/a'\nmemory = 'much'\n");
  ASSERT_TRUE(config.ok());
  const auto located = [&](const char* message) {
    return config->Locate(Status::InvalidArgument(message)).message();
  };
  EXPECT_EQ(located("--memory: 'much' is not a size"),
            "node.toml:2: 'memory': 'much' is not a size");
  EXPECT_EQ(located("memory must be more"), "node.toml:2: 'memory' must be more");
  EXPECT_EQ(located("--node-id: 'x' is no number"), "--node-id: 'x' is no number");
  EXPECT_EQ(located("nothing of the kind"), "nothing of the kind");
}

TEST(ConfigFile, DirectoryIsAnError) {
  EXPECT_NE(LoadConfig("/", kKnown).status().message().find("directory"), std::string::npos);
}

TEST(ConfigFile, AFileThatIsNotThere) {
  const auto config = LoadConfig("/nowhere/node.toml", kKnown);
  ASSERT_FALSE(config.ok());
  EXPECT_NE(config.status().message().find("/nowhere/node.toml"), std::string::npos);
}

}  // namespace
}  // namespace kvfs::tools
