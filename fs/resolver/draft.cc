#include "fs/resolver/draft.h"

#include <algorithm>
#include "fs/model/conflict_items.h"
#include "fs/model/names.h"
#include "fs/resolver/goals.h"

namespace kvfs::fs::resolver {

Planned<Draft::Inode*> Draft::Get(InodeRef ref) {
  if (const auto known = inodes_.find(ref.ino); known != inodes_.end()) {
    return &known->second;
  }
  KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot_.ItemsOf(ref));
  KVFS_ASSIGN_OR_RETURN(auto loaded, snapshot_.Inode(ref));
  if (!loaded.has_value()) {
    return static_cast<Inode*>(nullptr);
  }
  const bool has_bytes = HasInlineBytes(loaded->record);
  if (loaded->in_conflict || (has_bytes && items.content == nullptr)) {
    return After(ResolveInode(ref));
  }
  const std::optional<Bytes> bytes =
      has_bytes ? InlineBytesOf(loaded->record, *items.content) : Bytes();
  if (!bytes.has_value()) {
    return Fail(EIO);
  }
  return &(inodes_[ref.ino] = {{std::move(loaded->record), *bytes}, loaded->version});
}

Draft::Inode* Draft::Adopt(FileBytes file, client::VersionId version) {
  Inode& inode = inodes_[file.record.ino()];
  inode = {std::move(file), version, /*is_changed=*/true};
  return &inode;
}

Planned<Draft::Entry*> Draft::EntryAt(const pb::Link& name) {
  const std::pair key(name.parent(), snapshot_.EntryKey(name.name()));
  KVFS_ASSIGN_OR_RETURN(const ItemPointer item, snapshot_.Get(key.first, key.second));
  const auto [at, is_new] = entries_.try_emplace(key, Entry{item});
  if (is_new && item != nullptr) {
    KVFS_ASSIGN_OR_RETURN(auto versions, Decoded(DentryVersions(*item)));
    std::ranges::sort(versions, {}, &DentryVersion::stamp);
    for (const DentryVersion& version : versions) {
      at->second.inodes[version.dentry.ino()] = version.dentry;
    }
  }
  return &at->second;
}

Planned<std::vector<InodeRef>> Draft::InodesAt(const pb::Link& name) {
  KVFS_ASSIGN_OR_RETURN(const Entry* entry, EntryAt(name));
  std::vector<InodeRef> refs;
  for (const auto& [ino, dentry] : entry->inodes) {
    refs.push_back(RefOf(dentry));
  }
  return refs;
}

Planned<std::optional<pb::Link>> Draft::LinkOf(const Inode& inode, const pb::Link& name) const {
  const pb::Inode& record = inode.record;
  if (record.has_sole_link()) {
    // A directory has only this name, although its record may not know of the move to here yet.
    const bool is_same = IsSameName(record.sole_link(), name) || IsDirectory(inode.ref());
    return is_same ? std::optional(record.sole_link()) : std::nullopt;
  }
  KVFS_ASSIGN_OR_RETURN(const Items* links,
                        snapshot_.Scan({record.home(), keys::LinkPrefix(record.ino())}));
  for (const client::Item& item : *links) {
    if (const auto link = DecodeLink(item.value()); link.ok() && IsSameName(*link, name)) {
      return std::optional(*link);
    }
  }
  return std::optional<pb::Link>();
}

Blocker Draft::AddName(const Inode& inode, const pb::Link& name) {
  KVFS_ASSIGN_OR_RETURN(Entry* const entry, EntryAt(name));
  pb::Dentry& dentry = entry->inodes[inode.record.ino()];
  entry->is_changed |= dentry.ino() == 0 || dentry.link_id() != name.link_id();
  dentry.set_ino(inode.record.ino());
  dentry.set_home(inode.record.home());
  dentry.set_type(DirentType(inode.record.mode()));
  dentry.set_link_id(name.link_id());
  return {};
}

Blocker Draft::RemoveName(Ino ino, const pb::Link& name) {
  KVFS_ASSIGN_OR_RETURN(Entry* const entry, EntryAt(name));
  entry->is_changed |= entry->inodes.erase(ino) > 0;
  return {};
}

Blocker Draft::Move(Inode* inode, const pb::Link& from, pb::Link to) {
  const InodeRef ref = inode->ref();
  KVFS_RETURN_IF_ERROR(RemoveName(ref.ino, from));
  KVFS_ASSIGN_OR_RETURN(const std::optional<pb::Link> link, LinkOf(*inode, from));
  to.set_link_id(link.value_or(from).link_id());
  // The ctime and the time of the name stay, so that a concurrent unlink or rename wins.
  to.set_named_at(link.value_or(from).named_at());
  to.set_yields(!IsDirectory(ref));
  if (!link.has_value()) {  // the record has yet to learn of this name
    RecheckLater(snapshot_, ref, {{to}}, changes_);
  } else if (inode->record.has_sole_link()) {
    *inode->record.mutable_sole_link() = to;
  } else {
    changes_->Put(ref.home, keys::Link(ref.ino, to.link_id()), EncodeLink(to));
  }
  inode->is_changed |= link.has_value();  // its version also guards the link items
  return AddName(*inode, to);
}

Blocker Draft::KeepName(Inode* inode, const pb::Link& name) {
  KVFS_ASSIGN_OR_RETURN(const Entry* entry, EntryAt(name));
  return HasSiblings(entry->item) && !IsDirectory(inode->ref()) ? Move(inode, name, name)
                                                                : AddName(*inode, name);
}

Blocker Draft::Unlink(Inode* file, const pb::Link& name) {
  KVFS_RETURN_IF_ERROR(RemoveName(file->record.ino(), name));
  pb::Inode& record = file->record;
  if (record.nlink() == 0) {
    return {};
  }
  if (!record.has_sole_link()) {
    KVFS_ASSIGN_OR_RETURN(const std::optional<pb::Link> link, LinkOf(*file, name));
    if (!link.has_value()) {  // the record has yet to learn of this name
      RecheckLater(snapshot_, file->ref(), {{name}}, changes_);
      return {};
    }
    changes_->Erase(record.home(), keys::Link(record.ino(), link->link_id()));
  }
  record.clear_sole_link();
  record.set_nlink(record.nlink() - 1);
  if (record.nlink() == 0) {
    record.set_orphan_due_millis(snapshot_.now_millis() + kGraceMillis);
  }
  file->is_changed = true;
  return {};
}

void Draft::Finish() {
  for (const auto& [ino, inode] : inodes_) {
    const InodeRef ref = inode.ref();
    if (!inode.is_changed) {
      changes_->AssertVersion(ref.home, keys::Record(ref), inode.version);
      continue;
    }
    changes_->Update({ref, inode.record, inode.version});
    if (inode.has_new_content) {
      changes_->Put(ref.home, keys::Inline(ino), ContentMark(inode.record) + inode.inline_bytes);
    }
    if (inode.record.nlink() == 0) {
      changes_->PutWork(ref.home, OrphanWork(inode.record));
    }
  }
  for (const auto& [key, entry] : entries_) {
    const auto& [directory, ck] = key;
    changes_->AssertVersion(directory, ck, VersionOf(entry.item));
    if (!entry.is_changed && !(HasSiblings(entry.item) && entry.inodes.size() == 1)) {
      continue;
    }
    assert(entry.inodes.size() <= 1);
    snapshot_.Touch(directory, changes_);
    if (entry.inodes.empty()) {
      changes_->Erase(directory, ck);
    } else {
      changes_->Put(directory, ck, EncodeDentry(entry.inodes.begin()->second));
    }
  }
}

}  // namespace kvfs::fs::resolver
