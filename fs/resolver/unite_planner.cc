// Plans how two directories of one name become one: by renames, and then rmdir. After a crash both
// still have names, and the job continues.
#include <algorithm>

#include "fs/model/conflict_items.h"
#include "fs/model/look_again.h"
#include "fs/model/quota_item.h"
#include "fs/model/sqlite_format.h"
#include "fs/resolver/directory_union.h"
#include "fs/resolver/goals.h"
#include "fs/resolver/rivals.h"

namespace kvfs::fs::resolver {
namespace {

constexpr int kMaxUniteDepth = 200;

struct DirectoryPair {
  Ino from = 0;
  Ino to = 0;
  int depth = 0;
};

// Records in `from` that it has lost its name, so that entries which arrive late follow the rest.
Goal MarkLoser(Ino from, Ino to) {
  return {[from, to](const Snapshot& snapshot) -> Planned<Plan> {
    KVFS_ASSIGN_OR_RETURN(auto directory, snapshot.Inode(DirectoryRef(from)));
    Plan plan;
    if (directory.has_value() && directory->in_conflict) {
      return After(ResolveDirectory(from, {}));
    }
    if (directory.has_value()) {
      directory->record.mutable_conflict()->set_ino(to);
      plan.changes.Update(*directory);
    }
    return plan;
  }};
}

Operation Move(Ino from, const Bytes& name, Ino to, const Bytes& new_name) {
  return {Operation::Kind::kRename, from, name, to, new_name};
}

// Namespace moves directories, because it excludes concurrent moves that would form a cycle.
Planned<Plan> PlanDirectoryMove(const Snapshot& snapshot, DirectoryPair pair, const Claim& moving,
                                const std::optional<Claim>& staying) {
  const Bytes& name = moving.place.name();
  Plan plan;
  Draft draft(snapshot, &plan.changes);
  KVFS_ASSIGN_OR_RETURN(const Draft::Inode* source, draft.Get(moving.ref));
  KVFS_ASSIGN_OR_RETURN(const Draft::Inode* target, draft.Get(staying.value_or(moving).ref));
  if (source == nullptr || target == nullptr) {
    return Plan{.stages = {{ResolveName(pair.from, snapshot.EntryKey(name)),
                            ResolveName(pair.to, snapshot.EntryKey(name))}},
                .is_incomplete = true};
  }
  if (!staying.has_value()) {
    return Plan{.operations = {Move(pair.from, name, pair.to, name)}};
  }
  if (!IsDirectory(staying->ref)) {  // the directory keeps the name
    KVFS_ASSIGN_OR_RETURN(const Bytes free,
                          FreeName(snapshot, pair.to, name, moving.stamp, moving.ref.ino));
    return Plan{
        .operations = {Move(pair.to, name, pair.to, free), Move(pair.from, name, pair.to, name)}};
  }
  KVFS_ASSIGN_OR_RETURN(const bool can_unite, CanUnite(snapshot, source->record, target->record));
  KVFS_ASSIGN_OR_RETURN(const Bytes free,
                        can_unite
                            ? FreeName(snapshot, pair.to, name, moving.stamp, moving.ref.ino)
                            : NoteRival(snapshot, staying->place, moving.place, &plan.changes));
  plan.operations = {Move(pair.from, name, pair.to, free)};
  if (can_unite) {
    // Once the subdirectory has moved, the job of its parent does not find it after a failure.
    PutUniteJob(moving.ref.ino, staying->ref.ino, snapshot.now_millis() + kLookAgainMillis[0],
                &plan.changes);
    plan.stages = {{MarkLoser(moving.ref.ino, staying->ref.ino)},
                   {UniteDirectories(moving.ref.ino, staying->ref.ino, pair.depth + 1)}};
  }
  return plan;
}

Planned<Plan> PlanFileMove(const Snapshot& snapshot, DirectoryPair pair, const Claim& moving,
                           const std::optional<Claim>& staying) {
  Plan plan;
  plan.changes.AssertPresent(pair.to, keys::Alive(), kPostponed);
  Draft draft(snapshot, &plan.changes);
  std::vector<Claim> claims{moving};
  if (staying.has_value()) {
    claims.insert(claims.begin(), *staying);
  }
  KVFS_ASSIGN_OR_RETURN(std::ignore,
                        Contest(std::move(claims), LinkAt(pair.to, moving.place.name()),
                                Precedence::kByRank, &draft));
  draft.Finish();
  return plan;
}

Goal MoveEntry(DirectoryPair pair, const Bytes& name);

Planned<Plan> PlanMove(const Snapshot& snapshot, DirectoryPair pair, const Bytes& name) {
  const Bytes ck = snapshot.EntryKey(name);
  KVFS_ASSIGN_OR_RETURN(const auto entries, snapshot.GetAll({{pair.from, ck}, {pair.to, ck}}));
  if (entries[0] == nullptr) {
    return Plan();
  }
  if (HasSiblings(entries[0]) || HasSiblings(entries[1])) {
    return After(ResolveName(HasSiblings(entries[0]) ? pair.from : pair.to, ck));
  }
  if (const auto companion = sqlite::ParseCompanion(name)) {  // its database takes it along
    KVFS_ASSIGN_OR_RETURN(const ItemPointer database,
                          snapshot.Get(pair.from, snapshot.EntryKey(companion->database)));
    if (database != nullptr) {
      return After(MoveEntry(pair, companion->database));
    }
  }
  KVFS_ASSIGN_OR_RETURN(const Claim moving, ClaimOf(*entries[0], pair.from, name));
  std::optional<Claim> staying;
  if (entries[1] != nullptr) {
    KVFS_ASSIGN_OR_RETURN(staying, ClaimOf(*entries[1], pair.to, name));
  }
  return IsDirectory(moving.ref) ? PlanDirectoryMove(snapshot, pair, moving, staying)
                                 : PlanFileMove(snapshot, pair, moving, staying);
}

Goal MoveEntry(DirectoryPair pair, const Bytes& name) {
  return {[pair, name](const Snapshot& snapshot) { return PlanMove(snapshot, pair, name); },
          "move " + keys::UniteId(pair.from, pair.to) + name};
}

Goal RemoveEmptied(Ino ino, pb::Link link) {
  return {[ino, link = std::move(link)](const Snapshot& snapshot) -> Planned<Plan> {
    KVFS_ASSIGN_OR_RETURN(const Place place, FindPlace(snapshot, ino, {link}));
    if (!place.is_here || HasSiblings(place.entry)) {
      return Fail(kPostponed);  // its new name has yet to be merged
    }
    return Plan{.operations = {{Operation::Kind::kRemoveDirectory, link.parent(), link.name()}}};
  }};
}

// The target is gone. If it was united with a third directory, the source follows it there.
Planned<Plan> PlanUnionWithHeir(DirectoryPair pair, const client::Item& tombstone) {
  KVFS_ASSIGN_OR_RETURN(const pb::Inode removed, Decoded(MergedRecord(tombstone, nullptr)));
  Plan plan;
  if (removed.has_conflict() && IsConflictName(removed.sole_link().name())) {
    plan.stages = {{UniteDirectories(pair.from, removed.conflict().ino(), pair.depth + 1)}};
  }
  return plan;
}

Planned<Plan> PlanUnion(const Snapshot& snapshot, DirectoryPair pair) {
  if (pair.depth > kMaxUniteDepth || pair.from == pair.to) {
    return Plan();
  }
  for (const Ino ino : {pair.to, pair.from}) {
    KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(DirectoryRef(ino)));
    if (ino == pair.to && items.record == nullptr && items.tombstone != nullptr) {
      return PlanUnionWithHeir(pair, *items.tombstone);
    }
    if (items.record == nullptr) {
      KVFS_ASSIGN_OR_RETURN(const bool is_removed,
                            items.tombstone != nullptr ? true : snapshot.AreMerged({ino}));
      return Plan{.is_incomplete = !is_removed};
    }
    if (HasSiblings(items.record)) {
      return After(ResolveDirectory(ino, {}));
    }
  }
  KVFS_ASSIGN_OR_RETURN(const auto source, snapshot.Inode(DirectoryRef(pair.from)));
  KVFS_ASSIGN_OR_RETURN(const auto target, snapshot.Inode(DirectoryRef(pair.to)));
  KVFS_ASSIGN_OR_RETURN(const bool can_unite, CanUnite(snapshot, source->record, target->record));
  KVFS_ASSIGN_OR_RETURN(const auto above, AncestorsOf(snapshot, pair.to));
  Plan plan;
  if (!can_unite || std::ranges::contains(above, pair.from, &pb::Inode::ino)) {
    return plan;
  }
  KVFS_RETURN_IF_ERROR(RestrictTo(snapshot, source->record, *target, &plan.changes));
  PutRecountJob(target->record.project(), snapshot.now_millis(), &plan.changes);
  KVFS_ASSIGN_OR_RETURN(const Items* entries, snapshot.Scan({pair.from, keys::DentryPrefix()}));
  plan.stages = {{}, {RemoveEmptied(pair.from, source->record.sole_link())}};
  for (const client::Item& entry : *entries) {
    const auto parts = keys::ParseDentry(entry.ck);
    if (!parts.has_value()) {
      return Fail(EIO);
    }
    plan.stages[0].push_back(MoveEntry(pair, Bytes(parts->name)));
  }
  return plan;
}

}  // namespace

Goal UniteDirectories(Ino from, Ino to, int depth) {
  const DirectoryPair pair{from, to, depth};
  return {[pair](const Snapshot& snapshot) { return PlanUnion(snapshot, pair); },
          "unite " + keys::UniteId(from, to)};
}

void PutUniteJob(Ino from, Ino to, int64_t due_millis, ChangeSet* changes) {
  changes->PutWork(to, {.due_millis = due_millis,
                        .kind = static_cast<uint8_t>(keys::WorkKind::kUnite),
                        .id = keys::UniteId(from, to)});
}

}  // namespace kvfs::fs::resolver
