#include "tools/mount/folder/stignore.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>

namespace kvfs::tools {
namespace {

using ::testing::ElementsAre;

Result<std::vector<std::string>> Translate(const std::string& list,
                                           std::map<std::string, std::string> files = {}) {
  files[".stignore"] = list;
  return TranslateStignore([&files](const std::string& path) -> Result<std::string> {
    if (!files.contains(path)) {
      return Status::NotFound(path);
    }
    return files[path];
  });
}

TEST(Stignore, FirstMatchBecomesTheLast) {
  EXPECT_THAT(*Translate("\xef\xbb\xbf// logs\r\n!keep.log\r\n\r\n  (?d)*.log \r\n"),
              ElementsAre("*.log", "!**/keep.log/**", "!keep.log"));
}

TEST(Stignore, PathMatchesAtAnyDepthUnlessItBeginsAtTheRoot) {
  EXPECT_THAT(*Translate("a/b\n/c/d\ne/\n**/f\n#g#\n**.tmp\nh**"),
              ElementsAre("h*", "*.tmp", "**/#g#", "**/f", "e/", "/c/d", "**/a/b"));
}

TEST(Stignore, ExceptionCoversItsParentsAndContents) {
  EXPECT_THAT(*Translate("!/a/b/c\n*"),
              ElementsAre("*", "!/a/", "!/a/b/", "!/a/b/c/**", "!/a/b/c"));
}

TEST(Stignore, CaseAndBracesAreSpelledOut) {
  EXPECT_THAT(*Translate("(?i)a.[b-c]1"), ElementsAre("[aA].[b-cB-C]1"));
  EXPECT_THAT(*Translate("*.{o,so}"), ElementsAre("*.so", "*.o"));
}

TEST(Stignore, IncludesAreReadOnceAndMustExist) {
  EXPECT_THAT(*Translate("#include d/more\nz", {{"d/more", "#include ../.stignore\ny"}}),
              ElementsAre("z", "y"));
  EXPECT_EQ(Translate("#include gone").status().code(), Code::kNotFound);
}

TEST(Stignore, PatternWithoutAnEquivalentIsRefused) {
  EXPECT_THAT(Translate("a**b").status().message(), ::testing::HasSubstr("'a**b'"));
  EXPECT_FALSE(Translate("{a,b,c}{a,b,c}{a,b,c}{a,b,c}{a,b,c}{a,b,c}").ok());
}

}  // namespace
}  // namespace kvfs::tools
