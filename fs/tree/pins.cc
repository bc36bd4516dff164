#include "fs/tree/pins.h"

#include <algorithm>
#include <cassert>

#include "fs/model/appended_lines.h"
#include "fs/tree/absorption.h"

namespace kvfs::fs::derive {
namespace {

// Returns the value that makes a claim, or null if it is gone.
const pb::Fact* CauseOf(const Node& node, const pb::Claim& claim) {
  const InodeFacts& facts = node.facts;
  switch (claim.kind()) {
    case pb::Claim::LINK: {
      const auto part = facts.links.find(claim.link());
      return part != facts.links.end() ? FindValue(part->second, pb::Fact::PLACE, claim.value())
                                       : nullptr;
    }
    case pb::Claim::REVIVED:
      return facts.links.empty() ? Latest(facts.own, pb::Fact::MARK) : nullptr;
    case pb::Claim::COPY:
      return FindValue(facts.own, pb::Fact::CONTENT, claim.value());
    default:
      return FindValue(facts.own, pb::Fact::PLACE, claim.value());
  }
}

// Whether a loser is now part of the winner. That ends its conflict, whichever of them was written.
bool IsTakenUp(const pb::Inode& loser, const pb::Inode& winner) {
  return loser.size() > 0 &&
         ((!loser.digest().empty() && loser.digest() == winner.digest()) ||
          (appended_lines::HaveSameBase(loser, winner) &&
           appended_lines::MissingBytes(winner.appends(), loser.appends()) == 0));
}

// One correction can make others needless, so they are tried in this order.
enum class Fix : uint8_t {
  kPinDirectory,
  kBury,
  kPinHolder,  // of the name that it wants
  kPinLoser,
  kPinTwin,  // with the file that stands for it
  kPinOwnName,
  kNone,
};

// A correction that has been made to one seat.
struct MadeFix {
  Fix fix = Fix::kNone;
  Ino ino = 0;
  Bytes seat;

  auto operator<=>(const MadeFix&) const = default;
};

// The steps of ConfineTo().
class Confiner {
 public:
  Confiner(const Intent& intent, RecordDraft* draft)
      : intent_(intent), draft_(draft), workspace_(&draft->workspace()) {}

  // Each correction is made once, so this ends.
  void Run() {
    while (workspace_->ok()) {
      draft_->deriver().Derive();
      best_ = Fix::kNone;
      corrections_.clear();
      FindCorrections();
      if (corrections_.empty()) {
        return;
      }
      assert(best_ != Fix::kNone && "Propose() sets the kind with each correction");
      for (auto& [node, seat] : corrections_) {
        made_.insert(MadeFix{best_, node->facts.ref.ino, SeatId(seat.claim())});
        if (best_ == Fix::kBury) {
          BurySeat(node, std::move(seat), draft_);
        } else {
          PinSeat(node, std::move(seat), draft_);
        }
      }
    }
  }

 private:
  bool IsMade(Fix fix, const Node* node, const pb::Seat& seat) const {
    return made_.contains(MadeFix{fix, node->facts.ref.ino, SeatId(seat.claim())});
  }

  void Propose(Fix fix, Node* node, const pb::Seat& seat) {
    if (fix > best_ || IsMade(fix, node, seat)) {
      return;
    }
    if (std::exchange(best_, fix) != fix) {
      corrections_.clear();
    }
    corrections_.emplace_back(node, seat);
  }

  void FindCorrections() {
    for (auto& [ino, node] : workspace_->nodes()) {
      for (const auto& [id, before] : node.seats_before) {
        const auto found = node.seats.find(id);
        const pb::Seat* const now = found != node.seats.end() ? &found->second : nullptr;
        if (node.facts.is_directory()) {
          CheckDirectory(&node, before, now);
        } else if (CauseOf(node, before.claim()) != nullptr) {
          if (IsShown(before)) {
            CheckShown(&node, before, now);
          } else {
            CheckHidden(&node, before, now);
          }
        }
      }
      for (const auto& [id, now] : node.seats) {
        if (now.claim().kind() == pb::Claim::COPY && !node.seats_before.contains(id)) {
          CheckNewCopy(&node, now);
        }
      }
    }
    for (const Intent::Name& name : intent_.names) {
      CheckOwnName(name);
    }
  }

  // A directory that the operation does not name must neither move nor vanish (rule 7).
  void CheckDirectory(Node* node, const pb::Seat& before, const pb::Seat* now) {
    if (!intent_.placed.contains(node->facts.ref.ino) &&
        (now == nullptr || now->claim().place().parent() != before.claim().place().parent() ||
         now->outcome().name() != before.outcome().name())) {
      Propose(Fix::kPinDirectory, node, before);
    }
  }

  void CheckShown(Node* node, const pb::Seat& before, const pb::Seat* now) {
    if (now != nullptr && now->outcome().directory() == before.outcome().directory() &&
        now->outcome().name() == before.outcome().name()) {
      // Without its rival, a file that lives by its mark would be listed as a new conflict.
      if (before.outcome().displaces() && !now->outcome().displaces() &&
          !now->claim().is_pinned()) {
        Propose(Fix::kPinHolder, node, before);
      }
      return;
    }
    if (now != nullptr && before.outcome().is_to_be_joined() && now->outcome().is_to_be_joined()) {
      return;  // a pin would part it from its log
    }
    if (before.outcome().name() == before.claim().place().name()) {
      Propose(Fix::kPinHolder, node, before);
    } else if (!HasEndedItsConflict(node, before, now)) {
      Propose(Fix::kPinLoser, node, before);
    }
  }

  bool HasEndedItsConflict(Node* node, const pb::Seat& before, const pb::Seat* now) {
    const InodeView& view = draft_->deriver().ViewOf(node);
    if (now == nullptr) {
      pb::Inode copy = CauseOf(*node, before.claim())->record();
      copy.set_ino(node->facts.ref.ino);
      return view.is_alive && intent_.written.contains(copy.ino()) &&
             IsSameRecord(ToProto(view.self.value_or(Subject()).stamp), draft_->stamp()) &&
             IsTakenUp(copy, view.SubjectOf(copy.ino()).record);
    }
    const auto heir = workspace_->nodes().find(now->outcome().heir());
    if (heir == workspace_->nodes().end() || !draft_->deriver().ViewOf(&heir->second).self ||
        !(intent_.written.contains(heir->first) || intent_.written.contains(now->claim().ino()))) {
      return false;
    }
    return IsTakenUp(view.SubjectOf(now->claim().ino()).record,
                     draft_->deriver().ViewOf(&heir->second).SubjectOf(heir->first).record);
  }

  void CheckHidden(Node* node, const pb::Seat& before, const pb::Seat* now) {
    const Ino heir = before.outcome().heir();
    // Only shared memory has no heir. It would be contested again with its successor.
    if (heir != 0 &&
        (now == nullptr || !IsShown(*now) || intent_.revived.contains(node->facts.ref.ino))) {
      return;
    }
    // A hidden file goes with the one that stood for it, or `rm f` would make another f appear.
    if (heir == 0 || intent_.named.contains(heir) || intent_.named.contains(before.claim().ino())) {
      Propose(Fix::kBury, node, before);
    } else {
      PinWith(heir, node, before);
    }
  }

  // It was absorbed by a copy that has been pinned.
  void CheckNewCopy(Node* node, const pb::Seat& now) {
    const InodeView& view = draft_->deriver().ViewOf(node);
    const auto as_version = [node](Subject copy) {  // lineages count only within one inode
      copy.record.set_ino(node->facts.ref.ino);
      return copy;
    };
    for (const Subject& copy : view.copies) {
      if (IsShown(now) && copy.record.ino() != now.claim().ino() &&
          Absorbs(as_version(copy), as_version(view.SubjectOf(now.claim().ino())))) {
        PinWith(copy.record.ino(), node, now);
      }
    }
  }

  // A twin that still shows after that is deleted, since the heir has all that it holds.
  void PinWith(Ino heir, Node* node, pb::Seat twin) {
    if (IsMade(Fix::kPinTwin, node, twin)) {
      Propose(Fix::kBury, node, twin);
      return;
    }
    if (heirs_.empty() || !heirs_.contains(heir)) {
      for (const auto& [ino, other] : workspace_->nodes()) {
        for (const auto& [id, seat] : other.seats_before) {
          heirs_[seat.claim().ino()][id] = &seat;
        }
      }
    }
    // A companion may have met its heir under another name than the one that it wants.
    const pb::Seat* best = nullptr;
    for (const auto& [id, seat] : heirs_[heir]) {
      if (IsShown(*seat) && seat->outcome().directory() == twin.outcome().directory() &&
          (best == nullptr || seat->claim().place().name() == twin.claim().place().name())) {
        best = seat;
      }
    }
    if (best != nullptr) {
      *twin.mutable_outcome() = best->outcome();
      Propose(Fix::kPinTwin, node, twin);
    }
  }

  // A name that the operation gives must show as given, whatever else claims it.
  void CheckOwnName(const Intent::Name& name) {
    for (const auto& [id, now] : name.node->seats) {
      if (now.claim().kind() != pb::Claim::COPY && now.claim().link() == name.link &&
          IsSameRecord(now.claim().value(), draft_->stamp()) &&
          (now.outcome().name() != name.place.name() ||
           now.claim().place().parent() != name.place.parent())) {
        pb::Seat wanted;
        *wanted.mutable_claim() = now.claim();
        wanted.mutable_claim()->mutable_place()->set_parent(name.place.parent());
        wanted.mutable_outcome()->set_name(name.place.name());
        Propose(Fix::kPinOwnName, name.node, wanted);
      }
    }
  }

  const Intent& intent_;
  RecordDraft* const draft_;
  Workspace* const workspace_;
  Fix best_ = Fix::kNone;
  std::vector<std::pair<Node*, pb::Seat>> corrections_;  // all of the kind `best_`
  std::set<MadeFix> made_;
  std::map<Ino, std::map<Bytes, const pb::Seat*>> heirs_;
};

// Returns the file that has outlived a deletion, if that is what the item notes.
std::optional<Ino> SurvivorOf(const std::optional<Bytes>& item) {
  pb::ConflictNote note;
  const bool is_survival = item.has_value() && note.ParseFromString(*item) &&
                           note.kind() == pb::ConflictNote::EDIT_AND_DELETE;
  return is_survival ? std::optional(note.ino()) : std::nullopt;
}

// The list of conflicts shows a note until its copies are gone, and `show` also after that.
void SaveNotes(RecordDraft* draft) {
  draft->deriver().Render();
  Workspace& workspace = draft->workspace();
  const Bytes pk = NoteItem({}).first;
  std::vector<ItemName> changed;
  std::set<Ino> survivors;
  for (auto at = workspace.changed_items().lower_bound({pk, {}});
       at != workspace.changed_items().end() && at->first.first == pk; ++at) {
    changed.push_back(at->first);
    if (const std::optional<Ino> survivor = SurvivorOf(at->second)) {
      survivors.insert(*survivor);
    }
  }
  for (const ItemName& name : changed) {
    const std::optional<Bytes>& note = workspace.ItemBefore(name);
    // A write renews a survivor's mark, which gives the note of that conflict another key.
    const std::optional<Ino> survivor = SurvivorOf(note);
    const bool has_moved = survivor.has_value() && survivors.contains(*survivor);
    if (note.has_value() && !has_moved && workspace.GetNote(name.second)->empty()) {
      draft->PutNote(name.second, *note);
    }
  }
}

}  // namespace

void PinSeat(Node* node, pb::Seat seat, RecordDraft* draft) {
  const InodeView& view = draft->deriver().ViewOf(node);
  pb::Fact pin;
  pb::Place& place = *pin.mutable_place();
  place.set_parent(seat.claim().place().parent());
  place.set_name(seat.outcome().name());
  *place.mutable_named_by() = seat.claim().place().named_by();
  if (seat.claim().kind() == pb::Claim::COPY) {
    const bool is_shown = std::ranges::contains(view.claims, seat.claim().ino(), &pb::Claim::ino);
    const Subject owner =
        is_shown ? view.SubjectOf(seat.claim().ino()) : view.self.value_or(Subject());
    *pin.mutable_record() = AttributesPart(owner.record);
    for (const auto& [name, value] : owner.xattrs) {
      pb::Xattr* const xattr = pin.add_xattrs();
      xattr->set_name(name);
      xattr->set_value(value);
    }
  } else if (seat.outcome().has_origin()) {
    *pin.mutable_record()->mutable_conflict() = seat.outcome().origin();
  }
  const pb::Fact* const cause =
      CauseOf(*node, node->facts.is_directory() ? view.places.front() : seat.claim());
  if (cause != nullptr) {
    pin.MergeFrom(AnnotationOn(pb::Fact::PIN, *cause));
    draft->Put(node, std::move(pin));
  } else if (node->facts.is_directory()) {  // it has no value that a pin could go with
    pb::Fact real = Register(pb::Fact::PLACE);
    *real.mutable_place() = place;
    real.mutable_place()->set_link_id(seat.claim().place().link_id());
    draft->Put(node, std::move(real));
  }
}

void BurySeat(Node* file, pb::Seat seat, RecordDraft* draft) {
  const pb::Claim& claim = seat.claim();
  const pb::Fact* const cause = CauseOf(*file, claim);
  if (cause == nullptr) {
    return;
  }
  if (claim.kind() == pb::Claim::COPY) {
    draft->Spare(file, StampOf(*cause));
    return;
  }
  if (claim.kind() == pb::Claim::LINK) {
    draft->Remove(file, *cause);
  }
  if (!file->facts.links.empty()) {
    return;
  }
  pb::Inode record = draft->deriver().ViewOf(file).SubjectOf(claim.ino()).record;
  if (seat.outcome().heir() != 0) {  // a program that has it open can still write it back
    record.mutable_former_link()->set_parent(claim.place().parent());
    record.mutable_former_link()->set_name(claim.place().name());
    record.mutable_former_link()->set_link_id(claim.place().link_id());
  }
  draft->ScheduleReclaim(&record);
  draft->Kill(file);
  draft->PutAttributes(file, record);
}

void ConfineTo(const Intent& intent, RecordDraft* draft) {
  Confiner(intent, draft).Run();
  SaveNotes(draft);
}

}  // namespace kvfs::fs::derive
