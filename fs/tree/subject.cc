#include "fs/tree/subject.h"

#include <algorithm>

#include "fs/model/inode_store.h"
#include "fs/model/posix.h"
#include "fs/model/xattr_names.h"

namespace kvfs::fs::derive {
namespace {

// Returns whether the two had different owners or permissions.
bool JoinSibling(const pb::Inode& other, pb::Inode* record) {
  const bool differ = other.mode() != record->mode() || other.uid() != record->uid() ||
                      other.gid() != record->gid();
  if (other.owner_set_at() > record->owner_set_at()) {
    record->set_mode(other.mode());
    record->set_uid(other.uid());
    record->set_gid(other.gid());
    record->set_owner_set_at(other.owner_set_at());
  }
  if (other.mode_epoch() > record->mode_epoch()) {
    record->set_mode_epoch(other.mode_epoch());
    record->set_consistency(other.consistency());
  }
  if (!record->has_former_link() && other.has_former_link()) {
    *record->mutable_former_link() = other.former_link();
  }
  JoinTime(record->mutable_atime(), other.atime());
  JoinTime(record->mutable_ctime(), other.ctime());
  record->set_realm(std::max(record->realm(), other.realm()));
  record->set_orphan_due_millis(std::max(record->orphan_due_millis(), other.orphan_due_millis()));
  return differ;
}

}  // namespace

pb::Inode AttributesPart(pb::Inode record) {
  CopyContent({}, &record);
  record.clear_ino();
  record.clear_home();
  // These follow from other facts.
  record.clear_nlink();
  record.clear_sole_link();
  record.clear_subdirectories();
  record.clear_xattr_bits();
  record.clear_xattr_name_bytes();
  record.clear_content_conflicts();
  record.clear_has_lines_to_join();
  // These serve only the resolver of quorum clusters.
  if (S_ISDIR(record.mode())) {
    record.clear_last_link();
  }
  record.clear_moved_at();
  record.clear_former_parents();
  record.clear_was_dropped_empty();
  record.clear_copies();
  return record;
}

pb::Inode ContentPart(const pb::Inode& record) {
  pb::Inode content;
  CopyContent(record, &content);
  *content.mutable_mtime() = record.mtime();
  return content;
}

std::optional<Subject> JoinAttributes(const InodeFacts& inode,
                                      const std::vector<client::HybridTime>& outvoted) {
  const std::vector<const pb::Fact*> siblings = ValuesOf(inode.own, pb::Fact::ATTRIBUTES);
  if (siblings.empty()) {
    return std::nullopt;
  }
  Subject subject;
  subject.source = inode.ref.ino;
  pb::Inode& record = subject.record = siblings.front()->record();
  record.set_ino(inode.ref.ino);
  record.set_home(inode.ref.home);
  bool owners_differ = false;
  if (siblings.size() > 1) {
    record.clear_mtime();
    for (const pb::Fact* sibling : siblings) {
      owners_differ |= JoinSibling(sibling->record(), &record);
      // The file must not show the mtime of a content that has lost.
      if (!std::ranges::contains(outvoted, sibling->record().mtime().set_at())) {
        JoinTime(record.mutable_mtime(), sibling->record().mtime());
      }
    }
  }
  for (const pb::Fact& xattr : inode.xattrs) {
    subject.xattrs.try_emplace(xattr.key(), xattr.value());  // the latest comes first
  }
  // Neither side knew what the other has put behind its mode, so the narrower one holds.
  if (const auto modes = ValuesOf(inode.own, pb::Fact::MODE); modes.size() > 1) {
    for (const pb::Fact* mode : modes) {
      record.set_mode(record.mode() & (mode->record().mode() | ~uint32_t{S_IRWXG | S_IRWXO}));
    }
  }
  // A privilege that one side has granted was not meant for the other side's owner or content.
  if (owners_differ && !inode.is_directory()) {
    record.set_mode(record.mode() & ~uint32_t{S_ISUID | S_ISGID});
    subject.xattrs.erase(Bytes(kCapabilityName));
  }
  AlignXattrs(&subject);
  return subject;
}

void AlignXattrs(Subject* subject) {
  if (std::optional<PosixAcl> acl = AccessAclOf(*subject)) {
    acl->Chmod(subject->record.mode());
    subject->xattrs[Bytes(kAclAccessName)] = acl->Encode();
  }
  uint32_t bits = 0;
  size_t name_bytes = 0;
  for (const auto& [name, value] : subject->xattrs) {
    const FsResult<XattrBit> bit = ClassifyXattr(name);
    bits |= bit.ok() ? uint32_t{*bit} : 0;
    name_bytes += name.size() + 1;
  }
  subject->record.set_xattr_bits(bits);
  subject->record.set_xattr_name_bytes(static_cast<uint32_t>(name_bytes));
}

std::optional<PosixAcl> AccessAclOf(const Subject& subject) {
  const auto found =
      subject.xattrs.empty() ? subject.xattrs.end() : subject.xattrs.find(Bytes(kAclAccessName));
  return found != subject.xattrs.end() ? PosixAcl::Parse(found->second) : std::nullopt;
}

}  // namespace kvfs::fs::derive
