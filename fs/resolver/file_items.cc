#include "fs/resolver/file_items.h"

#include <algorithm>
#include <set>
#include "fs/model/posix_acl.h"
#include "fs/model/xattr_names.h"
#include "fs/resolver/notes.h"

namespace kvfs::fs::resolver {
namespace {

void NoteXattrConflict(InodeRef ref, const client::Item& item, ChangeSet* changes) {
  if (std::ranges::all_of(item.siblings,
                          [&](const auto& sibling) { return sibling.value == item.value(); })) {
    return;
  }
  pb::ConflictNote note = NewNote(pb::ConflictNote::XATTR, ref);
  for (const client::Sibling& sibling : item.siblings) {
    AddVersion(StampOf(sibling), {}, ref.ino, {}, &note);
  }
  PutNote(std::move(note), changes);
}

// Gives a new link id to each name that has none, or that of an earlier name.
void AssignLinkIds(Ino ino, Places* places) {
  std::set<uint64_t> ids{0};
  std::vector<pb::Link*> unnumbered;
  for (Place& place : *places) {
    if (!ids.insert(place.link.link_id()).second) {
      unnumbered.push_back(&place.link);
    }
  }
  for (pb::Link* link : unnumbered) {
    uint64_t id = DerivedLinkId(ino, link->parent(), link->name());
    while (!ids.insert(id).second) {  // a link that got its id here keeps it when it is renamed
      ++id;
    }
    link->set_link_id(id);
  }
}

}  // namespace

Planned<FileItems> ReadFile(const Snapshot& snapshot, InodeRef ref) {
  KVFS_ASSIGN_OR_RETURN(const InodeItems inode, snapshot.ItemsOf(ref));
  FileItems items{.record = inode.record, .content = inode.content};
  KVFS_ASSIGN_OR_RETURN(items.links, snapshot.Scan({ref.home, keys::LinkPrefix(ref.ino)}));
  KVFS_ASSIGN_OR_RETURN(items.xattrs, snapshot.Scan({ref.home, keys::XattrPrefix(ref.ino)}));
  return items;
}

void PutLinks(InodeRef ref, const FileItems& items, Places* places, pb::Inode* record,
              ChangeSet* changes) {
  // If two names have one link id, the second gets a new id, which rewrites its entry. Provisional
  // names go last, because only their entries can be rewritten without outliving a rename.
  std::stable_partition(places->begin(), places->end(),
                        [](const Place& place) { return !place.is_provisional; });
  AssignLinkIds(ref.ino, places);
  std::set<Bytes> kept;
  record->set_nlink(static_cast<uint32_t>(places->size()));
  record->clear_sole_link();
  if (places->size() == 1) {
    *record->mutable_sole_link() = places->front().link;
  } else {
    for (const Place& place : *places) {
      Bytes ck = keys::Link(ref.ino, place.link.link_id());
      Bytes value = EncodeLink(place.link);
      kept.insert(ck);
      const auto old = std::ranges::find(*items.links, ck, &client::Item::ck);
      if (old == items.links->end() || old->siblings.size() > 1 || old->value() != value) {
        changes->Put(ref.home, std::move(ck), std::move(value));
      }
    }
  }
  for (const client::Item& item : *items.links) {
    if (!kept.contains(item.ck)) {
      changes->Erase(ref.home, item.ck);
    }
  }
}

Xattrs MergeXattrs(InodeRef ref, const FileItems& items, bool drop_capability, pb::Inode* record,
                   ChangeSet* changes) {
  Xattrs kept;
  uint32_t bits = 0;
  size_t name_bytes = 0;
  for (const client::Item& item : *items.xattrs) {
    const auto name = keys::ParseXattrName(item.ck);
    const auto bit = name ? ClassifyXattr(*name) : FsResult<XattrBit>(Errno(EINVAL));
    if (!bit.ok()) {
      continue;
    }
    if (drop_capability && *bit == kXattrCapability) {
      changes->Erase(ref.home, item.ck);
      continue;
    }
    Bytes value = item.value();
    // The ACL and the mode may come from different sides, and must agree.
    if (auto acl = *bit == kXattrAclAccess && HasSiblings(items.record) ? PosixAcl::Parse(value)
                                                                        : std::nullopt) {
      acl->Chmod(record->mode());
      value = acl->Encode();
    }
    if (HasSiblings(&item) || value != item.value()) {
      changes->Put(ref.home, item.ck, value);
    }
    NoteXattrConflict(ref, item, changes);
    bits |= *bit;
    name_bytes += name->size() + 1;
    kept.emplace_back(Bytes(*name), std::move(value));
  }
  record->set_xattr_bits(bits);
  record->set_xattr_name_bytes(static_cast<uint32_t>(name_bytes));
  return kept;
}

}  // namespace kvfs::fs::resolver
