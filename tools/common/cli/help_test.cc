#include "tools/common/cli/help.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tools/common/cli/nearest.h"

namespace kvfs::tools {
namespace {

using testing::HasSubstr;
using testing::Not;

TEST(Help, FitsAndNamesValues) {
  CLI::App app("prog: looks after things", "prog");
  app.formatter(std::make_shared<HelpFormatter>());
  std::string text;
  std::string hidden;
  unsigned number = 0;
  app.add_option("--peer,-p", text, "A node")->type_name("HOST:PORT");
  app.add_option("--count", number, std::string(15, 'x') + " " + std::string(100, 'y'));
  app.add_option("--secret", hidden, "Not for everybody")->group("");
  CLI::App* get = app.add_subcommand("get", "Print an item")->group("Items");
  get->add_option("KEY", text, "Which one")->required();
  app.footer("Example:\n  prog get a");
  EXPECT_EQ(app.help(),
            "prog: looks after things\n"
            "Usage: prog [OPTIONS] COMMAND ...\n"
            "\nItems:\n"
            "  get                   Print an item\n"
            "\nOptions:\n"
            "  -h, --help            Print this help message and exit\n"
            "  -p, --peer HOST:PORT  A node\n"
            "  --count N             " +
                std::string(15, 'x') + "\n" + std::string(24, ' ') + std::string(100, 'y') +
                "\n"
                "\nExample:\n  prog get a\n");
  EXPECT_THAT(get->help("prog"), HasSubstr("Usage: prog get [OPTIONS] KEY\n"));
  EXPECT_THAT(app.help(), Not(HasSubstr("secret")));
}

TEST(Help, WhatWasMeant) {
  EXPECT_EQ(NearestIfNear("stauts", {"ring", "status"}), "status");
  EXPECT_EQ(NearestIfNear("frobnicate", {"ring", "status"}), "");
  EXPECT_EQ(NearestIfNear("x", {}), "");
  EXPECT_EQ(NearestIfNear("stat", {"ring", "status"}), "status");
  EXPECT_EQ(NearestIfNear("--jsno", {"--json"}), "--json");
}

TEST(Help, SuggestsNeitherDistantWordsNorTheTypedOne) {
  EXPECT_EQ(NearestIfNear("--key", {"--key", "--keys"}), "");
  EXPECT_EQ(NearestIfNear("--all", {"--help"}), "");
  EXPECT_EQ(NearestIfNear("restart", {"restore"}), "");
  EXPECT_EQ(NearestIfNear("mv", {"kv"}), "");
}

}  // namespace
}  // namespace kvfs::tools
