#include "tests/support/whole_tree.h"

#include <algorithm>
#include <cassert>
#include <list>

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "fs/tree/cycles.h"

namespace kvfs::testing {
namespace {

using namespace fs;          // NOLINT(google-build-using-namespace)
using namespace fs::derive;  // NOLINT(google-build-using-namespace)

class Derivation {
 public:
  Derivation(std::map<Ino, InodeFacts> inodes, const SipHashKey& name_key)
      : inodes_(std::move(inodes)), name_key_(name_key) {}

  Items Run() {
    std::set<Ino> directories;
    for (const auto& [ino, facts] : std::map(inodes_)) {
      if (facts.is_directory()) {
        directories.insert(ino);
      }
      for (const pb::Claim& claim : View(facts.ref).claims) {
        AddSeat(facts.ref, claim);
      }
    }
    // A directory that has no facts is only known as a parent.
    for (const auto& [parent, seats] : by_parent_) {
      directories.insert(parent);
    }
    choices_ = BreakCycles(
        directories, [this](Ino ino) -> const auto& { return View(DirectoryRef(ino)).places; });
    for (const Ino ino : directories) {
      if (View(DirectoryRef(ino)).is_alive || by_parent_.contains(ino)) {
        Show(ino);
      }
    }
    const bool has_quota = View(DirectoryRef(kRootIno)).quota.has_value();
    List({.directory = kRootIno, .project = has_quota ? kRootIno : 0}, {kRootIno});
    Render();
    return std::move(items_);
  }

 private:
  struct Held {
    InodeRef owner;
    pb::Seat seat;
  };

  const InodeFacts& FactsOf(InodeRef ref) {
    return inodes_.try_emplace(ref.ino, InodeFacts{.ref = ref}).first->second;
  }

  const InodeView& View(InodeRef ref) {
    const auto [at, is_new] = views_.try_emplace(ref.ino);
    if (is_new && ref.ino == ref.home) {
      at->second = ViewDirectory(FactsOf(ref), FactsOf(DirectoryRef(kRootIno)));
    } else if (is_new) {
      at->second = ViewFile(FactsOf(ref),
                            [this](InodeRef database) { return ViewFile(FactsOf(database), {}); });
    }
    return at->second;
  }

  void AddSeat(InodeRef owner, const pb::Claim& claim) {
    Held& held = seats_.emplace_back(Held{.owner = owner});
    *held.seat.mutable_claim() = claim;
    by_parent_[claim.place().parent()].push_back(&held);
    by_owner_[owner.ino].push_back(&held.seat);
  }

  // Shows a directory and those above it.
  void Show(Ino ino) {
    while (ino != kRootIno && !by_owner_.contains(ino)) {
      const pb::Claim& claim = View(DirectoryRef(ino)).places[choices_[ino]];
      AddSeat(DirectoryRef(ino), claim);
      ino = claim.place().parent();
    }
  }

  // Lists the entries of all `members` in one directory, and goes on below.
  void List(Arena arena, std::vector<Ino> members) {
    std::map<Slot, std::vector<Held*>> slots;
    for (const Ino member : members) {
      for (Held* const held : by_parent_[member]) {
        slots[SlotOf(name_key_, held->seat.claim().place().name())].push_back(held);
      }
    }
    std::ranges::sort(members);
    members_[arena.directory] = std::move(members);
    std::map<Ino, std::vector<Ino>> unions;
    for (const auto& [slot, seats] : slots) {
      std::vector<Rival> rivals;
      for (const Held* held : seats) {
        const InodeView& view = View(held->owner);
        rivals.push_back({&held->seat.claim(), &view.SubjectOf(held->seat.claim().ino()),
                          view.quota.has_value()});
      }
      arena.slot = slot;
      const Verdict verdict = Contest(arena, rivals);
      RenderSlot(name_key_, rivals, verdict, &items_);
      for (size_t i = 0; i < seats.size(); ++i) {
        const pb::Outcome& outcome = *seats[i]->seat.mutable_outcome() = verdict.outcomes[i];
        if (const InodeRef owner = seats[i]->owner; owner.ino == owner.home) {
          unions[outcome.heir() != 0 ? outcome.heir() : owner.ino].push_back(owner.ino);
        }
      }
    }
    for (auto& [head, its_members] : unions) {
      const pb::Outcome& outcome = by_owner_[head].front()->outcome();
      List({head, 0, outcome.project(), outcome.is_in_trash()}, std::move(its_members));
    }
  }

  void Render() {
    std::map<Ino, uint64_t> subdirectories;
    for (const auto& [name, value] : items_) {
      ++subdirectories[TallyOf(name, value).parent];
    }
    for (const auto& [ino, facts] : inodes_) {
      const std::vector<const pb::Seat*>& seats = by_owner_[ino];
      if (!facts.is_directory()) {
        const auto names =
            std::ranges::count_if(seats, [](const pb::Seat* one) { return IsName(*one); });
        RenderFile(facts, View(facts.ref), seats, static_cast<uint64_t>(names), &items_);
        continue;
      }
      DirectoryParts parts{.self = {&facts, &View(facts.ref)},
                           .seat = seats.empty() ? nullptr : seats.front(),
                           .choice = choices_[ino],
                           .subdirectories = subdirectories[ino]};
      for (const Ino member : members_[ino]) {
        parts.members.push_back({&inodes_.at(member), &View(DirectoryRef(member))});
      }
      RenderDirectory(parts, &items_);
    }
    std::map<Ino, std::pair<int64_t, int64_t>> usage;
    for (const auto& [name, value] : items_) {
      const Tally tally = TallyOf(name, value);
      usage[tally.project].first += tally.bytes;
      ++usage[tally.project].second;
    }
    for (const auto& [ino, view] : views_) {
      if (view.quota.has_value() && !members_[ino].empty()) {
        items_[ItemOf(ino, keys::Quota())] =
            RenderQuota(*view.quota, usage[ino].first, usage[ino].second);
      }
    }
  }

  std::map<Ino, InodeFacts> inodes_;
  const SipHashKey name_key_;
  std::map<Ino, InodeView> views_;
  std::map<Ino, uint32_t> choices_;
  std::list<Held> seats_;
  std::map<Ino, std::vector<Held*>> by_parent_;
  std::map<Ino, std::vector<const pb::Seat*>> by_owner_;
  std::map<Ino, std::vector<Ino>> members_;
  Items items_;
};

Bytes Comparable(const ItemName& name, const Bytes& value) {
  Result<pb::Inode> record = DecodeInode(value);
  if (!keys::ParseInode(name.second).has_value() || !record.ok()) {
    return value;
  }
  record->clear_content_conflicts();
  return record->SerializeAsString();
}

}  // namespace

void WholeTree::Apply(ByteView facts, const VersionStamp& record) {
  pb::FactChanges changes;
  [[maybe_unused]] const bool is_parsed = changes.ParseFromString(Bytes(facts));
  assert(is_parsed);
  for (const pb::FactChanges::OfInode& one : changes.inodes()) {
    const InodeRef ref{.ino = one.ino(), .home = one.home()};
    for (const pb::FactChange& change : one.changes()) {
      if (ref == kNotesRef) {
        ApplyChange(change, ToProto(record), &notes_[change.fact().key()]);
        continue;
      }
      InodeFacts& inode = inodes_.try_emplace(ref.ino, InodeFacts{.ref = ref}).first->second;
      ApplyChange(change, ToProto(record), PartFor(change.fact(), &inode));
      std::erase_if(inode.links, [](const auto& link) { return link.second.empty(); });
      if (inode.own.empty() && inode.xattrs.empty() && inode.links.empty()) {
        inodes_.erase(ref.ino);
      }
    }
  }
}

Items WholeTree::Derive() const {
  Items items = Derivation(inodes_, name_key_).Run();
  for (const auto& [ck, values] : notes_) {
    if (!values.empty() && values.begin()->value().empty()) {
      items.erase(NoteItem(ck));
    } else if (!values.empty()) {
      items[NoteItem(ck)] = values.begin()->value();
    }
  }
  return items;
}

std::string FirstDifference(const Items& expected, const Items& found) {
  const auto describe = [](const ItemName& name) {
    return "item " + ToHex(name.first) + "/" + ToHex(name.second);
  };
  for (const auto& [name, value] : expected) {
    const auto other = found.find(name);
    if (other == found.end()) {
      return describe(name) + " is missing";
    }
    if (other->second != value && Comparable(name, other->second) != Comparable(name, value)) {
      return describe(name) + " is " + ToHex(other->second) + ", not " + ToHex(value);
    }
  }
  for (const auto& [name, value] : found) {
    if (!expected.contains(name)) {
      return describe(name) + " is left over";
    }
  }
  return "";
}

}  // namespace kvfs::testing
