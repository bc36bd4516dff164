#include "fs/tree/record_draft.h"

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"

namespace kvfs::fs::derive {
namespace {

pb::FactChange RemovalOf(const pb::Fact& value) {
  pb::FactChange change;
  *change.mutable_fact() = Register(value.kind(), value.link(), value.key());
  change.set_only_removes(true);
  return change;
}

}  // namespace

std::vector<VersionStamp> RecordDraft::StampsIn(Node* node, const pb::Fact& name) {
  workspace_.LoadLink(node, name.link());
  std::vector<VersionStamp> stamps;
  if (name.link() == 0 || node->facts.links.contains(name.link())) {
    for (const pb::Fact* value : ValuesOf(*PartFor(name, &node->facts), name.kind(), name.key())) {
      stamps.push_back(StampOf(*value));
    }
  }
  return stamps;
}

void RecordDraft::Add(InodeRef ref, pb::FactChange change,
                      const std::vector<VersionStamp>& replaced) {
  for (const VersionStamp& stamp : replaced) {
    *change.add_replaces() = ToProto({.time = 0, .dot = stamp.dot});
  }
  change.mutable_fact()->clear_stamp();
  deriver_.Apply(ref, change, stamp_);
  pb::FactChanges::OfInode*& inode = by_inode_[ref.ino];
  if (inode == nullptr) {
    inode = changes_.add_inodes();
    inode->set_ino(ref.ino);
    inode->set_home(ref.home);
  }
  *inode->add_changes() = std::move(change);
}

void RecordDraft::Put(Node* node, pb::Fact fact) {
  const std::vector<VersionStamp> replaced = StampsIn(node, fact);
  Replace(node, std::move(fact), replaced);
}

void RecordDraft::Replace(Node* node, pb::Fact fact, const std::vector<VersionStamp>& replaced) {
  pb::FactChange change;
  *change.mutable_fact() = std::move(fact);
  Add(node->facts.ref, std::move(change), replaced);
}

void RecordDraft::Remove(Node* node, pb::Fact value) {
  Add(node->facts.ref, RemovalOf(value), {StampOf(value)});
}

void RecordDraft::Clear(Node* node, const pb::Fact& name) {
  if (const std::vector<VersionStamp> stamps = StampsIn(node, name); !stamps.empty()) {
    Add(node->facts.ref, RemovalOf(name), stamps);
  }
}

void RecordDraft::PutNote(const Bytes& ck, Bytes note) {
  std::vector<VersionStamp> replaced;
  for (const pb::Fact& value : *workspace_.GetNote(ck)) {
    replaced.push_back(StampOf(value));
  }
  pb::FactChange change;
  *change.mutable_fact() = Register(pb::Fact::NOTE, 0, ck);
  change.mutable_fact()->set_value(std::move(note));
  Add(kNotesRef, std::move(change), replaced);
}

void RecordDraft::PutAttributes(Node* node, const pb::Inode& record) {
  pb::Fact attributes = Register(pb::Fact::ATTRIBUTES);
  *attributes.mutable_record() = AttributesPart(record);
  // Only the siblings, which are about to go, have kept a capability from showing.
  const std::optional<Subject>& shown = deriver_.ViewOf(node).self;
  std::vector<Bytes> suppressed;
  for (const pb::Fact& xattr : node->facts.xattrs) {
    if (shown.has_value() && !shown->xattrs.contains(xattr.key())) {
      suppressed.push_back(xattr.key());
    }
  }
  // The attributes have siblings after any two changes. This register has them only after two
  // chmods, which is when the narrower mode must hold.
  if (shown.has_value() && shown->record.mode() != record.mode()) {
    pb::Fact mode = Register(pb::Fact::MODE);
    mode.mutable_record()->set_mode(record.mode());
    Put(node, std::move(mode));
  }
  for (const Bytes& name : suppressed) {
    Clear(node, Register(pb::Fact::XATTR, 0, name));
  }
  Put(node, std::move(attributes));
}

void RecordDraft::Spare(Node* file, const VersionStamp& content, bool was_shown) {
  const pb::Fact* const value = FindValue(file->facts.own, pb::Fact::CONTENT, ToProto(content));
  if (value == nullptr) {
    return;
  }
  const pb::Fact pin = AnnotationOn(pb::Fact::PIN, *value);
  const pb::Fact* const old = FindAnnotation(file->facts.own, pb::Fact::SPARE, *value);
  if (old == nullptr || old->was_shown() != was_shown) {
    pb::Fact spare = AnnotationOn(pb::Fact::SPARE, *value);
    spare.set_was_shown(was_shown);
    Put(file, std::move(spare));
  }
  Clear(file, pin);
}

// The contents stay as spare ones, because a concurrent rename or chmod may bring the file back
// (rule 8 of doc/design/local-first.md). A concurrent write then wins without a copy.
void RecordDraft::Kill(Node* file) {
  const InodeView& view = deriver_.ViewOf(file);
  const VersionStamp shown = view.self.has_value() ? view.self->stamp : VersionStamp();
  for (const VersionStamp& content : std::vector(view.absorbed)) {
    Spare(file, content);
  }
  Spare(file, shown, /*was_shown=*/true);
  Clear(file, Register(pb::Fact::MARK));
}

void RecordDraft::ScheduleReclaim(pb::Inode* record) {
  constexpr int64_t kGraceMillis = 60'000;  // as for a file that a program has unlinked
  record->set_orphan_due_millis(client::MillisOf(stamp_.time()) + kGraceMillis);
  jobs_.emplace_back(keys::DirectoryPk(record->home()), OrphanWork(*record));
}

Result<client::Translation> RecordDraft::Finish() {
  deriver_.Render();
  if (const Status checked = CheckChanges(changes_); !checked.ok()) {
    return Status::InvalidArgument(checked.message());
  }
  KVFS_ASSIGN_OR_RETURN(client::TreeEffects effects, workspace_.Finish());
  return client::Translation{changes_.SerializeAsString(), std::move(effects), std::move(jobs_)};
}

}  // namespace kvfs::fs::derive
