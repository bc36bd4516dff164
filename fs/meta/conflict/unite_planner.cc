// Plans how two directories of one name become one: by renames, and then rmdir. After a crash both
// still have names, and the job continues.
#include "fs/meta/conflict/goals.h"
#include "fs/meta/conflict/rivals.h"
#include "fs/meta/model/look_again.h"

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

// Plans the move of an entry whose name is taken in the other directory.
Planned<Plan> PlanClash(const Snapshot& snapshot, DirectoryPair pair, const Bytes& name,
                        const client::Item& entry, const client::Item& there) {
  KVFS_ASSIGN_OR_RETURN(const NamedVersion moving, NamedVersionOf(entry, pair.from, name));
  KVFS_ASSIGN_OR_RETURN(const NamedVersion staying, NamedVersionOf(there, pair.to, name));
  for (const InodeRef ref : {moving.ref, staying.ref}) {  // records with siblings are never equal
    KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(ref));
    if (HasSiblings(items.record)) {
      return After(ResolveInode(ref));
    }
  }
  Plan plan;
  if (!HasSiblings(&there) && moving.ref != staying.ref) {
    ChangeSet drop;
    drop.AssertVersion(pair.from, entry.ck, entry.version);
    drop.AssertVersion(pair.to, there.ck, there.version);
    drop.Erase(pair.from, entry.ck);
    snapshot.Touch(pair.from, &drop);
    KVFS_ASSIGN_OR_RETURN(const bool is_dropped,
                          DropIfDuplicate(snapshot, moving.ref, moving.place, staying.ref, &drop));
    if (is_dropped) {
      return Plan{std::move(drop)};
    }
  }
  if (!IsDirectory(moving.ref)) {
    KVFS_ASSIGN_OR_RETURN(const Bytes free,
                          NoteRival(snapshot, staying.place, moving.place, &plan.changes));
    plan.operations = {Move(pair.from, name, pair.to, free)};
    return plan;
  }
  KVFS_ASSIGN_OR_RETURN(const Bytes free,
                        FreeName(snapshot, pair.to, name, moving.stamp, moving.ref.ino));
  if (!IsDirectory(staying.ref)) {  // the directory keeps the name
    plan.operations = {Move(pair.to, name, pair.to, free), Move(pair.from, name, pair.to, name)};
    return plan;
  }
  // Once the subdirectory has moved, the job of its parent does not find it after a failure.
  PutUniteJob(moving.ref.ino, staying.ref.ino, snapshot.now_millis() + kLookAgainMillis[0],
              &plan.changes);
  plan.operations = {Move(pair.from, name, pair.to, free)};
  plan.stages = {{MarkLoser(moving.ref.ino, staying.ref.ino)},
                 {UniteDirectories(moving.ref.ino, staying.ref.ino, pair.depth + 1)}};
  return plan;
}

Goal MoveEntry(DirectoryPair pair, Bytes ck) {
  return {[pair, ck = std::move(ck)](const Snapshot& snapshot) -> Planned<Plan> {
    KVFS_ASSIGN_OR_RETURN(const auto entries, snapshot.GetAll({{pair.from, ck}, {pair.to, ck}}));
    const auto parts = keys::ParseDentry(ck);
    if (!parts.has_value()) {
      return Fail(EIO);
    }
    if (entries[0] == nullptr) {
      return Plan();
    }
    if (HasSiblings(entries[0])) {
      return After(ResolveName(pair.from, ck));
    }
    const Bytes name(parts->name);
    if (entries[1] != nullptr) {
      return PlanClash(snapshot, pair, name, *entries[0], *entries[1]);
    }
    return Plan{.operations = {Move(pair.from, name, pair.to, name)}};
  }};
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

Planned<Plan> PlanUnion(const Snapshot& snapshot, DirectoryPair pair) {
  if (pair.depth > kMaxUniteDepth || pair.from == pair.to) {
    return Plan();
  }
  for (const Ino ino : {pair.to, pair.from}) {
    KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(DirectoryRef(ino)));
    if (items.record == nullptr) {
      KVFS_ASSIGN_OR_RETURN(const bool is_removed,
                            items.tombstone != nullptr ? true : snapshot.AreMerged({ino}));
      return Plan{.is_incomplete = !is_removed};
    }
  }
  KVFS_ASSIGN_OR_RETURN(const auto source, snapshot.Inode(DirectoryRef(pair.from)));
  KVFS_ASSIGN_OR_RETURN(const Items* entries, snapshot.Scan({pair.from, keys::DentryPrefix()}));
  std::vector<Goal> moves;
  for (const client::Item& entry : *entries) {
    moves.push_back(MoveEntry(pair, entry.ck));
  }
  return Plan{.stages = {std::move(moves), {RemoveEmptied(pair.from, source->record.sole_link())}}};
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
