#include "fs/names/paths.h"

#include <algorithm>

#include "fs/model/inode_store.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/unions.h"

namespace kvfs::fs {

Task<FsResult<InodeRef>> FindPath(Namespace* names, Bytes path) {
  InodeRef at = names->Root();
  size_t begin = 0;
  while (begin < path.size()) {
    const size_t end = std::min(path.find('/', begin), path.size());
    if (end > begin) {
      if (at.ino != at.home) {
        co_return Errno(ENOTDIR);
      }
      auto next = co_await names->Lookup(at, path.substr(begin, end - begin));
      if (!next.ok()) {
        co_return next.error();
      }
      at = next->ref;
    }
    begin = end + 1;
  }
  co_return at;
}

Task<FsResult<std::string>> PathOfDirectory(client::Client* client, Ino directory) {
  constexpr int kDeepest = 1000;
  std::string path;
  KVFS_CO_ASSIGN_OR_RETURN(directory, co_await UnionOf(client, directory));
  for (int depth = 0; directory != RootOf(client).ino; ++depth) {
    auto self = co_await LoadInode(client, {.ino = directory, .home = directory});
    if (!self.ok() || depth > kDeepest) {
      if (!self.ok() && self.error() != Errno(ENOENT)) {
        co_return self.error();
      }
      co_return "?" + path;
    }
    path = "/" + self->record.sole_link().name() + path;
    directory = self->record.sole_link().parent();
  }
  co_return path;
}

Task<FsResult<std::string>> PathOfFile(client::Client* client, const LoadedInode* file) {
  pb::Link link = file->record.sole_link();
  if (!file->record.has_sole_link()) {
    const Bytes prefix = keys::LinkPrefix(file->ref.ino);
    ItemPages pages(client, keys::DirectoryPk(file->ref.home), prefix, keys::PrefixEnd(prefix), 1);
    KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await pages.Next());
    if (!items.empty() && !link.ParseFromString(items.front().value())) {
      co_return Errno(EIO);
    }
  }
  if (file->record.nlink() == 0 || link.parent() == 0) {
    co_return std::string();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::string directory,
                           co_await PathOfDirectory(client, link.parent()));
  co_return directory.starts_with('?') ? std::string() : directory + "/" + link.name();
}

}  // namespace kvfs::fs
