#include "fs/tree/commit_items.h"

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"

namespace kvfs::fs::derive {
namespace {

using keys::Tag;

InodeWrites* WritesOf(InodeRef ref, CommitItems* items) {
  InodeWrites* const writes = &items->inodes[ref.ino];
  writes->ref = ref;
  return writes;
}

Status AddEntry(Ino directory, const client::Write& write, CommitItems* items) {
  const auto parts = keys::ParseDentry(write.ck);
  if (!parts.has_value()) {
    return Status::Corruption("malformed key of an entry");
  }
  EntryWrite& added = items->entries.emplace_back(
      EntryWrite{.directory = directory, .ck = write.ck, .name = Bytes(parts->name), .entry = {}});
  if (write.kind == client::Write::Kind::kPut) {
    KVFS_ASSIGN_OR_RETURN(added.entry, DecodeDentry(write.value));
  }
  return Status::Ok();
}

Status AddWrite(Ino home, const client::Write& write, CommitItems* items) {
  const auto tag = static_cast<Tag>(write.ck.front());
  const bool is_put = write.kind == client::Write::Kind::kPut;
  if (tag == Tag::kDentry) {
    return AddEntry(home, write, items);
  }
  if (tag == Tag::kAlive || tag == Tag::kLink ||
      (!is_put && (tag == Tag::kSelf || tag == Tag::kTimes))) {
    return Status::Ok();  // the entries say the same
  }
  const std::optional<Ino> ino = tag < Tag::kInode ? home : keys::ParseOwner(write.ck);
  const auto xattr = tag == Tag::kXattr ? keys::ParseXattrName(write.ck) : ByteView();
  if (ino.value_or(0) == 0 || !xattr.has_value()) {
    return Status::Corruption("malformed key of an inode's item");
  }
  InodeWrites* const writes = WritesOf({.ino = *ino, .home = home}, items);
  if (tag == Tag::kXattr) {
    writes->xattrs[Bytes(*xattr)] = is_put ? std::optional(write.value) : std::nullopt;
  } else if (tag == Tag::kInline || tag == Tag::kQuota) {
    (tag == Tag::kInline ? writes->content : writes->quota) = is_put ? write.value : Bytes();
  } else if (tag == Tag::kTimes) {
    KVFS_ASSIGN_OR_RETURN(writes->times, DecodeTimes(write.value));
  } else if (is_put) {
    KVFS_ASSIGN_OR_RETURN(writes->record, DecodeInode(write.value));
    writes->is_removed = tag == Tag::kGrave;
  } else {
    writes->is_forgotten = true;
  }
  return Status::Ok();
}

}  // namespace

bool IsDerivedItem(ByteView pk, ByteView ck) {
  if (!keys::HomeOfPk(pk).has_value()) {
    return !ck.empty() && static_cast<Tag>(ck.front()) == Tag::kNote &&
           (pk == keys::ConflictsPk({}) || pk == keys::LinesToJoin(0).pk);
  }
  constexpr Tag kDerived[] = {Tag::kSelf,  Tag::kAlive,  Tag::kTimes, Tag::kGrave,
                              Tag::kQuota, Tag::kDentry, Tag::kInode, Tag::kInline,
                              Tag::kLink,  Tag::kXattr,  Tag::kHeir,  Tag::kMember};
  return !ck.empty() && std::ranges::contains(kDerived, static_cast<Tag>(ck.front()));
}

Result<CommitItems> SortWrites(const std::vector<client::Txn>& txns) {
  CommitItems items;
  for (const client::Txn& txn : txns) {
    std::map<ByteView, const client::Write*> last;
    for (const client::Write& write : txn.writes) {
      last[write.ck] = &write;
    }
    const std::optional<Ino> home = keys::HomeOfPk(txn.pk);
    for (const auto& [ck, write] : last) {
      const bool is_put = write->kind == client::Write::Kind::kPut;
      if (txn.pk == writers::Pk()) {
        if (auto writer = writers::Parse(ck, is_put ? ByteView(write->value) : ByteView())) {
          items.writers.push_back(std::move(*writer));
        }
      }
      if (!IsDerivedItem(txn.pk, ck)) {
        continue;
      }
      if (home.has_value()) {
        if (const Status added = AddWrite(*home, *write, &items); !added.ok()) {
          return Status::InvalidArgument(added.message());
        }
      } else if (txn.pk == keys::ConflictsPk({})) {
        items.notes[write->ck] = is_put ? write->value : Bytes();
      }
    }
  }
  return items;
}

}  // namespace kvfs::fs::derive
