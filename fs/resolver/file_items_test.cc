#include "fs/resolver/file_items.h"

#include <gtest/gtest.h>

namespace kvfs::fs::resolver {
namespace {

TEST(PutLinks, NewIdDiffersFromThatOfALinkThatOnceHadTheName) {
  constexpr InodeRef kFile{.ino = 7, .home = kRootIno};
  const uint64_t derived = DerivedLinkId(kFile.ino, kRootIno, "name");
  Places places{{LinkAt(kRootIno, "renamed", derived)}, {LinkAt(kRootIno, "name")}};
  const Items no_links;
  pb::Inode record;
  ChangeSet changes;
  PutLinks(kFile, {.links = &no_links}, &places, &record, &changes);
  EXPECT_EQ(places[0].link.link_id(), derived);
  EXPECT_NE(places[1].link.link_id(), derived);
  EXPECT_NE(places[1].link.link_id(), 0U);
}

}  // namespace
}  // namespace kvfs::fs::resolver
