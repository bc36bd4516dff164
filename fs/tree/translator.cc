#include "fs/tree/translator.h"

#include <algorithm>

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "fs/model/xattr_names.h"
#include "fs/tree/absorption.h"
#include "fs/tree/drafts.h"
#include "fs/tree/pins.h"

namespace kvfs::fs::derive {
namespace {

// An entry that the commit removes or adds.
struct Edge {
  pb::Place place;  // with the link id
  bool is_paired = false;
};

// All that the commit does to one inode.
struct Operation {
  InodeRef ref;
  const InodeWrites* writes = nullptr;  // may be null
  std::vector<Edge> leaving;
  std::vector<Edge> arriving;
  std::optional<pb::Inode> before;  // as it was shown
  bool is_for_group = false;        // it only gives the content another time

  const pb::Inode* after() const {
    return writes != nullptr && writes->record.has_value() ? &*writes->record : nullptr;
  }
  bool renames() const { return !leaving.empty() || !arriving.empty(); }
  // Whatever a program does to an inode sets its ctime, but for a read and the last unlink.
  bool is_by_program() const {
    return after() != nullptr &&
           (!before.has_value() || before->ctime().set_at() != after()->ctime().set_at());
  }
};

pb::Fact FactWith(Kind kind, pb::Place place, uint64_t link = 0) {
  pb::Fact fact = Register(kind, link);
  *fact.mutable_place() = std::move(place);
  return fact;
}

pb::Inode LineagePart(const pb::Inode& record) {
  pb::Inode part;
  if (record.has_ancestry()) {
    *part.mutable_ancestry() = record.ancestry();
  }
  if (record.has_edition()) {
    *part.mutable_edition() = record.edition();
  }
  *part.mutable_earlier() = record.earlier();
  return part;
}

bool HaveSameAttributes(const pb::Inode& a, const pb::Inode& b) {
  pb::Inode other = AttributesPart(b);
  other.set_project(a.project());  // it is inherited
  return AttributesPart(a).SerializeAsString() == other.SerializeAsString();
}

// A mount joins the times of a directory's entries into the record that it reads, and writes them
// back when it counts the subdirectories. That is no change of the attributes.
pb::Inode WithTimes(pb::Inode directory, const std::optional<pb::DirectoryTimes>& times) {
  if (times.has_value()) {
    JoinTime(directory.mutable_mtime(), times->mtime());
    JoinTime(directory.mutable_ctime(), times->ctime());
  }
  return directory;
}

class Translator {
 public:
  Translator(const CommitItems& commit, RecordDraft* draft)
      : commit_(commit), draft_(draft), workspace_(&draft->workspace()) {}

  void Run() {
    Collect();
    // The copies of a database and its WAL both need the seats that the mount has seen.
    bool has_new_files = false;
    for (auto& [ino, operation] : operations_) {
      operation.before = ShownRecord(operation.ref);
      has_new_files |= operation.ref.ino != operation.ref.home && Materialise(operation);
    }
    if (has_new_files) {
      draft_->deriver().Derive();
    }
    // Step by step, the tree would pass through states that the commit does not mean. So from here
    // on nothing is derived until all facts are written.
    PinUndoneDirectories();
    for (auto& [ino, operation] : operations_) {
      Node* const node = workspace_->Get(operation.ref);
      if (node->facts.is_directory()) {
        WriteDirectory(node, &operation);
      } else {
        WriteFile(node, &operation);
      }
    }
    for (const writers::Writer& writer : commit_.writers) {
      FinishDraft(workspace_->Get(writer.file), writer.node, draft_);
      // This may end a hold, after `cp copy f` has returned. Then `rm copy` must find the copy.
      intent_.written.erase(writer.file.ino);
    }
    for (const auto& [ck, note] : commit_.notes) {
      if (!note.empty() || workspace_->Item(NoteItem(ck)).has_value()) {
        draft_->PutNote(ck, note);
      }
    }
    ConfineTo(intent_, draft_);
  }

 private:
  const InodeView& ViewOf(Node* node) { return draft_->deriver().ViewOf(node); }

  void Collect() {
    const auto add = [this](const EntryWrite& write, const pb::Dentry& entry, bool arrives) {
      Operation& operation = operations_[entry.ino()];
      operation.ref = {.ino = entry.ino(), .home = entry.home()};
      pb::Place& place = (arrives ? operation.arriving : operation.leaving).emplace_back().place;
      place.set_parent(write.directory);
      place.set_name(write.name);
      place.set_link_id(entry.link_id());
    };
    for (const EntryWrite& write : commit_.entries) {
      const std::optional<Bytes>& item = workspace_->ItemBefore(ItemOf(write.directory, write.ck));
      // An entry that is written as it was is no rename.
      if (write.entry.has_value() && item == EncodeDentry(*write.entry)) {
        continue;
      }
      if (const Result<pb::Dentry> old = DecodeDentry(item.value_or("?")); old.ok()) {
        add(write, *old, /*arrives=*/false);
      }
      if (write.entry.has_value()) {
        add(write, *write.entry, /*arrives=*/true);
      }
    }
    for (const auto& [ino, writes] : commit_.inodes) {
      operations_[ino].ref = writes.ref;
      operations_[ino].writes = &writes;
    }
    for (const auto& [ino, operation] : operations_) {
      if (operation.ref.ino != operation.ref.home) {
        intent_.named.insert(ino);
      }
    }
  }

  // Returns the record as a mount has read it.
  std::optional<pb::Inode> ShownRecord(InodeRef ref) {
    const std::optional<Bytes>& item = workspace_->ItemBefore(ItemOf(ref.home, keys::Record(ref)));
    Result<pb::Inode> record = DecodeInode(item.value_or("?"));
    if (!record.ok()) {
      return std::nullopt;
    }
    if (ref.ino == ref.home) {
      const auto times =
          DecodeTimes(workspace_->ItemBefore(ItemOf(ref.ino, keys::Times())).value_or("?"));
      if (times.ok()) {
        return WithTimes(std::move(*record), *times);
      }
    }
    return std::move(*record);
  }

  // ---- Giving facts to what was only derived ----

  // Returns whether the inode needed that.
  bool Materialise(const Operation& operation) {
    Node* const file = workspace_->Get(operation.ref);
    if (operation.before.has_value() && !ViewOf(file).self.has_value()) {
      MaterialiseCopy(file, operation);
    } else if (const auto seat = file->seats.find(Bytes(1, pb::Claim::REVIVED));
               seat != file->seats.end() && IsShown(seat->second) &&
               (operation.renames() || LosesWinnersPin(seat->second, operation))) {
      GivePlace(file, pb::Seat(seat->second), /*is_beside=*/false);
    } else {
      return false;
    }
    return true;
  }

  // A pin goes with the mark that the operation renews, and would leave an edit against a deletion.
  static bool LosesWinnersPin(const pb::Seat& revived, const Operation& operation) {
    return operation.is_by_program() && revived.claim().competes() && revived.claim().is_pinned() &&
           !revived.outcome().has_origin();
  }

  void GivePlace(Node* file, const pb::Seat& seat, bool is_beside) {
    pb::Place place = seat.claim().place();
    place.clear_link_id();
    if (!is_beside) {
      place.set_name(seat.outcome().name());
      place.clear_is_beside();
    }
    const uint64_t link = seat.claim().place().link_id();
    draft_->Put(file, FactWith(pb::Fact::PLACE, place, link));
    // From here on it is kept in place like any other.
    pb::Seat shown = seat;
    shown.mutable_claim()->set_kind(pb::Claim::LINK);
    shown.mutable_claim()->set_link(link);
    *shown.mutable_claim()->mutable_value() = draft_->stamp();
    file->seats_before[SeatId(shown.claim())] = std::move(shown);
  }

  // Whatever is done to a conflict copy makes it a file, with the number that it was shown under.
  void MaterialiseCopy(Node* file, const Operation& operation) {
    const InodeRef ref = operation.ref;
    Node* const original =
        workspace_->Get({.ino = operation.before->conflict().ino(), .home = ref.home});
    const auto found = std::ranges::find(original->seats, ref.ino,
                                         [](const auto& one) { return one.second.claim().ino(); });
    if (found == original->seats.end()) {
      workspace_->Fail(Status::Corruption("inode " + std::to_string(ref.ino) + " has no facts"));
      return;
    }
    const pb::Seat seat = found->second;
    const Subject copy = ViewOf(original).SubjectOf(ref.ino);
    RequireBytes(copy);
    TakeContent(original, copy);
    draft_->PutAttributes(file, *operation.before);
    for (const auto& [name, value] : copy.xattrs) {
      PutXattr(file, name, value);
    }
    // It yields if another machine has edited the same copy.
    PutContent(file, copy.record, copy.bytes);
    draft_->Spare(file, FromProto(draft_->stamp()));
    // A writer whose version has lost may be about to make it equal to the winner.
    const bool is_written = operation.writes != nullptr && operation.writes->content.has_value();
    GivePlace(file, seat, is_written && seat.claim().place().is_beside());
  }

  // A new value made from withheld bytes would replace the one that other machines have whole.
  void RequireBytes(const Subject& subject) {
    if (!subject.withheld.empty()) {
      workspace_->Fail(Status::Unavailable("this machine has not fetched the file's content yet"));
    }
  }

  // Removes a copy from its original, which is to look the same afterwards.
  void TakeContent(Node* original, const Subject& copy) {
    const InodeView view = ViewOf(original);
    for (const VersionStamp& stamp : view.absorbed) {
      const pb::Fact* const value =
          FindValue(original->facts.own, pb::Fact::CONTENT, ToProto(stamp));
      Subject twin{
          .record = value->record(), .bytes = value->value(), .withheld = value->withheld()};
      twin.record.set_ino(original->facts.ref.ino);
      twin.record.set_mode(copy.record.mode());
      Subject heir = copy;
      heir.record.set_ino(original->facts.ref.ino);
      if (Absorbs(heir, twin)) {
        draft_->Spare(original, stamp);
      }
    }
    // The copy's mtime is among the attributes. A deleted file gets no new value, because another
    // machine may be forgetting it.
    if (view.is_alive && view.self.has_value() &&
        ValuesOf(original->facts.own, pb::Fact::ATTRIBUTES).size() > 1) {
      pb::Inode record = view.self->record;
      record.clear_orphan_due_millis();  // of a deletion that it has survived
      draft_->PutAttributes(original, record);
    }
    pb::Fact content = Register(pb::Fact::CONTENT);
    *content.mutable_stamp() = ToProto(copy.stamp);
    draft_->Remove(original, std::move(content));
  }

  // ---- Files ----

  void WriteFile(Node* file, Operation* operation) {
    if (operation->writes != nullptr && operation->writes->is_forgotten) {
      if (operation->before.has_value()) {
        Forget(file);
      }
      return;
    }
    const pb::Inode* const after = operation->after();
    if (ChangesRights(*operation)) {  // its copies would get them too
      for (const auto& [id, seat] : Seats(file->seats)) {
        if (seat.claim().kind() == pb::Claim::COPY && !seat.claim().is_pinned() && IsShown(seat) &&
            !seat.outcome().is_to_be_joined()) {
          PinSeat(file, seat, draft_);
        }
      }
    }
    if (after != nullptr) {
      WriteContent(file, operation);
      WriteAttributes(file, *operation);
    }
    WriteXattrs(file, *operation);
    const bool is_deleted = !operation->leaving.empty() && after != nullptr && after->nlink() == 0;
    if (is_deleted) {
      draft_->Kill(file);
    }
    WriteLinks(file, operation);
    if (is_deleted) {
      RemoveLinks(file);  // the hidden ones
    } else if (operation->is_by_program() && after->nlink() > 0 &&
               operation->leaving.size() <= operation->arriving.size()) {
      // The mark keeps the change from being lost to a concurrent deletion (rule 2).
      WriteMark(file, *after, operation->is_for_group);
    }
  }

  static bool ChangesRights(const Operation& operation) {
    const pb::Inode* const after = operation.after();
    return operation.before.has_value() && operation.writes != nullptr &&
           (!operation.writes->xattrs.empty() ||
            (after != nullptr && after->owner_set_at() != operation.before->owner_set_at()));
  }

  void PutContent(Node* file, const pb::Inode& record, Bytes bytes) {
    pb::Fact content = Register(pb::Fact::CONTENT);
    *content.mutable_record() = ContentPart(record);
    content.set_value(std::move(bytes));
    const InodeView& view = ViewOf(file);
    // It replaces the shown content and those that were absorbed, which would otherwise appear. The
    // copies stay, because the commit does not name them (rule 7).
    std::vector<VersionStamp> replaced = view.absorbed;
    if (view.self.has_value() && view.self->stamp != VersionStamp()) {
      replaced.push_back(view.self->stamp);
    }
    // A value of this record keeps its name when it is written again, and so its annotations.
    if (const pb::Fact* own = FindValue(file->facts.own, pb::Fact::CONTENT, draft_->stamp())) {
      draft_->Remove(file, *own);
    }
    draft_->Replace(file, std::move(content), replaced);
  }

  void WriteContent(Node* file, Operation* operation) {
    const pb::Inode& after = *operation->after();
    const std::optional<Bytes>& item = operation->writes->content;
    const InodeView& view = ViewOf(file);
    const Subject shown = view.self.value_or(Subject());
    if (item.has_value() || !operation->before.has_value() || after.size() != shown.record.size()) {
      if (!item.has_value() && HasInlineBytes(after)) {
        RequireBytes(shown);
      }
      const Bytes mark = ContentMark(after);
      const Bytes value = item.value_or(mark + shown.bytes);
      PutContent(file, after,
                 HasInlineBytes(after) ? value.substr(std::min(mark.size(), value.size())) : "");
      intent_.written.insert(operation->ref.ino);
      // A write to a deleted file that is still open must not compete with work on another machine.
      if (after.nlink() == 0 && operation->before.has_value()) {
        draft_->Spare(file, FromProto(draft_->stamp()));
      }
      if (after.family().has_database()) {
        FollowDatabaseAgain(file);
      }
    } else if (LineagePart(after).SerializeAsString() !=
               LineagePart(shown.record).SerializeAsString()) {
      operation->is_for_group = !operation->renames();
      // A new value would conflict with a concurrent write, which a rename must not.
      for (const VersionStamp& absorbed : std::vector(view.absorbed)) {
        draft_->Spare(file, absorbed);
      }
      if (const pb::Fact* content =
              FindValue(file->facts.own, pb::Fact::CONTENT, ToProto(shown.stamp))) {
        pb::Fact lineage = AnnotationOn(pb::Fact::LINEAGE, *content);
        *lineage.mutable_record() = LineagePart(after);
        draft_->Put(file, std::move(lineage));
      }
    }
  }

  // A companion that stayed pinned could end up beside the wrong version in the next conflict.
  void FollowDatabaseAgain(Node* companion) {
    std::vector<pb::Fact> pins;
    for (const auto& [link, part] : companion->facts.links) {
      std::ranges::copy_if(part, std::back_inserter(pins),
                           [](const pb::Fact& fact) { return fact.kind() == pb::Fact::PIN; });
    }
    for (pb::Fact& pin : pins) {
      draft_->Remove(companion, std::move(pin));
    }
  }

  void WriteAttributes(Node* file, const Operation& operation) {
    pb::Inode record = *operation.after();
    if (operation.before.has_value() && HaveSameAttributes(*operation.before, record)) {
      return;
    }
    // What the record said only because of its seat does not become a fact.
    const pb::Inode own = ViewOf(file).self.value_or(Subject()).record;
    if (!own.has_conflict() && operation.before.has_value() && !operation.renames()) {
      record.clear_conflict();
    }
    if (operation.before.has_value() && operation.before->nlink() == 0) {
      if (record.nlink() > 0 && operation.arriving.empty()) {
        intent_.revived.insert(operation.ref.ino);
      }
      if (record.nlink() > 0 || ViewOf(file).is_alive) {
        record.clear_former_link();
        record.clear_orphan_due_millis();
      }
    }
    draft_->PutAttributes(file, record);
  }

  void PutXattr(Node* node, const Bytes& name, const std::optional<Bytes>& value) {
    pb::Fact xattr = Register(pb::Fact::XATTR, 0, name);
    if (value.has_value()) {
      xattr.set_value(*value);
      draft_->Put(node, std::move(xattr));
    } else {
      draft_->Clear(node, xattr);
    }
  }

  void WriteXattrs(Node* node, const Operation& operation) {
    if (operation.writes != nullptr) {
      for (const auto& [name, value] : operation.writes->xattrs) {
        PutXattr(node, name, value);
      }
    }
  }

  void WriteLinks(Node* file, Operation* operation) {
    for (const Edge& edge : operation->leaving) {
      workspace_->LoadLink(file, edge.place.link_id());
      const auto seat = std::ranges::find_if(file->seats, [&](const auto& one) {
        return IsName(one.second) && one.second.claim().place().link_id() == edge.place.link_id();
      });
      if (seat == file->seats.end()) {
        workspace_->Fail(Status::Corruption(
            "an entry of inode " + std::to_string(operation->ref.ino) + " follows from no fact"));
        return;
      }
      const pb::Claim claim = seat->second.claim();
      pb::Fact value = Register(pb::Fact::PLACE, claim.link());
      *value.mutable_stamp() = claim.value();
      file->seats_before.erase(seat->first);  // a new value of this record may get the same id
      draft_->Remove(file, std::move(value));
      // A rename stays in the link's register, so that concurrent renames are siblings.
      for (Edge& moved : operation->arriving) {
        if (moved.place.link_id() == edge.place.link_id() &&
            !std::exchange(moved.is_paired, true)) {
          AddLink(file, claim.link(), moved.place);
        }
      }
    }
    for (const Edge& edge : operation->arriving) {
      if (!edge.is_paired) {
        AddLink(file, edge.place.link_id(), edge.place);
      }
    }
  }

  void AddLink(Node* file, uint64_t link, pb::Place place) {
    place.clear_link_id();
    intent_.names.push_back({file, link, place});
    draft_->Replace(file, FactWith(pb::Fact::PLACE, std::move(place), link), {});
  }

  void RemoveLinks(Node* file) {
    while (!file->facts.links.empty() && workspace_->ok()) {
      draft_->Clear(file, Register(pb::Fact::PLACE, file->facts.links.begin()->first));
    }
  }

  // The mark says where the file is to come back if another machine has deleted it.
  void WriteMark(Node* file, const pb::Inode& record, bool is_for_group) {
    const InodeView& view = ViewOf(file);
    pb::Place place;
    if (view.is_alive) {
      place = view.claims.front().place();
      if (IsSameRecord(place.named_by(), draft_->stamp())) {
        place.clear_named_by();
      }
    } else if (intent_.revived.contains(record.ino())) {
      place.set_parent(record.sole_link().parent());
      place.set_name(record.sole_link().name());
      place.set_link_id(record.sole_link().link_id());
    } else {
      return;  // its names come in later commits
    }
    pb::Fact mark = FactWith(pb::Fact::MARK, std::move(place));
    mark.set_competes(true);
    mark.set_is_for_group(is_for_group);
    draft_->Put(file, std::move(mark));
  }

  // Leaves only the contents that are pinned, which are copies and belong to no file any more.
  void Forget(Node* node) {
    RemoveLinks(node);
    std::vector<pb::Fact> values(node->facts.xattrs.begin(), node->facts.xattrs.end());
    std::ranges::copy_if(node->facts.own, std::back_inserter(values), [node](const pb::Fact& fact) {
      return !IsAnnotation(fact.kind()) && (fact.kind() != pb::Fact::CONTENT ||
                                            !FindAnnotation(node->facts.own, pb::Fact::PIN, fact));
    });
    for (pb::Fact& value : values) {
      draft_->Remove(node, std::move(value));
    }
  }

  // ---- Directories ----

  // A new place of any directory could change which move of a cycle is the latest.
  void PinUndoneDirectories() {
    if (std::ranges::none_of(operations_, [](const auto& one) {
          return one.second.ref.ino == one.second.ref.home && !one.second.leaving.empty();
        })) {
      return;
    }
    for (const Ino ino : workspace_->Undone()) {
      if (Node* const directory = workspace_->Get(DirectoryRef(ino)); !directory->seats.empty()) {
        PinSeat(directory, directory->seats.begin()->second, draft_);
      }
    }
  }

  // What is done to a union is done to all its members.
  void WriteDirectory(Node* directory, Operation* operation) {
    const InodeWrites none{.ref = operation->ref};
    const InodeWrites& writes = operation->writes != nullptr ? *operation->writes : none;
    // A directory that has come back has no tombstone, but may still have the job for one.
    if (writes.is_forgotten && directory->seats.empty() && operation->ref.ino != kRootIno) {
      Forget(directory);
      return;
    }
    std::vector<Node*> members;
    for (const Ino member : directory->state.members()) {
      members.push_back(workspace_->Get(DirectoryRef(member)));
    }
    if (members.empty()) {
      members.push_back(directory);
    }
    const pb::Inode* const after = operation->after();
    const bool changes_record =
        after != nullptr &&
        (!operation->before || !HaveSameAttributes(WithTimes(*operation->before, writes.times),
                                                   WithTimes(*after, writes.times)));
    for (Node* const member : members) {
      if (changes_record) {
        WriteDirectoryAttributes(member, directory, *operation);
      }
      WriteXattrs(member, *operation);
      if (operation->renames()) {
        WritePlace(member, *operation);
      } else if (changes_record && operation->before.has_value() && operation->is_by_program()) {
        draft_->Put(member, Register(pb::Fact::MARK));
      }
    }
    if (writes.times.has_value()) {
      WriteTimes(directory, *writes.times);
    }
    if (writes.quota.has_value()) {
      WriteLimits(directory, *writes.quota);
    }
  }

  void WriteDirectoryAttributes(Node* member, Node* head, const Operation& operation) {
    pb::Inode record = *operation.after();
    if (!operation.renames() && !ViewOf(head).self.value_or(Subject()).record.has_conflict()) {
      record.clear_conflict();
    }
    draft_->PutAttributes(member, record);
    if (member != head) {  // another ACL would restrict the union's mode
      const Bytes name(kAclAccessName);
      const pb::Fact* const acl = Latest(head->facts.xattrs, pb::Fact::XATTR, name);
      PutXattr(member, name, acl != nullptr ? std::optional(acl->value()) : std::nullopt);
    }
  }

  void WritePlace(Node* directory, const Operation& operation) {
    const Ino ino = directory->facts.ref.ino;
    intent_.placed.insert(ino);
    const bool is_removed = operation.arriving.empty();
    pb::Place place = (is_removed ? operation.leaving : operation.arriving).front().place;
    place.set_is_removed(is_removed);
    if (!operation.leaving.empty()) {
      KeepFormerPlaces(directory, operation.leaving.front().place, &place);
    }
    if (is_removed) {
      draft_->Clear(directory, Register(pb::Fact::MARK));
      BuryEntries(ino);
    } else {
      intent_.names.push_back({directory, 0, place});
    }
    if (const pb::Fact* own = FindValue(directory->facts.own, pb::Fact::PLACE, draft_->stamp())) {
      draft_->Remove(directory, *own);
    }
    draft_->Put(directory, FactWith(pb::Fact::PLACE, std::move(place)));
  }

  // If concurrent moves form a cycle, the directory goes back to one of these. The first place is
  // always among them, because the later ones may all lie on the cycle.
  void KeepFormerPlaces(Node* directory, const pb::Place& left, pb::Place* place) {
    constexpr int kMaxFormer = 8;
    auto& former = *place->mutable_former();
    const pb::Fact* const old = Latest(directory->facts.own, pb::Fact::PLACE);
    place->set_moved_at(old != nullptr ? old->place().moved_at() : 0);
    if (left.parent() != place->parent()) {
      pb::Place& before = *former.Add() = left;
      before.clear_link_id();
      before.set_moved_at(place->moved_at());
      place->set_moved_at(draft_->stamp().time());
    }
    if (old != nullptr) {
      former.MergeFrom(old->place().former());
    }
    if (former.size() > kMaxFormer) {
      former.DeleteSubrange(kMaxFormer - 1, former.size() - kMaxFormer);
    }
  }

  // A directory that looks empty can hold hidden claims, which would keep it from going.
  void BuryEntries(Ino directory) {
    for (const Slot slot : workspace_->ClaimedSlots(directory)) {
      for (const auto& claimant : workspace_->GetSlot(directory, slot)->claimants()) {
        Node* const node = workspace_->Get({.ino = claimant.ino(), .home = claimant.home()});
        workspace_->LoadLink(node, claimant.link());
        const auto seat = node->seats.find(claimant.seat());
        if (seat != node->seats.end() && !IsShown(seat->second)) {
          BurySeat(node, seat->second, draft_);
        }
      }
    }
  }

  // The times must count although another machine's clock is ahead.
  void WriteTimes(Node* directory, const pb::DirectoryTimes& times) {
    const auto shown = DecodeTimes(
        workspace_->ItemBefore(ItemOf(directory->facts.ref.ino, keys::Times())).value_or(Bytes()));
    pb::Fact fact = Register(pb::Fact::TIMES);
    pb::Time& mtime = *fact.mutable_record()->mutable_mtime() = times.mtime();
    pb::Time& ctime = *fact.mutable_record()->mutable_ctime() = times.ctime();
    if (shown.ok() && shown->has_mtime()) {
      mtime.set_set_at(std::max(mtime.set_at(), shown->mtime().set_at() + 1));
      ctime.set_set_at(std::max(ctime.set_at(), shown->ctime().set_at() + 1));
    }
    draft_->Put(directory, std::move(fact));
  }

  // Each machine counts the usage itself.
  void WriteLimits(Node* directory, const Bytes& item) {
    pb::Quota limits;
    const std::optional<pb::Quota>& old = ViewOf(directory).quota;
    if (!limits.ParseFromString(item)) {
      return;
    }
    const bool is_removed = item.empty();
    const bool is_unchanged =
        is_removed ? !old.has_value()
                   : old.has_value() && old->limits_set_at() == limits.limits_set_at();
    if (is_unchanged) {
      return;
    }
    pb::Fact fact = Register(pb::Fact::QUOTA);
    fact.set_value(RenderQuota(limits, 0, 0));
    draft_->Put(directory, std::move(fact));
  }

  const CommitItems& commit_;
  RecordDraft* const draft_;
  Workspace* const workspace_;
  std::map<Ino, Operation> operations_;
  Intent intent_;
};

}  // namespace

void Translate(const CommitItems& commit, RecordDraft* draft) { Translator(commit, draft).Run(); }

}  // namespace kvfs::fs::derive
