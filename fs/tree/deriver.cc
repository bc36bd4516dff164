#include "fs/tree/deriver.h"

#include <algorithm>
#include <cassert>

#include "fs/model/appended_lines.h"
#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "fs/model/lineage.h"
#include "fs/tree/cycles.h"
#include "fs/tree/file_chunks.h"
#include "fs/tree/withheld.h"

namespace kvfs::fs::derive {
namespace {

using ItemNames = google::protobuf::RepeatedPtrField<pb::ItemName>;

template <typename Message>
bool AreSame(const Message& a, const Message& b) {
  return a.SerializeAsString() == b.SerializeAsString();
}

void AddName(const ItemName& name, ItemNames* names) {
  pb::ItemName* const added = names->Add();
  added->set_pk(name.first);
  added->set_ck(name.second);
}

// The items that an inode may always have, so that its row need not list them.
std::vector<ItemName> UsualItems(InodeRef ref) {
  if (ref.ino == ref.home) {
    return {ItemOf(ref.ino, keys::Self()), ItemOf(ref.ino, keys::Alive()),
            ItemOf(ref.ino, keys::Times())};
  }
  return {ItemOf(ref.home, keys::Inode(ref.ino)), ItemOf(ref.home, keys::Inline(ref.ino))};
}

bool HasSubject(const InodeView& view, Ino ino) {
  const auto is_it = [ino](const Subject& subject) { return subject.record.ino() == ino; };
  return (view.self.has_value() && is_it(*view.self)) || std::ranges::any_of(view.copies, is_it);
}

bool HoldsItsName(const pb::Seat& seat) {
  return seat.outcome().name() == seat.claim().place().name();
}

}  // namespace

Node* Deriver::Outdate(Node* node) {
  outdated_[node->facts.ref.ino] = node->facts.ref.home;
  return node;
}

// ---- Facts ----

void Deriver::Apply(InodeRef ref, const pb::FactChange& change, const pb::Stamp& record) {
  const pb::Fact& fact = change.fact();
  if (ref == kNotesRef) {
    ApplyChange(change, record, workspace_->GetNote(fact.key()));
    // The remaining values give the item. Only a conversion removes the last one.
    SetItem(NoteItem(fact.key()), std::nullopt);
    return;
  }
  Node* const node = workspace_->Get(ref);
  node->is_changed = true;
  if (fact.kind() == pb::Fact::TIMES) {  // they decide nothing
    ApplyChange(change, record, &node->facts.own);
    Outdate(node);
    if (const Ino group = node->state.group(); group != 0) {
      Outdate(Directory(group));
    }
    return;
  }
  const auto exists = [node] {
    return Latest(node->facts.own, pb::Fact::ATTRIBUTES) != nullptr &&
           (node->facts.is_directory() || Latest(node->facts.own, pb::Fact::CONTENT) != nullptr);
  };
  const bool existed = exists();
  workspace_->LoadLink(node, fact.link());
  NoteCompanions(node);
  NoteChunks(node, change, record);
  const bool is_place = node->facts.is_directory() &&
                        (fact.kind() == pb::Fact::PLACE || fact.kind() == pb::Fact::PIN);
  if (is_place && !moved_.contains(ref.ino)) {
    moved_[ref.ino] = ViewOf(node).places.front().place().parent();
  }
  Facts* const part = PartFor(fact, &node->facts);
  ApplyChange(change, record, part);
  if (fact.link() != 0 && part->empty()) {
    node->facts.links.erase(fact.link());
    workspace_->LoadFirstLink(node);
  }
  NoteCompanions(node);
  if (exists() != existed) {
    workspace_->LoadAllLinks(node);
  }
  node->view.reset();
  changed_[ref.ino] = node;
  if (ref.ino == kRootIno && fact.kind() == pb::Fact::ATTRIBUTES) {
    NoteUnownedDirectories();
  }
}

void Deriver::Refresh(Node* node) { changed_[node->facts.ref.ino] = node; }

// A WAL or journal is named after its database (rule 9), so its claim changes with that one's
// facts.
void Deriver::NoteCompanions(Node* file) {
  for (const InodeRef ref : CompanionsOf(file->facts)) {
    changed_[ref.ino] = workspace_->Get(ref);
  }
}

// Call it before the change is applied.
void Deriver::NoteChunks(Node* file, const pb::FactChange& change, const pb::Stamp& record) {
  const InodeFacts& facts = file->facts;
  const Kind kind = change.fact().kind();
  std::vector<client::ChunkDrop> released;
  std::vector<client::ChunkDrop> named;
  if (kind == pb::Fact::CONTENT && !IsPlainWrite(change, facts)) {
    AddTopChunks(facts.ref, change.fact().record(), &named);
    for (const pb::Stamp& replaced : change.replaces()) {
      if (const pb::Fact* const content = FindValue(facts.own, kind, replaced)) {
        AddTopChunks(facts.ref, content->record(), &released);
      }
    }
  } else if (!change.only_removes() && !facts.is_directory() && facts.links.empty() &&
             Latest(facts.own, pb::Fact::MARK) == nullptr && kind != pb::Fact::ATTRIBUTES) {
    // A file without a name may get one, after this machine has freed or withheld its chunks.
    for (const pb::Fact* content : ValuesOf(facts.own, pb::Fact::CONTENT)) {
      if (FindAnnotation(facts.own, pb::Fact::SPARE, *content) != nullptr ||
          !IsSameRecord(content->stamp(), record)) {
        AddTopChunks(facts.ref, content->record(), &named);
      }
    }
  }
  // A spare content is not fetched while work hides it, and may show once that is spare too.
  const bool may_uncover =
      kind == pb::Fact::SPARE && ValuesOf(facts.own, pb::Fact::CONTENT).size() > 1;
  if (!released.empty() || !named.empty() || may_uncover) {
    workspace_->NoteContents(facts.ref, released);
  }
}

// A copy has references of its own while it is shown, as any file does.
void Deriver::NoteChunksOfCopies(Node* file) {
  const auto shown_in = [](const Seats& seats) {
    std::set<Ino> copies;
    for (const auto& [id, seat] : seats) {
      if (IsShown(seat) && !IsName(seat)) {
        copies.insert(seat.claim().ino());
      }
    }
    return copies;
  };
  const std::set<Ino> before = shown_in(file->seats_before);
  const std::set<Ino> now = shown_in(file->seats);
  const Ino home = file->facts.ref.home;
  for (const Ino ino : now) {
    if (!before.contains(ino) && HasChunks(ViewOf(file).SubjectOf(ino).record)) {
      workspace_->NoteContents({.ino = ino, .home = home}, {});
    }
  }
  for (const Ino ino : before) {
    const Result<pb::Inode> old =
        DecodeInode(workspace_->ItemBefore(ItemOf(home, keys::Inode(ino))).value_or("?"));
    if (!now.contains(ino) && old.ok() && HasChunks(*old)) {
      std::vector<client::ChunkDrop> released;
      AddTopChunks({.ino = ino, .home = home}, *old, &released);
      workspace_->NoteContents({.ino = ino, .home = home}, released);
    }
  }
}

// They have the owner of the root.
void Deriver::NoteUnownedDirectories() {
  changed_[kLostAndFoundIno] = Directory(kLostAndFoundIno);
  for (const Slot slot : workspace_->ClaimedSlots(kLostAndFoundIno)) {
    for (const auto& claimant : workspace_->GetSlot(kLostAndFoundIno, slot)->claimants()) {
      changed_[claimant.ino()] = workspace_->Get({.ino = claimant.ino(), .home = claimant.home()});
    }
  }
}

const InodeView& Deriver::ViewOf(Node* node) {
  if (node->view.has_value()) {
    return *node->view;
  }
  if (!node->facts.is_directory()) {
    return node->view.emplace(ViewFile(node->facts, [this](InodeRef database) {
      return ViewFile(workspace_->Get(database)->facts, {});
    }));
  }
  const bool has_owner = Latest(node->facts.own, pb::Fact::ATTRIBUTES) != nullptr;
  return node->view.emplace(
      ViewDirectory(node->facts, (has_owner ? node : Directory(kRootIno))->facts));
}

void Deriver::Derive() {
  PlaceDirectories();
  while (!changed_.empty()) {
    Reclaim(changed_.extract(changed_.begin()).mapped());
  }
  // A slot may be decided before its directory's, which then opens it again.
  while (!open_slots_.empty() && workspace_->ok()) {
    Decide(open_slots_.extract(open_slots_.begin()).value());
  }
}

// ---- Step 1 ----

// Any cycle holds a directory that has another parent now, or one that gave way before. Leaving out
// the others spares each removal the walk to the root.
void Deriver::PlaceDirectories() {
  if (moved_.empty()) {
    return;
  }
  std::set<Ino> starts = workspace_->Undone();
  for (const auto& [ino, former_parent] : std::exchange(moved_, {})) {
    if (ViewOf(Directory(ino)).places.front().place().parent() != former_parent) {
      starts.insert(ino);
    }
  }
  std::map<Ino, uint32_t> choices =
      BreakCycles(starts, [this](Ino ino) -> const auto& { return ViewOf(Directory(ino)).places; });
  // A directory that gave way takes its first place again once its cycle is gone.
  for (const Ino ino : starts) {
    choices.try_emplace(ino, 0);
  }
  for (const auto& [ino, choice] : choices) {
    if (Node* const directory = Directory(ino); directory->state.choice() != choice) {
      directory->state.set_choice(choice);
      changed_[ino] = directory;
    }
  }
}

// ---- Step 2 ----

void Deriver::Reclaim(Node* node) {
  const Ino ino = node->facts.ref.ino;
  node->is_changed = true;
  node->view.reset();
  const InodeView& view = ViewOf(node);
  Outdate(node);
  if (LacksBytes(node->facts)) {
    workspace_->NoteContents(node->facts.ref, {});
  }
  std::map<Bytes, const pb::Claim*> wanted;
  for (const pb::Claim& claim : view.claims) {
    wanted[SeatId(claim)] = &claim;
  }
  if (ino == kRootIno) {
    pb::Outcome context;
    context.set_project(view.quota.has_value() ? ino : 0);
    Regroup(node, ino, context);
  } else if (node->facts.is_directory()) {
    // A removed directory shows while it has an entry, which would otherwise have no path (rule 5).
    if (view.is_alive || !workspace_->ClaimedSlots(ino, 1).empty()) {
      assert(!view.places.empty() && "every directory has lost+found as its last place");
      const pb::Claim& claim =
          view.places[std::min<size_t>(node->state.choice(), view.places.size() - 1)];
      wanted[SeatId(claim)] = &claim;
    } else {
      Regroup(node, 0, {});
    }
  }
  for (auto at = node->seats.begin(); at != node->seats.end();) {
    if (wanted.contains(at->first)) {
      ++at;
      continue;
    }
    Withdraw(node, at->first, at->second.claim());
    SetOutcome(node, &at->second, {});
    at = node->seats.erase(at);
  }
  for (const auto& [id, claim] : wanted) {
    const auto [at, is_new] = node->seats.try_emplace(id);
    pb::Seat& seat = at->second;
    if (is_new || !AreSame(seat.claim(), *claim)) {
      if (!is_new) {
        Withdraw(node, id, seat.claim());
      }
      *seat.mutable_claim() = *claim;
      Enter(node, id, *claim);
    } else if (seat.outcome().is_contested() || node->facts.is_directory()) {
      Reopen(*claim);  // the content or the attributes may decide it
    }
  }
}

void Deriver::Enter(Node* node, const Bytes& id, const pb::Claim& claim) {
  const Ino parent = claim.place().parent();
  pb::SlotRow::Claimant* const claimant =
      workspace_->GetSlot(parent, SlotOfName(claim.place().name()))->add_claimants();
  claimant->set_ino(node->facts.ref.ino);
  claimant->set_home(node->facts.ref.home);
  claimant->set_link(claim.link());
  claimant->set_seat(id);
  Reopen(claim);
  // The entry brings its directory back, if that is not shown.
  if (Directory(parent)->seats.empty() && Directory(parent)->state.group() == 0) {
    changed_[parent] = Directory(parent);
  }
}

void Deriver::Withdraw(Node* node, const Bytes& id, const pb::Claim& claim) {
  const Ino parent = claim.place().parent();
  auto& claimants =
      *workspace_->GetSlot(parent, SlotOfName(claim.place().name()))->mutable_claimants();
  const auto is_own = [&](const pb::SlotRow::Claimant& one) {
    return one.ino() == node->facts.ref.ino && one.seat() == id;
  };
  claimants.erase(std::remove_if(claimants.begin(), claimants.end(), is_own), claimants.end());
  Reopen(claim);
  // A removed directory goes with its last entry.
  if (parent != kRootIno && !ViewOf(Directory(parent)).is_alive) {
    changed_[parent] = Directory(parent);
  }
}

// A directory without a group opens all its slots when it gets one.
void Deriver::Reopen(const pb::Claim& claim) {
  if (const Ino group = Directory(claim.place().parent())->state.group(); group != 0) {
    open_slots_.emplace(group, SlotOfName(claim.place().name()));
  }
}

// ---- Step 3 ----

void Deriver::Decide(SlotName name) {
  const auto [directory, slot] = name;
  const pb::InodeState& listing = Directory(directory)->state;
  std::vector<Rival> rivals;
  std::vector<std::pair<Node*, pb::Seat*>> seats;
  // A union shows one set of names, so the claims in all its members compete.
  for (const Ino member : listing.members()) {
    for (const auto& claimant : workspace_->GetSlot(member, slot)->claimants()) {
      Node* const node = workspace_->Get({.ino = claimant.ino(), .home = claimant.home()});
      workspace_->LoadLink(node, claimant.link());
      const auto seat = node->seats.find(claimant.seat());
      const InodeView& view = ViewOf(node);
      // Both rows come from the disk, so a mismatch is an error and no assertion.
      if (seat == node->seats.end() || !HasSubject(view, seat->second.claim().ino())) {
        workspace_->Fail(Status::Corruption("directory " + std::to_string(member) +
                                            " lists a claim that its inode lacks"));
        return;
      }
      const pb::Claim& claim = seat->second.claim();
      rivals.push_back({&claim, &view.SubjectOf(claim.ino()), view.quota.has_value()});
      seats.emplace_back(node, &seat->second);
    }
  }
  const Verdict verdict =
      Contest({directory, slot, listing.project(), listing.is_in_trash()}, rivals);
  assert(verdict.outcomes.size() == seats.size() && "each rival has an outcome");
  Items& items = slot_items_[name] = {};
  RenderSlot(name_key_, rivals, verdict, &items);
  for (size_t i = 0; i < seats.size(); ++i) {
    const auto [node, seat] = seats[i];
    const pb::Outcome& outcome = verdict.outcomes[i];
    SetOutcome(node, seat, outcome);
    if (node->facts.is_directory()) {
      Regroup(node, outcome.heir() != 0 ? outcome.heir() : node->facts.ref.ino, outcome);
    }
  }
}

void Deriver::SetOutcome(Node* node, pb::Seat* seat, pb::Outcome outcome) {
  if (AreSame(seat->outcome(), outcome)) {
    return;
  }
  const bool was_name = IsName(*seat);
  *seat->mutable_outcome() = std::move(outcome);
  if (!node->facts.is_directory()) {
    node->state.set_names(node->state.names() + (IsName(*seat) ? 1 : 0) - (was_name ? 1 : 0));
  }
  Outdate(node)->is_changed = true;
}

void Deriver::Regroup(Node* directory, Ino group, const pb::Outcome& context) {
  const Ino ino = directory->facts.ref.ino;
  pb::InodeState& state = directory->state;
  if (const Ino former = state.group(); former != group) {
    state.set_group(group);
    for (const Ino one : {former, group}) {
      if (one == 0) {
        continue;
      }
      Node* const head = Outdate(Directory(one));
      head->is_changed = true;
      auto& members = *head->state.mutable_members();
      members.erase(std::remove(members.begin(), members.end(), ino), members.end());
      if (one == group) {
        members.Add(ino);
        std::ranges::sort(members);
      }
      // A directory that was not shown has only the entries that this record gives it.
      ReopenAll(ino, one, /*may_defer=*/former != 0);
    }
  } else if (group != 0 && group != ino && outdated_.contains(ino)) {
    Outdate(Directory(group));  // a member's mode counts for the union
  }
  if (state.project() != context.project() || state.is_in_trash() != context.is_in_trash()) {
    state.set_project(context.project());
    state.set_is_in_trash(context.is_in_trash());
    for (const Ino member : state.members()) {
      ReopenAll(member, ino, /*may_defer=*/true);
    }
  }
  directory->is_changed = true;
}

// A note can pass from a slot of one group to that of the next. So once a member is deferred, each
// of its slots is decided for all its groups at once.
void Deriver::ReopenAll(Ino member, Ino group, bool may_defer) {
  pb::DeferredRow* const deferred = workspace_->GetDeferred(member);
  if (deferred->groups().empty()) {
    const std::vector<Slot> slots =
        workspace_->ClaimedSlots(member, may_defer ? slots_left_ + 1 : SIZE_MAX);
    if (!may_defer || slots.size() <= slots_left_) {
      for (const Slot slot : slots) {
        open_slots_.emplace(group, slot);
      }
      slots_left_ -= std::min(slots_left_, slots.size());
      return;
    }
    slots_left_ = 0;  // it has read that many
  }
  if (!std::ranges::contains(deferred->groups(), group)) {
    deferred->add_groups(group);
  }
  deferred->set_next_slot(0);
}

bool Deriver::Resume() {
  const std::vector<Ino> members = workspace_->StoredDeferred(slots_left_);
  for (auto member = members.begin(); member != members.end() && slots_left_ > 0; ++member) {
    pb::DeferredRow* const deferred = workspace_->GetDeferred(*member);
    const std::vector<Slot> slots =
        workspace_->StoredSlots(*member, deferred->next_slot(), slots_left_);
    for (const Slot slot : slots) {
      for (const Ino group : deferred->groups()) {
        open_slots_.emplace(group, slot);
      }
    }
    if (slots.size() < slots_left_) {
      deferred->Clear();
    } else {
      deferred->set_next_slot(uint64_t{slots.back()} + 1);
    }
    slots_left_ -= slots.size();
  }
  return !members.empty();
}

// ---- Step 4 ----

Items Deriver::RenderNode(Node* node) {
  Items items;
  if (!node->facts.is_directory()) {
    // The form of its links may change.
    if (std::min(node->state.names(), node->names_before) <= 2) {
      workspace_->LoadAllLinks(node);
    }
    std::vector<const pb::Seat*> seats;
    for (const auto& [id, seat] : node->seats) {
      seats.push_back(&seat);
    }
    RenderFile(node->facts, ViewOf(node), std::move(seats), node->state.names(), &items);
    CountLosses(node, &items);
    NoteChunksOfCopies(node);
    return items;
  }
  const pb::InodeState& state = node->state;
  DirectoryParts parts{.self = {&node->facts, &ViewOf(node)},
                       .seat = node->seats.empty() ? nullptr : &node->seats.begin()->second,
                       .choice = state.choice(),
                       .members = {},
                       .subdirectories = static_cast<uint64_t>(state.subdirectories())};
  for (const Ino member : state.members()) {
    parts.members.push_back({&Directory(member)->facts, &ViewOf(Directory(member))});
  }
  RenderDirectory(parts, &items);
  if (const auto& limits = ViewOf(node).quota; limits.has_value() && !parts.members.empty()) {
    items[ItemOf(node->facts.ref.ino, keys::Quota())] =
        RenderQuota(*limits, state.used_bytes(), state.used_files());
  }
  return items;
}

// `content_conflicts` tells the mount that the version of an open file may have lost. That depends
// on what this machine showed before, so it is the one field that does not follow from the facts.
void Deriver::CountLosses(Node* file, Items* items) {
  const InodeRef ref = file->facts.ref;
  const auto item = items->find(ItemOf(ref.home, keys::Inode(ref.ino)));
  if (item == items->end()) {
    return;
  }
  const Result<pb::Inode> before = DecodeInode(workspace_->ItemBefore(item->first).value_or("?"));
  if (!before.ok()) {
    return;
  }
  const InodeView& view = ViewOf(file);
  const pb::Inode& now = view.SubjectOf(ref.ino).record;
  bool awaits_lines = false;
  bool has_lost = false;
  for (const auto& [id, seat] : file->seats) {
    const auto old = file->seats_before.find(id);
    const bool is_new = old == file->seats_before.end();
    awaits_lines |= seat.outcome().has_lines_to_join();
    if (seat.claim().kind() == pb::Claim::COPY) {
      has_lost |= is_new || before->has_lines_to_join();
    } else if (now.has_family() || now.is_shared_memory()) {  // these are found by their names
      has_lost |= !HoldsItsName(seat) && (is_new || HoldsItsName(old->second));
    }
  }
  const bool goes_on = RevisionOf(*before) == RevisionOf(now) || Precedes(*before, now) ||
                       appended_lines::HaveSameBase(*before, now);
  has_lost |= !view.absorbed.empty() && !goes_on;
  const bool counts = has_lost && !awaits_lines;
  if (const uint32_t losses = before->content_conflicts() + (counts ? 1 : 0); losses > 0) {
    Result<pb::Inode> record = DecodeInode(item->second);
    workspace_->Fail(record.status());
    if (record.ok()) {
      record->set_content_conflicts(losses);
      item->second = record->SerializeAsString();
    }
  }
}

void Deriver::ReplaceNodeItems(Node* node, ItemChanges* changes) {
  const InodeRef ref = node->facts.ref;
  Items items = RenderNode(node);
  const std::vector<ItemName> usual = UsualItems(ref);
  // The items of a copy are those of its original's row, until it has facts of its own.
  node->has_items |= !items.empty();
  for (const ItemName& name : node->has_items ? usual : std::vector<ItemName>()) {
    changes->try_emplace(name);
  }
  for (const ItemName& name : std::exchange(node->link_items, {})) {
    changes->try_emplace(name);
  }
  for (const pb::ItemName& name : node->state.items()) {
    changes->try_emplace({name.pk(), name.ck()});
  }
  node->state.clear_items();
  const Bytes link_prefix = keys::LinkPrefix(ref.ino);
  for (auto& [name, value] : items) {
    if (name.second.starts_with(link_prefix)) {
      node->link_items.insert(name);
    } else if (!std::ranges::contains(usual, name)) {
      AddName(name, node->state.mutable_items());
    }
    (*changes)[name] = std::move(value);
  }
  node->is_changed = true;
}

// An item can pass from one producer to another, so all of them are collected before any is set.
void Deriver::Render() {
  Derive();
  ItemChanges changes;
  while (!slot_items_.empty()) {  // one by one, so that no item is in memory twice
    const auto rendered = slot_items_.extract(slot_items_.begin());
    const auto [directory, slot] = rendered.key();
    ItemNames* const shown = workspace_->GetSlot(directory, slot)->mutable_items();
    for (const pb::ItemName& name : *shown) {
      changes.try_emplace({name.pk(), name.ck()});
    }
    shown->Clear();
    for (auto& [name, value] : rendered.mapped()) {
      AddName(name, shown);
      changes[name] = std::move(value);
    }
  }
  // Setting an item can change a directory's count of subdirectories, or its usage.
  while ((!changes.empty() || !outdated_.empty()) && workspace_->ok()) {
    for (const auto& [ino, home] : std::exchange(outdated_, {})) {
      ReplaceNodeItems(workspace_->Get({.ino = ino, .home = home}), &changes);
    }
    while (!changes.empty()) {
      const auto change = changes.extract(changes.begin());
      SetItem(change.key(), std::move(change.mapped()));
    }
  }
}

void Deriver::SetItem(const ItemName& name, std::optional<Bytes> value) {
  if (name.first == NoteItem({}).first) {  // a note that was saved or resolved stays so
    if (const pb::Fact* note =
            Latest(*workspace_->GetNote(name.second), pb::Fact::NOTE, name.second)) {
      value = note->value().empty() ? std::nullopt : std::optional(note->value());
    }
  }
  const std::optional<Bytes>& old = workspace_->Item(name);
  if (old == value) {
    return;
  }
  const Tally before = old.has_value() ? TallyOf(name, *old) : Tally();
  const Tally after = value.has_value() ? TallyOf(name, *value) : Tally();
  workspace_->SetItem(name, std::move(value));
  if (before == after) {
    return;
  }
  for (const auto& [tally, sign] : {std::pair(before, -1), std::pair(after, 1)}) {
    // The entry of a directory counts for its parent, and a record for its quota.
    const bool is_subdirectory = tally.parent != 0;
    if (const Ino ino = is_subdirectory ? tally.parent : tally.project; ino != 0) {
      pb::InodeState& state = Outdate(Directory(ino))->state;
      state.set_subdirectories(state.subdirectories() + (is_subdirectory ? sign : 0));
      state.set_used_files(state.used_files() + (is_subdirectory ? 0 : sign));
      state.set_used_bytes(state.used_bytes() + sign * tally.bytes);
    }
  }
}

}  // namespace kvfs::fs::derive
