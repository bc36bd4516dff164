#include "fs/subtrees/tree_sum.h"

#include <algorithm>

#include "fs/model/inode_store.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"

namespace kvfs::fs {
namespace {

constexpr uint32_t kEntriesPerRead = 256;

class Sum {
 public:
  void Add(ByteView bytes) { value_ = SipHash24({.k0 = value_, .k1 = bytes.size()}, bytes); }
  void Add(pb::Inode record) {
    record.clear_atime();
    Add(record.SerializeAsString());
  }
  uint64_t value() const { return value_; }

 private:
  uint64_t value_ = 1;
};

}  // namespace

Task<FsResult<uint64_t>> SumTree(client::Client* client, InodeRef top, std::vector<Ino> left_out) {
  Sum sum;
  auto record = co_await LoadInode(client, top);
  if (!record.ok()) {
    co_return record.error();
  }
  sum.Add(record->record);
  std::vector<Ino> directories;
  if (top.ino == top.home) {
    directories.push_back(top.ino);
  }
  while (!directories.empty()) {
    ItemPages pages(client, keys::DirectoryPk(directories.back()), keys::DentryPrefix(),
                    keys::DentryEnd(), kEntriesPerRead);
    directories.pop_back();
    while (pages.HasMore()) {
      const auto entries = co_await pages.Next();
      if (!entries.ok()) {
        co_return entries.error();
      }
      std::vector<InodeRef> refs;
      for (const client::Item& item : *entries) {
        auto dentry = DecodeDentry(item.value());
        if (!dentry.ok()) {
          co_return ToErrno(dentry.error());
        }
        if (std::find(left_out.begin(), left_out.end(), dentry->ino()) != left_out.end()) {
          continue;
        }
        sum.Add(item.ck);
        refs.push_back({.ino = dentry->ino(), .home = dentry->home()});
        if (dentry->ino() == dentry->home()) {
          directories.push_back(dentry->ino());
        }
      }
      auto inodes = co_await LoadInodes(client, refs);
      if (!inodes.ok()) {
        co_return inodes.error();
      }
      for (const auto& inode : *inodes) {
        sum.Add(inode ? inode->record : pb::Inode());
      }
    }
  }
  co_return sum.value();
}

}  // namespace kvfs::fs
