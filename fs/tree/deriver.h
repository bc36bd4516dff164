// Deriver: brings the items up to date with the facts of one record, at a cost that follows what
// they change (doc/design/local-first.md). It works in four steps, each of which reads only the
// results of those before:
//
//   1. each directory takes a place that forms no cycle;
//   2. each changed inode renews its claims, and a removed directory has one while it has entries;
//   3. each slot with a changed claim is decided, from the root down;
//   4. the items of whatever has changed are rendered.
//
// Not thread-safe.
#pragma once

#include <map>
#include <set>

#include "fs/tree/workspace.h"

namespace kvfs::fs::derive {

class Deriver {
 public:
  // Borrows `workspace`. A union or a quota has all slots of a directory decided again. Beyond
  // `max_slots` of those, the rest is deferred to the Resume() of later derivers.
  Deriver(Workspace* workspace, const SipHashKey& name_key, size_t max_slots = kAllSlots)
      : workspace_(workspace), name_key_(name_key), slots_left_(max_slots) {}

  void Apply(InodeRef ref, const pb::FactChange& change, const pb::Stamp& record);
  // Opens the next deferred slots, in a fresh workspace. Returns false if there are none.
  bool Resume();
  // Has the inode derived again, after its facts were changed in place.
  void Refresh(Node* node);
  // Steps 1 to 3. More changes may follow.
  void Derive();
  // All steps. More changes may follow.
  void Render();

  // Valid until the inode's facts change, or the next Derive().
  const InodeView& ViewOf(Node* node);
  Slot SlotOfName(ByteView name) const { return SlotOf(name_key_, name); }

 private:
  static constexpr size_t kAllSlots = SIZE_MAX / 2;
  using SlotName = std::pair<Ino, Slot>;

  Node* Directory(Ino ino) { return workspace_->Get(DirectoryRef(ino)); }
  // Notes that the node's items must be rendered again, and returns it.
  Node* Outdate(Node* node);
  void NoteCompanions(Node* file);
  void NoteChunks(Node* file, const pb::FactChange& change, const pb::Stamp& record);
  void NoteChunksOfCopies(Node* file);
  void NoteUnownedDirectories();

  void PlaceDirectories();

  void Reclaim(Node* node);
  void Enter(Node* node, const Bytes& id, const pb::Claim& claim);
  void Withdraw(Node* node, const Bytes& id, const pb::Claim& claim);
  void Reopen(const pb::Claim& claim);

  void Decide(SlotName name);
  void SetOutcome(Node* node, pb::Seat* seat, pb::Outcome outcome);
  // Has `group` list the directory's entries, and pass `context` on to them if it is its own.
  void Regroup(Node* directory, Ino group, const pb::Outcome& context);
  // Opens all slots of `member` in `group`, or defers them.
  void ReopenAll(Ino member, Ino group, bool may_defer);

  Items RenderNode(Node* node);
  void CountLosses(Node* file, Items* items);
  // Adds a producer's items to `changes`, and the erasures of those that it showed before.
  using ItemChanges = std::map<ItemName, std::optional<Bytes>>;
  void ReplaceNodeItems(Node* node, ItemChanges* changes);
  void SetItem(const ItemName& name, std::optional<Bytes> value);

  Workspace* const workspace_;
  const SipHashKey name_key_;
  size_t slots_left_;

  // What each step has left to do.
  std::map<Ino, Ino>
      moved_;  // directories whose places have changed, with their first parent before
  std::map<Ino, Node*> changed_;
  std::set<SlotName> open_slots_;
  std::map<SlotName, Items> slot_items_;
  std::map<Ino, Ino> outdated_;  // with its home
};

}  // namespace kvfs::fs::derive
