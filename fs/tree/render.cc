#include "fs/tree/render.h"

#include <algorithm>

#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/model/quota_meter.h"
#include "fs/model/union_rules.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::derive {
namespace {

// Its key names the versions from `first` on, so that it is the same on every machine.
void RenderNote(const pb::ConflictNote& note, int first, Items* items) {
  Bytes identity(1, static_cast<char>(note.kind()));
  client::HybridTime time = 0;
  for (int i = first; i < note.versions_size(); ++i) {
    const pb::ConflictNote::Version& version = note.versions(i);
    for (const uint64_t number : {version.ino(), version.dot_epoch(), version.dot_counter()}) {
      PutFixed64(&identity, number);
    }
    time = std::max(time, version.time());
  }
  const uint64_t hash = DecodeFixed64(AsBytes(Sha256(identity)).data());
  (*items)[NoteItem(keys::ConflictNote(time, hash))] = note.SerializeAsString();
}

// Notes a conflict that has left no copy.
void RenderNoteOn(pb::ConflictNote::Kind kind, const std::vector<const pb::Fact*>& values,
                  const Subject& subject, const pb::Outcome& outcome, Items* items) {
  pb::ConflictNote note;
  note.set_kind(kind);
  note.set_ino(subject.record.ino());
  note.set_home(subject.record.home());
  for (const pb::Fact* value : values) {
    AddToNote(StampOf(*value), subject, outcome, &note);
  }
  RenderNote(note, 0, items);
}

void RenderXattrNotes(const InodeFacts& facts, const Subject& subject, const pb::Outcome& outcome,
                      Items* items) {
  for (auto first = facts.xattrs.begin(); first != facts.xattrs.end();) {
    std::vector<const pb::Fact*> values;
    for (const Bytes& name = first->key(); first != facts.xattrs.end() && first->key() == name;) {
      values.push_back(&*first++);
    }
    const auto differs = [&](const pb::Fact* one) { return one->value() != values[0]->value(); };
    if (std::ranges::any_of(values, differs)) {
      RenderNoteOn(pb::ConflictNote::XATTR, values, subject, outcome, items);
    }
  }
}

pb::Link LinkOf(Ino parent, const Bytes& name, uint64_t link_id) {
  pb::Link link;
  link.set_parent(parent);
  link.set_name(name);
  link.set_link_id(link_id);
  return link;
}

pb::Link LinkOf(const pb::Seat& seat) {
  return LinkOf(seat.outcome().directory(), seat.outcome().name(), seat.claim().place().link_id());
}

void GiveSoleName(const pb::Seat& seat, pb::Inode* record) {
  record->set_nlink(1);
  *record->mutable_sole_link() = LinkOf(seat);
  if (seat.outcome().has_origin() && !record->has_conflict()) {
    *record->mutable_conflict() = seat.outcome().origin();
  }
}

void RenderSubject(const Subject& subject, pb::Inode record, Bytes ck, Items* items) {
  const Ino home = record.home();
  if (Bytes content = ContentMark(record) + subject.bytes;
      !content.empty() && subject.withheld.empty()) {
    (*items)[ItemOf(home, keys::Inline(record.ino()))] = std::move(content);
  }
  for (const auto& [name, value] : subject.xattrs) {
    (*items)[ItemOf(home, keys::Xattr(record.ino(), name))] = value;
  }
  if (record.ByteSizeLong() > kMaxRecordBytes) {  // its parts may come from different writers
    record.clear_earlier();
    record.clear_former_link();
  }
  (*items)[ItemOf(home, std::move(ck))] = record.SerializeAsString();
}

// A union grants what all its members grant, and has changed when any of them has.
Subject UniteMembers(const DirectoryParts& parts, pb::DirectoryTimes* times) {
  Subject united = parts.self.view->self.value_or(Subject());
  for (const Member& member : parts.members) {
    for (const pb::Fact* changed : ValuesOf(member.facts->own, pb::Fact::TIMES)) {
      JoinTime(times->mutable_mtime(), changed->record().mtime());
      JoinTime(times->mutable_ctime(), changed->record().ctime());
    }
    if (member.view != parts.self.view && member.view->self.has_value()) {
      const Subject& from = *member.view->self;
      const uint32_t shared = union_rules::SharedBits(from.record, AccessAclOf(from), united.record,
                                                      AccessAclOf(united));
      united.record.set_mode(union_rules::UnitedMode(from.record, united.record, shared));
    }
  }
  AlignXattrs(&united);
  return united;
}

void RenderPlaceNotes(const DirectoryParts& parts, const Subject& subject, Items* items) {
  const pb::Claim& claim = parts.seat->claim();
  std::vector<const pb::Fact*> values = ValuesOf(parts.self.facts->own, pb::Fact::PLACE);
  if (claim.is_pinned() || values.empty()) {
    return;
  }
  const auto is_elsewhere = [&](const pb::Fact* one) {
    return !one->place().is_removed() && (one->place().parent() != claim.place().parent() ||
                                          one->place().name() != claim.place().name());
  };
  const pb::Outcome& outcome = parts.seat->outcome();
  if (parts.choice > 0) {
    RenderNoteOn(pb::ConflictNote::RESCUED, {values.front()}, subject, outcome, items);
  } else if (claim.place().is_removed()) {
    RenderNoteOn(pb::ConflictNote::EDIT_AND_DELETE, {values.front()}, subject, outcome, items);
  } else if (std::ranges::any_of(values, is_elsewhere)) {
    RenderNoteOn(pb::ConflictNote::MOVED_TWICE, values, subject, outcome, items);
  }
}

}  // namespace

ItemName ItemOf(Ino home, Bytes ck) { return {keys::DirectoryPk(home), std::move(ck)}; }

ItemName NoteItem(Bytes ck) { return {keys::ConflictsPk({}), std::move(ck)}; }

void RenderSlot(const SipHashKey& key, const std::vector<Rival>& rivals, const Verdict& verdict,
                Items* items) {
  for (size_t i = 0; i < rivals.size(); ++i) {
    const pb::Outcome& outcome = verdict.outcomes[i];
    // A hidden file has no entry, and a union has only that of its head.
    if (outcome.name().empty() || outcome.heir() != 0) {
      continue;
    }
    const pb::Inode& record = rivals[i].subject->record;
    pb::Dentry entry;
    entry.set_ino(record.ino());
    entry.set_home(record.home());
    entry.set_type(DirentType(record.mode()));
    entry.set_link_id(rivals[i].claim->place().link_id());
    const Bytes ck = keys::Dentry(keys::NameHash(key, outcome.name()), outcome.name());
    (*items)[ItemOf(outcome.directory(), ck)] = EncodeDentry(entry);
  }
  for (const pb::ConflictNote& note : verdict.conflicts) {
    RenderNote(note, 1, items);  // it is the same conflict when the winner is written again
  }
  for (const pb::ConflictNote& log : verdict.logs) {
    // A log with several names can have rivals at each.
    client::ItemKey name = keys::LinesToJoin(log.ino());
    PutBigEndian64(&name.ck, log.versions(0).place().parent());
    (*items)[{name.pk, name.ck + log.versions(0).place().name()}] = log.SerializeAsString();
  }
}

void RenderFile(const InodeFacts& facts, const InodeView& view, std::vector<const pb::Seat*> seats,
                uint64_t names, Items* items) {
  for (const pb::Seat* seat : seats) {
    if (IsShown(*seat) && !IsName(*seat)) {
      const Subject& copy = view.SubjectOf(seat->claim().ino());
      pb::Inode record = copy.record;
      GiveSoleName(*seat, &record);
      record.set_project(seat->outcome().project());
      RenderSubject(copy, record, keys::Inode(record.ino()), items);
    }
  }
  if (!view.self.has_value()) {
    return;
  }
  std::erase_if(seats,
                [](const pb::Seat* seat) { return seat->claim().kind() == pb::Claim::COPY; });
  std::ranges::sort(seats, {}, [](const pb::Seat* seat) {
    return std::pair(seat->claim().link(), FromProto(seat->claim().value()));
  });
  pb::Inode record = view.self->record;
  constexpr size_t kMaxListed = 16;  // for descriptors whose version has lost
  for (size_t i = 0; i < std::min(view.copies.size(), kMaxListed); ++i) {
    record.add_copies(view.copies[i].record.ino());
  }
  if (!seats.empty()) {
    const pb::Seat& first = *seats.front();
    record.set_project(first.outcome().project());
    record.set_orphan_due_millis(names > 0 ? 0 : kRetainedDue);  // it may yet be shown again
    if (names == 0) {  // a program that has it open can write it back there
      const pb::Place& place = first.claim().place();
      *record.mutable_former_link() = LinkOf(place.parent(), place.name(), place.link_id());
    } else if (IsShown(first)) {
      RenderXattrNotes(facts, *view.self, first.outcome(), items);
    }
    const bool has_come_back =
        names > 0 && first.claim().kind() == pb::Claim::REVIVED && !first.claim().is_pinned();
    // A contest for the name has a note of its own, and a companion is listed with its database.
    const bool is_listed =
        first.outcome().has_origin() || first.outcome().displaces() || first.claim().leader() != 0;
    if (has_come_back && !is_listed) {
      pb::Fact mark;
      *mark.mutable_stamp() = first.claim().value();
      RenderNoteOn(pb::ConflictNote::EDIT_AND_DELETE, {&mark}, *view.self, first.outcome(), items);
    }
  }
  record.set_nlink(static_cast<uint32_t>(names));
  for (const pb::Seat* seat : seats) {
    record.set_has_lines_to_join(record.has_lines_to_join() || seat->outcome().has_lines_to_join());
    if (IsShown(*seat) && names == 1) {
      GiveSoleName(*seat, &record);
    } else if (IsShown(*seat)) {
      const pb::Link link = LinkOf(*seat);
      (*items)[ItemOf(facts.ref.home, keys::Link(facts.ref.ino, link.link_id()))] =
          EncodeLink(link);
    }
  }
  RenderSubject(*view.self, std::move(record), keys::Inode(facts.ref.ino), items);
}

void RenderDirectory(const DirectoryParts& parts, Items* items) {
  const InodeFacts& facts = *parts.self.facts;
  const InodeView& view = *parts.self.view;
  const Ino ino = facts.ref.ino;
  if (!view.self.has_value()) {
    return;
  }
  // A directory that has joined a union only points to it. One without a seat was removed, and
  // leaves a tombstone until it is forgotten.
  if (parts.members.empty() && parts.seat != nullptr) {
    if (const Ino heir = parts.seat->outcome().heir(); heir != 0) {
      (*items)[ItemOf(ino, keys::Heir(heir))] = Bytes();
    }
    return;
  }
  if (parts.members.empty()) {
    if (Latest(facts.own, pb::Fact::ATTRIBUTES) != nullptr) {
      pb::Inode tombstone = view.self->record;
      const pb::Place& place = view.places.front().place();
      *tombstone.mutable_sole_link() = LinkOf(place.parent(), place.name(), place.link_id());
      RenderSubject(*view.self, std::move(tombstone), keys::Grave(), items);
    }
    return;
  }
  for (const Member& member : parts.members) {
    if (member.facts != &facts) {
      (*items)[ItemOf(ino, keys::Member(member.facts->ref.ino))] = Bytes();
    }
  }
  pb::DirectoryTimes times;
  const Subject united = UniteMembers(parts, &times);
  pb::Inode record = united.record;
  record.clear_orphan_due_millis();
  record.set_subdirectories(parts.subdirectories);
  if (parts.seat != nullptr) {
    GiveSoleName(*parts.seat, &record);
    record.set_project(parts.seat->outcome().project());
    RenderPlaceNotes(parts, united, items);
    RenderXattrNotes(facts, united, parts.seat->outcome(), items);
  } else {
    record.set_nlink(1);
    record.mutable_sole_link()->set_parent(kRootIno);
    record.set_project(view.quota.has_value() ? ino : 0);
  }
  if (!record.is_frozen()) {
    (*items)[ItemOf(ino, keys::Alive())] = Bytes();
  }
  if (times.has_mtime()) {
    (*items)[ItemOf(ino, keys::Times())] = EncodeTimes(times);
  }
  RenderSubject(united, std::move(record), keys::Self(), items);
}

Bytes RenderQuota(pb::Quota limits, int64_t used_bytes, int64_t used_files) {
  limits.set_used_bytes(static_cast<uint64_t>(used_bytes));
  limits.set_used_files(static_cast<uint64_t>(used_files));
  return limits.SerializeAsString();
}

Tally TallyOf(const ItemName& name, ByteView value) {
  const auto tag = static_cast<keys::Tag>(name.second.front());
  if (tag == keys::Tag::kDentry) {
    const Result<pb::Dentry> entry = DecodeDentry(value);
    const bool is_directory = entry.ok() && entry->ino() == entry->home();
    return {.parent = is_directory ? keys::HomeOfPk(name.first).value_or(0) : 0};
  }
  if (tag == keys::Tag::kSelf || tag == keys::Tag::kInode) {
    if (const Result<pb::Inode> record = DecodeInode(value); record.ok() && record->nlink() > 0) {
      return {.project = record->project(), .bytes = ChargeOf(AttrOf(*record))};
    }
  }
  return {};
}

}  // namespace kvfs::fs::derive
