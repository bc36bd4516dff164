#include "tools/admin/conflicts/conflict_items.h"

#include <gtest/gtest.h>

#include <string>

namespace kvfs::tools {
namespace {

void AddContentConflict(const std::string& path, const std::string& copy,
                        const std::string& repository, admin::ConflictsResponse* all) {
  admin::Conflict* const conflict = all->add_conflicts();
  conflict->set_kind("content");
  conflict->set_repository(repository);
  for (const std::string& name : {path, copy}) {
    admin::ConflictVersion* const version = conflict->add_versions();
    version->set_path(name);
    version->set_is_there(true);
  }
}

TEST(ConflictItems, RepositoryDatabaseAndFileAreOneItemEach) {
  admin::ConflictsResponse all;
  AddContentConflict("/a b/.git/index", "/a b/.git/index.1", "/a b/.git", &all);
  AddContentConflict("/n.db", "/n.1.db", "", &all);
  AddContentConflict("/f", "/f.1", "", &all);
  AddContentConflict("/a b/.git/HEAD", "/a b/.git/HEAD.1", "/a b/.git", &all);
  AddContentConflict("/f", "/f.2", "", &all);
  const auto items = ConflictItemsOf(all, "/m");
  ASSERT_EQ(items.size(), 3U);
  EXPECT_EQ(ConflictItemText(items[0]), "'/m/a b'  (git repository, 2 conflicts)\n");
  EXPECT_EQ(ConflictItemText(items[1]), "/m/n.db  (database, 2 versions)\n");
  ASSERT_EQ(items[2].sides.size(), 3U);
  EXPECT_EQ(items[2].sides[0].path, "/m/f");
  EXPECT_EQ(items[2].sides[2].path, "/m/f.2");
}

}  // namespace
}  // namespace kvfs::tools
