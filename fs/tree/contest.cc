#include "fs/tree/contest.h"

#include <algorithm>
#include <cassert>
#include <charconv>
#include <map>
#include <numeric>
#include <set>

#include "fs/model/appended_lines.h"
#include "fs/model/lineage.h"
#include "fs/model/own_names.h"
#include "fs/model/posix.h"
#include "fs/model/program_names.h"
#include "fs/model/union_rules.h"
#include "fs/tree/absorption.h"

namespace kvfs::fs::derive {
namespace {

constexpr int kMaxTrashVersions = 999;

// A conflict name has its slot as its hash, so that it stays there even if its stem is cut.
std::optional<Slot> SlotInMark(ByteView name) {
  constexpr ByteView kBeforeHash = ".conflict-00000000-20260131T235959Z-";
  constexpr size_t kDigits = 8;
  const size_t mark = name.rfind(".conflict-");
  if (mark == ByteView::npos) {
    return std::nullopt;
  }
  // Any other name with digits at the place of an id's hash is stored in that slot too.
  const std::optional<ByteView> whole = LeadingConflictMark(name.substr(mark));
  const size_t end = mark + (whole.has_value() ? whole->size() : kBeforeHash.size() + kDigits);
  if (name.size() < end) {
    return std::nullopt;
  }
  const char* const digits = name.data() + end - kDigits;
  Slot slot = 0;
  const bool is_hash = std::from_chars(digits, digits + kDigits, slot, 16).ptr == digits + kDigits;
  return is_hash ? std::optional(slot) : std::nullopt;
}

// Returns the name to which this one belongs.
std::optional<Bytes> PrincipalOf(ByteView name) {
  for (const FileRole role :
       {FileRole::kJournal, FileRole::kWal, FileRole::kWalIndex, FileRole::kLmdbLock}) {
    if (std::optional<Bytes> database = DatabaseOf(name, role)) {
      return database;
    }
  }
  constexpr size_t kLongestNumber = ByteView("~999").size();
  const size_t tilde = name.find_last_not_of("0123456789");
  const bool is_numbered =
      tilde != ByteView::npos && name[tilde] == '~' && name.size() - tilde <= kLongestNumber;
  return is_numbered ? std::optional(Bytes(name.substr(0, tilde))) : std::nullopt;
}

// Of the claims to one name, the smallest keeps it.
struct Rank {
  bool is_file = false;          // A directory wins, so that the paths below it stay.
  bool is_beside = false;        // A conflict copy never takes the name.
  bool has_no_database = false;  // A WAL stays beside the database that it belongs to.
  bool is_unpinned = false;      // What an operation has seen in place stays there.
  bool yields = false;           // A deleted file that has come back and does not compete.
  bool is_empty = false;         // An empty save never displaces content.
  uint64_t age = 0;              // The latest save wins, and the unit with the latest work.
  Ino ino = 0;                   // These two make the order the same on every machine.
  Bytes seat;

  auto operator<=>(const Rank&) const = default;
};

// The order in which names are decided. A database's name is shorter than those of its companions,
// so its versions have their names before their WALs and journals need them.
struct Turn {
  size_t length = 0;
  Bytes name;

  auto operator<=>(const Turn&) const = default;
};

// The steps of Contest(). Rivals are given by their index. For each name that is claimed:
//   1. Companions leave for the names that follow from their databases' (LeavesWithDatabase).
//   2. The other rivals are sorted by Rank.
//   3. A rival that holds nothing of its own gets an heir (Unites, StandsFor).
//   4. The best one keeps the name, and the rest get other names (OtherName).
//   5. Notes tell the user of the conflict, or a writer of lines to join (WriteNotes).
// The numbers of rules are those of doc/design/local-first.md.
class Referee {
 public:
  Referee(const Arena& arena, const std::vector<Rival>& rivals) : arena_(arena), rivals_(rivals) {}

  Verdict Run() {
    for (size_t i = 0; i < rivals_.size(); ++i) {
      pb::Outcome& outcome = verdict_.outcomes.emplace_back();
      outcome.set_directory(arena_.directory);
      outcome.set_is_contested(rivals_.size() > 1);
      outcome.set_project(arena_.project);
      if (claim(i).has_origin()) {
        *outcome.mutable_origin() = claim(i).origin();
      }
      taken_.insert(claim(i).place().name());  // so that no loser is given a claimed name
      is_beside_.push_back(claim(i).place().is_beside());
      open_[TurnOf(claim(i).place().name())].push_back(i);
    }
    while (!open_.empty()) {
      auto next = open_.extract(open_.begin());
      const Bytes& name = next.key().name;
      std::erase_if(next.mapped(), [&](size_t i) { return LeavesWithDatabase(i, name); });
      Decide(name, std::move(next.mapped()));
    }
    RemoveSharedMemory();
    return std::move(verdict_);
  }

 private:
  using Group = std::vector<size_t>;

  static Turn TurnOf(const Bytes& name) { return {.length = name.size(), .name = name}; }
  const pb::Claim& claim(size_t i) const { return *rivals_[i].claim; }
  const Subject& subject(size_t i) const { return *rivals_[i].subject; }
  const pb::Inode& record(size_t i) const { return subject(i).record; }
  pb::Outcome& outcome(size_t i) { return verdict_.outcomes[i]; }
  bool IsDirectory(size_t i) const { return claim(i).kind() == pb::Claim::DIRECTORY; }
  bool IsRevived(size_t i) const { return claim(i).kind() == pb::Claim::REVIVED; }

  // Moves a companion to the name that follows from its database's. Returns whether it did.
  // SQLite finds a WAL or journal by its name, and would apply it to any version there (rule 9).
  bool LeavesWithDatabase(size_t i, const Bytes& name) {
    if (claim(i).leader() == 0 || name != claim(i).place().name()) {
      return false;
    }
    for (size_t leader = 0; leader < rivals_.size(); ++leader) {
      if (claim(leader).ino() == claim(i).leader() && !outcome(leader).name().empty() &&
          claim(leader).place().name() + claim(i).suffix() == name) {
        const Bytes beside = outcome(leader).name() + claim(i).suffix();
        if (TurnOf(beside) < TurnOf(name)) {
          break;  // that name has had its turn
        }
        if (beside != name) {
          open_[TurnOf(beside)].push_back(i);
          taken_.insert(beside);
        }
        return beside != name;
      }
    }
    // It cannot be beside its own database, so it must not be taken for another's.
    is_beside_[i] = true;
    return false;
  }

  Rank RankOfRival(size_t i) const {
    Rank rank{.is_file = !IsDirectory(i),
              .is_beside = is_beside_[i],
              .has_no_database = claim(i).leader() == 0,
              .is_unpinned = !IsDirectory(i) && !claim(i).is_pinned(),
              .yields = IsRevived(i) && (!claim(i).competes() || arena_.is_in_trash),
              .ino = claim(i).ino(),
              .seat = SeatId(claim(i))};
    if (IsDirectory(i)) {
      rank.age = ~record(i).unit().worked_at();  // the complement puts the latest first
    } else if (arena_.is_in_trash) {             // versions are numbered as they were deleted
      rank.age = record(i).btime().set_at();
    } else {
      const SaveRank save = RankOf(record(i));
      rank.is_empty = !save.has_bytes;
      rank.age = ~save.saved_at;
    }
    return rank;
  }

  void Decide(const Bytes& name, Group group) {
    if (group.empty()) {
      return;
    }
    if (group.size() > 1) {
      std::ranges::sort(group, {}, [this](size_t i) { return RankOfRival(i); });
    }
    // Directories of one name are one union (rule 6). Files that add nothing to another are hidden,
    // or the same `git fetch` on two machines would double each object.
    const Reduction reduction = Reduce(group.size(), [&](size_t heir, size_t other) {
      return IsDirectory(group[other]) ? heir == 0 && Unites(group[heir], group[other])
                                       : StandsFor(group[heir], group[other]);
    });
    assert(!reduction.kept.empty() && "a rival is left out only for an heir that is kept");
    Group kept;
    for (const size_t one : reduction.kept) {
      const size_t i = kept.emplace_back(group[one]);
      outcome(i).set_name(kept.size() == 1 && !is_beside_[i] ? name : OtherName(name, i));
      // Versions in the trash are no conflict. A copy or a pinned loser has its origin already.
      if (outcome(i).name() != name && !arena_.is_in_trash && !outcome(i).has_origin()) {
        *outcome(i).mutable_origin() =
            OriginOf(claim(kept.front()).ino(), FromProto(claim(i).place().named_by()));
      }
      if (IsDirectory(i)) {
        Inherit(i);
      }
    }
    // A member of a union shows under the union's name. An absorbed file has no name.
    for (size_t one = 0; one < group.size(); ++one) {
      if (const size_t heir = group[reduction.heir[one]]; heir != group[one]) {
        outcome(group[one]).set_heir(claim(heir).ino());
        outcome(group[one]).set_name(IsDirectory(heir) ? outcome(heir).name() : Bytes());
      }
    }
    // A file that has come back is normally listed as edited and deleted. If it has won the name
    // from its replacement, `displaces` leaves that note out (render.cc).
    if (const size_t winner = kept.front(); claim(winner).competes()) {
      outcome(winner).set_displaces(
          std::ranges::any_of(group, [this](size_t i) { return !IsRevived(i) && !is_beside_[i]; }));
    }
    if (kept.size() > 1) {
      WriteNotes(kept);
    }
    decided_[name] = std::move(kept);
  }

  // Two units stay apart, because the files of each are sound only together. `from` also stays
  // apart if it has a quota, since the union has only that of `to`, or if the owner of `to` may not
  // list it, since no mode could keep that owner out of the union.
  bool Unites(size_t to, size_t from) const {
    if (record(to).has_unit() && record(from).has_unit() &&
        record(to).unit().id() != record(from).unit().id()) {
      return false;
    }
    const uint32_t shared = union_rules::SharedBits(record(from), AccessAclOf(subject(from)),
                                                    record(to), AccessAclOf(subject(to)));
    return union_rules::AreAlike(record(from), record(to)) && !rivals_[from].has_quota &&
           union_rules::AdmitsOwner(record(from), record(to), shared);
  }

  // Whether the heir can stand in for the other in everything but content.
  bool IsAlike(size_t heir, size_t other) const {
    return (record(heir).mode() & S_IFMT) == (record(other).mode() & S_IFMT) &&
           record(heir).rdev() == record(other).rdev() &&
           std::ranges::includes(subject(heir).xattrs, subject(other).xattrs);
  }

  // A rival that cannot take the name hides none that can, or the name would vanish. In the trash,
  // only an equal version replaces another.
  bool StandsFor(size_t heir, size_t other) const {
    if (!IsAlike(heir, other) || (is_beside_[heir] && !is_beside_[other])) {
      return false;
    }
    return arena_.is_in_trash ? AreEqual(subject(heir), subject(other))
                              : Absorbs(subject(heir), subject(other));
  }

  // Returns a free name for a rival that does not get `name`. It comes from stored values alone,
  // so that all machines choose the same, and leaves room for the longest suffix of a companion.
  Bytes OtherName(const Bytes& name, size_t i) {
    constexpr size_t kRoom = kMaxNameBytes - ByteView("-journal").size();
    for (int number = 2; arena_.is_in_trash && number <= kMaxTrashVersions; ++number) {
      Bytes numbered = name + "~" + std::to_string(number);
      if (numbered.size() <= kRoom && taken_.insert(numbered).second) {
        return numbered;
      }
    }
    constexpr client::HybridTime kSecond = client::HybridTime{1000} << 16;
    const ByteView machine = record(i).names_writer() ? ByteView(record(i).writer()) : ByteView();
    for (VersionStamp stamp = FromProto(claim(i).place().named_by());; stamp.time += kSecond) {
      Bytes other = ConflictName(name, stamp, arena_.slot, kRoom, machine);
      if (taken_.insert(other).second) {
        return other;
      }
    }
  }

  // Sets what a directory passes on to its entries.
  void Inherit(size_t i) {
    const Ino ino = claim(i).ino();
    if (rivals_[i].has_quota || record(i).realm() == ino) {  // its clients know no quota above it
      outcome(i).set_project(rivals_[i].has_quota ? ino : 0);
    }
    outcome(i).set_is_in_trash(arena_.is_in_trash ||
                               (arena_.directory == kRootIno && outcome(i).name() == kTrashName));
  }

  // Whether the lines of `other` can be joined into `log`.
  bool HasLinesFor(size_t log, size_t other) const {
    const pb::Inode& own = record(log);
    const pb::Inode& rival = record(other);
    if (subject(log).source == subject(other).source) {
      pb::Inode version = rival;
      version.set_ino(own.ino());
      return appended_lines::PlanJoin(own, version).has_value();
    }
    // Joining must not show the lines to anybody who could not read them before.
    const bool has_same_readers = own.uid() == rival.uid() && own.gid() == rival.gid() &&
                                  (own.mode() & ~rival.mode() & (S_IRGRP | S_IROTH)) == 0;
    // A log that was deleted with lines in it is not the one that has its name now.
    const bool was_deleted = IsRevived(other) || claim(log).competes();
    const bool is_same_log =
        !was_deleted || appended_lines::ShareWriter(own.appends(), rival.appends());
    return has_same_readers && is_same_log && IsAlike(log, other) &&
           appended_lines::PlanJoin(own, rival).has_value();
  }

  // Versions of one inode differ by the record that wrote them, and others by the one that named
  // them.
  void Note(size_t i, pb::ConflictNote* note) {
    const bool is_of_content = subject(i).source == note->ino() && !S_ISDIR(record(i).mode());
    AddToNote(is_of_content ? subject(i).stamp : FromProto(claim(i).place().named_by()), subject(i),
              outcome(i), note);
  }

  pb::ConflictNote NoteOn(size_t winner) {
    pb::ConflictNote note;
    note.set_ino(claim(winner).ino());
    note.set_home(record(winner).home());
    Note(winner, &note);
    return note;
  }

  // Returns the version that is to get the lines of `kept[index]`. A copy goes back to its own
  // inode if it can, because that inode's writers must find their lines there.
  std::optional<size_t> LogFor(const Group& kept, size_t index) const {
    std::optional<size_t> log;
    for (size_t better = 0; better < index; ++better) {
      if ((!log || claim(kept[better]).ino() == subject(kept[index]).source) &&
          HasLinesFor(kept[better], kept[index])) {
        log = kept[better];
      }
    }
    return log;
  }

  // Lines that can be joined need no decision by the user, so they are not listed as a conflict.
  void WriteNotes(const Group& kept) {
    assert(kept.size() > 1 && "a note compares the winner with a loser");
    pb::ConflictNote conflict = NoteOn(kept.front());
    std::map<size_t, pb::ConflictNote> logs;
    for (size_t index = 1; index < kept.size(); ++index) {
      const size_t i = kept[index];
      if (const std::optional<size_t> log = LogFor(kept, index)) {
        Note(i, &logs.try_emplace(*log, NoteOn(*log)).first->second);
        outcome(*log).set_has_lines_to_join(true);
        outcome(i).set_is_to_be_joined(true);
      } else if (claim(i).leader() == 0) {  // a companion is listed with its database
        Note(i, &conflict);
        if (subject(i).source != subject(kept.front()).source) {
          conflict.set_kind(pb::ConflictNote::NAME);
        }
      }
    }
    for (auto& [log, note] : logs) {
      verdict_.logs.push_back(std::move(note));
    }
    if (conflict.versions_size() > 1 && !arena_.is_in_trash) {
      verdict_.conflicts.push_back(std::move(conflict));
    }
  }

  // A WAL index or lock file describes one side's database. If there were two sides it is hidden,
  // and the next program makes a new one.
  void RemoveSharedMemory() {
    for (const auto& [name, kept] : decided_) {
      const auto is_memory = [this](size_t i) { return record(i).is_shared_memory(); };
      const auto database = std::ranges::any_of(kept, is_memory)
                                ? decided_.find(PrincipalOf(name).value_or(Bytes()))
                                : decided_.end();
      if (database == decided_.end()) {
        continue;
      }
      const auto is_database = [this](size_t i) { return record(i).has_family(); };
      const bool has_versions = std::ranges::count_if(database->second, is_database) > 1;
      for (const size_t i : kept) {
        if (is_memory(i) && (kept.size() > 1 || claim(i).kind() == pb::Claim::REVIVED ||
                             (has_versions && !claim(i).is_pinned()))) {
          Hide(i);
        }
      }
    }
  }

  // The conflict goes too, since the user could not find this version.
  void Hide(size_t i) {
    outcome(i).clear_name();
    std::erase_if(verdict_.conflicts, [&](const pb::ConflictNote& note) {
      return std::ranges::contains(note.versions(), claim(i).ino(),
                                   &pb::ConflictNote::Version::ino);
    });
  }

  const Arena& arena_;
  const std::vector<Rival>& rivals_;
  Verdict verdict_;
  std::vector<bool> is_beside_;     // for each rival: it may only get a conflict name
  std::set<Bytes> taken_;           // the names that are claimed or given out
  std::map<Turn, Group> open_;      // the names that are still to be decided
  std::map<Bytes, Group> decided_;  // for each name, the rivals that no other stands for
};

}  // namespace

Slot SlotOf(const SipHashKey& key, ByteView name) {
  if (const std::optional<Slot> slot = SlotInMark(name)) {
    return *slot;
  }
  const std::optional<Bytes> principal = PrincipalOf(name);
  return principal.has_value() ? SlotOf(key, *principal) : static_cast<Slot>(SipHash24(key, name));
}

Verdict Contest(const Arena& arena, const std::vector<Rival>& rivals) {
  return Referee(arena, rivals).Run();
}

void AddToNote(const VersionStamp& stamp, const Subject& subject, const pb::Outcome& outcome,
               pb::ConflictNote* note) {
  pb::ConflictNote::Version* const version = note->add_versions();
  version->set_dot_epoch(stamp.dot.epoch);
  version->set_dot_counter(stamp.dot.counter);
  version->set_time(stamp.time);
  version->set_ino(subject.record.ino());
  version->set_home(subject.record.home());
  version->mutable_place()->set_parent(outcome.directory());
  version->mutable_place()->set_name(outcome.name());
  version->set_size(subject.record.size());
  version->set_writer(subject.record.writer());
  const pb::Inode ancestry = AncestryOf(subject.record);
  version->mutable_ancestry()->set_origin(subject.record.has_ancestry() ? ancestry.ino()
                                                                        : subject.source);
  *version->mutable_ancestry()->mutable_lineage() = ancestry.lineage();
  note->set_noted_at(std::max(note->noted_at(), stamp.time));
  note->set_written_at(
      std::max({note->written_at(), subject.stamp.time, subject.record.mtime().set_at()}));
}

}  // namespace kvfs::fs::derive
