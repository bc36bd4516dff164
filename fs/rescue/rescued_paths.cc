#include "fs/rescue/rescued_paths.h"

#include <climits>

#include "fs/model/keys.h"
#include "fs/model/records.pb.h"
#include "fs/rescue/lost_commits.h"
#include "fs/tree/facts.pb.h"
#include "kvcore/model/keys.h"
#include "kvcore/versioning/version.h"

namespace kvfs::fs {

void RescuedPaths::AddPlace(InodeRef inode, Ino parent, const Bytes& name) {
  if (inode.ino == inode.home || wanted_.contains(inode.ino)) {
    links_[inode.ino] = {.parent = parent, .name = name};
  }
}

void RescuedPaths::AddRecord(const journal::pb::Record& record) {
  pb::FactChanges facts;
  if (!facts.ParseFromString(record.facts())) {
    return;
  }
  for (const pb::FactChanges::OfInode& inode : facts.inodes()) {
    for (const pb::FactChange& change : inode.changes()) {
      const pb::Fact& fact = change.fact();
      if (fact.has_place() && !change.only_removes()) {
        AddPlace({.ino = inode.ino(), .home = inode.home()}, fact.place().parent(),
                 fact.place().name());
        if (links_.contains(inode.ino())) {
          orders_[inode.ino()] = record.order();
        }
      }
    }
  }
}

void RescuedPaths::AddItem(ByteView key, ByteView value) {
  const auto [pk, ck] = replication::SplitItemKey(key);
  const std::optional<InodeRef> inode = InodeOfItem(pk, ck);
  if (!inode.has_value() || ck != keys::Record(*inode)) {
    return;
  }
  const Result<versioning::VersionedValue> item = versioning::Decode(value);
  if (item.ok() && !item->siblings.empty()) {
    AddInode(*inode, item->siblings.front().value);
  }
}

void RescuedPaths::AddCommit(const journal::pb::Record& commit) {
  for (const journal::pb::KeyChange& key : commit.keys()) {
    for (const journal::pb::ItemChange& item : key.items()) {
      const std::optional<InodeRef> inode = InodeOfItem(key.pk(), item.ck());
      if (inode.has_value() && item.ck() == keys::Record(*inode) && !item.erase() &&
          orders_[inode->ino] < commit.order()) {
        AddInode(*inode, item.value());
      }
    }
  }
}

void RescuedPaths::AddInode(InodeRef inode, const Bytes& value) {
  pb::Inode record;
  if (!record.ParseFromString(value)) {
    return;
  }
  if (record.nlink() == 0 && inode.ino != inode.home) {
    links_.erase(inode.ino);
  } else if (record.has_sole_link()) {
    AddPlace(inode, record.sole_link().parent(), record.sole_link().name());
  }
}

std::optional<std::string> RescuedPaths::PathOf(Ino file) const {
  auto link = links_.find(file);
  if (link == links_.end()) {
    return std::nullopt;
  }
  std::string path = link->second.name;
  while (link->second.parent != kRootIno) {
    link = links_.find(link->second.parent);
    if (link == links_.end() || path.size() > PATH_MAX) {  // places of different times may loop
      return "?/" + path;
    }
    path.insert(0, link->second.name + "/");
  }
  return path;
}

}  // namespace kvfs::fs
