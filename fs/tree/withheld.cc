#include "fs/tree/withheld.h"

#include <algorithm>
#include <cassert>

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"

namespace kvfs::fs::derive {
namespace {

bool IsContentWithBytes(const pb::Fact& fact) {
  return fact.kind() == pb::Fact::CONTENT && !fact.value().empty();
}

bool IsWantedBack(const InodeFacts& file, const pb::Fact& fact) {
  return !fact.withheld().empty() && !IsDeletedContent(file, fact);
}

// The digest stays, so that the rules decide as they would with the bytes.
void Withhold(pb::Fact* content) {
  content->set_withheld(ContentDigest(content->record(), content->value()));
  content->clear_value();
}

bool HasEqualBytes(const InodeFacts& file, const pb::Fact& content) {
  return std::ranges::any_of(file.own, [&](const pb::Fact& fact) {
    return IsContentWithBytes(fact) && fact.value() == content.value();
  });
}

}  // namespace

bool IsDeletedContent(const InodeFacts& file, const pb::Fact& content) {
  return !WantsName(file) && FindAnnotation(file.own, pb::Fact::PIN, content) == nullptr;
}

bool LacksBytes(const InodeFacts& file) {
  return std::ranges::any_of(file.own, std::bind_front(IsWantedBack, std::cref(file)));
}

// ---- Copies ----

Status WithholdingFilter::NoteRecord(ByteView value) {
  KVFS_ASSIGN_OR_RETURN(const pb::Inode record, DecodeInode(value));
  // A file that an equal one hides has no name either, but it is not deleted.
  const bool is_deleted = record.nlink() == 0 && record.orphan_due_millis() != kRetainedDue;
  if (is_deleted && HasInlineBytes(record)) {
    pb::Inode content;
    content.set_size(record.size());
    *content.mutable_content() = record.content();
    deleted_[record.ino()] = content.SerializeAsString();
  }
  if (record.nlink() > 0 && record.has_conflict()) {
    in_conflict_.insert({record.conflict().ino(), record.ancestry().origin()});
  }
  return Status::Ok();
}

Result<std::optional<Bytes>> WithholdingFilter::FilterItem(ByteView pk, ByteView ck, Bytes value) {
  if (!keys::HomeOfPk(pk).has_value() || ck.empty()) {
    return std::optional(std::move(value));
  }
  if (pk != pk_) {
    pk_ = pk;
    deleted_.clear();
    in_conflict_.clear();
  }
  const auto tag = static_cast<keys::Tag>(ck.front());
  const Ino owner = keys::ParseOwner(ck).value_or(0);
  if (tag == keys::Tag::kInode) {
    KVFS_RETURN_IF_ERROR(NoteRecord(value));
  }
  if (tag == keys::Tag::kInline && deleted_.contains(owner)) {
    KVFS_ASSIGN_OR_RETURN(const pb::Inode record, DecodeInode(deleted_.extract(owner).mapped()));
    const size_t mark = std::min(ContentMark(record).size(), value.size());
    digests_[owner] = ContentDigest(record, ByteView(value).substr(mark));
    return std::optional<Bytes>();
  }
  if (tag == keys::Tag::kAncestor && !in_conflict_.contains(owner)) {
    // The item stays, so that this machine's cleanup erases it on the others too.
    if (pb::Ancestor kept; !kept.ParseFromString(value) || !kept.inline_content().empty()) {
      value.clear();
    }
  }
  return std::optional(std::move(value));
}

Result<Bytes> WithholdingFilter::FilterRow(ByteView key, Bytes value) {
  std::optional<InodeFacts> file = Workspace::ParseInodeRow(key, value);
  if (!file.has_value() || file->is_directory()) {
    return value;
  }
  const auto digest = digests_.extract(file->ref.ino);
  pb::InodeRow row;
  if (!row.ParseFromString(value)) {
    return Status::Corruption("a row of the peer's tree is malformed");
  }
  // `file` has none of the links.
  const bool has_links = row.has_near_link() || row.state().far_links() > 0;
  for (pb::Fact& fact : *row.mutable_own()->mutable_facts()) {
    const bool is_in_item = fact.kind() == pb::Fact::CONTENT && row.has_content_in_item() &&
                            IsSameRecord(fact.stamp(), row.content_in_item());
    if (is_in_item && !digest.empty()) {
      fact.set_withheld(digest.mapped());
      row.clear_content_in_item();
    } else if (IsContentWithBytes(fact) && !has_links && IsDeletedContent(*file, fact)) {
      Withhold(&fact);
    }
  }
  return row.SerializeAsString();
}

bool WithholdAbsent(pb::FactChanges* changes, Workspace* workspace) {
  bool has_withheld = false;
  for (pb::FactChanges::OfInode& inode : *changes->mutable_inodes()) {
    const InodeRef ref{.ino = inode.ino(), .home = inode.home()};
    for (pb::FactChange& change : *inode.mutable_changes()) {
      if (IsContentWithBytes(change.fact()) &&
          !HasEqualBytes(workspace->Get(ref)->facts, change.fact())) {
        Withhold(change.mutable_fact());
        has_withheld = true;
      }
    }
  }
  return has_withheld;
}

// ---- Deletions that arrive late ----

std::optional<client::HybridTime> DeletionTime(InodeRef ref, Workspace* workspace) {
  const InodeFacts& file = workspace->Get(ref)->facts;
  const std::optional<Bytes>& item = workspace->ItemBefore(ItemOf(ref.home, keys::Inode(ref.ino)));
  if (!item.has_value()) {
    return file.own.empty() ? std::optional<client::HybridTime>(0) : std::nullopt;
  }
  const Result<pb::Inode> record = DecodeInode(*item);
  if (!record.ok() || record->nlink() > 0 || WantsName(file)) {
    return std::nullopt;
  }
  // A machine can set its clock back, but not the stamps of the contents that it deletes.
  client::HybridTime time = record->ctime().set_at();
  for (const pb::Fact* content : ValuesOf(file.own, pb::Fact::CONTENT)) {
    if (!IsDeletedContent(file, *content)) {
      return std::nullopt;
    }
    time = std::max(time, StampOf(*content).time);
  }
  return time;
}

void WithholdDeleted(Node* file, Deriver* deriver) {
  for (pb::Fact& fact : file->facts.own) {
    if (IsContentWithBytes(fact)) {
      assert(IsDeletedContent(file->facts, fact));
      Withhold(&fact);
      deriver->Refresh(file);
    }
  }
}

std::vector<client::ItemKey> KeptVersionsOf(const InodeFacts& file) {
  std::set<Ino> owners{file.ref.ino};
  for (const pb::Fact* content : ValuesOf(file.own, pb::Fact::CONTENT)) {
    if (content->record().has_ancestry()) {
      owners.insert(content->record().ancestry().origin());
    }
  }
  std::vector<client::ItemKey> prefixes;
  for (const Ino owner : owners) {
    prefixes.emplace_back(keys::DirectoryPk(file.ref.home), keys::AncestorPrefix(owner));
  }
  return prefixes;
}

// ---- Coming back ----

pb::PartRow ContentsWithBytes(const InodeFacts& file) {
  pb::PartRow contents;
  for (const pb::Fact& fact : file.own) {
    if (IsContentWithBytes(fact)) {
      *contents.add_facts() = fact;
    }
  }
  return contents;
}

void RestoreBytes(const pb::PartRow& supplied, Node* file, Deriver* deriver) {
  for (pb::Fact& content : file->facts.own) {
    if (!IsWantedBack(file->facts, content)) {
      continue;
    }
    const auto source = std::ranges::find_if(supplied.facts(), [&](const pb::Fact& one) {
      return ContentDigest(one.record(), one.value()) == content.withheld();
    });
    if (source != supplied.facts().end()) {
      content.set_value(source->value());
      content.clear_withheld();
      deriver->Refresh(file);
    }
  }
}

}  // namespace kvfs::fs::derive
