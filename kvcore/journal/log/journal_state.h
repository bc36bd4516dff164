// JournalState: what a journal can do at present, and the transitions that change it.
//
//   phase   disabled --Enable--> converting --BeginDeriving--> derived
//   tree    current --DiscardTree--> absent --AdoptTree--> ahead --CatchUpWithTree--> current
//
// Beside these, the journal is *complete* once the node has caught up with a majority, and
// *unfinished* while a record is applied in parts.
//
// Any thread may read it. A transition is one atomic step, and requires the journal's write lock.
#pragma once

#include <atomic>
#include <cstdint>

namespace kvfs::journal {

class JournalState {
 public:
  enum class Phase : uint8_t {
    kDisabled,
    kConverting,  // the store's items are becoming facts; no record is added
    kDerived,     // records change the tree
  };
  enum class Tree : uint8_t {
    kAbsent,   // a peer's tree is being copied; no record is added
    kAhead,    // the copy holds records that the journal lacks, so a commit could not name them
    kCurrent,  // the journal has all records that the tree holds
  };
  struct Value {
    Phase phase = Phase::kDisabled;
    Tree tree = Tree::kCurrent;
    bool is_complete = false;
    bool is_unfinished = false;
  };

  JournalState() : value_(Value()) {}

  bool is_enabled() const { return Get().phase != Phase::kDisabled; }
  bool is_derived() const { return Get().phase == Phase::kDerived; }
  bool has_tree() const { return Get().tree != Tree::kAbsent; }
  bool is_tree_current() const { return Get().tree == Tree::kCurrent; }
  bool is_complete() const { return Get().is_complete; }
  bool is_unfinished() const { return Get().is_unfinished; }

  // Takes the state that the store has recorded, before any transition.
  void Restore(Value stored);

  void Enable();
  void BeginDeriving();

  // Completeness and an unfinished record are properties of the tree, and go with it.
  void DiscardTree();
  void AdoptTree();
  void CatchUpWithTree();

  void BecomeComplete();
  void BecomeIncomplete();

  void LeaveRecordUnfinished();
  void FinishRecord();

 private:
  Value Get() const { return value_.load(); }
  template <typename Field>
  void Set(Field Value::* field, Field to);

  std::atomic<Value> value_;
};

}  // namespace kvfs::journal
