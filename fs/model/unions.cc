#include "fs/model/unions.h"

#include "fs/model/item_pages.h"
#include "fs/model/keys.h"

namespace kvfs::fs {
namespace {

// Returns `directory`, followed by the inodes that its items with that tag name.
Task<FsResult<std::vector<Ino>>> WithLinked(client::Client* client, Ino directory, keys::Tag tag) {
  constexpr uint32_t kLinksPerPage = 64;
  std::vector<Ino> found(1, directory);
  const Bytes prefix(1, static_cast<char>(tag));
  ItemPages pages(client, keys::DirectoryPk(directory), prefix, keys::PrefixEnd(prefix),
                  kLinksPerPage);
  while (client->derives_tree() && pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<client::Item> items, co_await pages.Next());
    for (const client::Item& item : items) {
      found.push_back(keys::ParseOwner(item.ck).value_or(directory));
    }
  }
  co_return found;
}

}  // namespace

Task<FsResult<Ino>> UnionOf(client::Client* client, Ino directory) {
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<Ino> found,
                           co_await WithLinked(client, directory, keys::Tag::kHeir));
  co_return found.back();
}

Task<FsResult<std::vector<Ino>>> MembersOf(client::Client* client, Ino directory) {
  return WithLinked(client, directory, keys::Tag::kMember);
}

}  // namespace kvfs::fs
