#include "kvcore/journal/log/journal_state.h"

#include <cassert>

namespace kvfs::journal {

// The write lock keeps other transitions from coming between the load and the store.
template <typename Field>
void JournalState::Set(Field Value::* field, Field to) {
  Value value = Get();
  value.*field = to;
  value_ = value;
}

void JournalState::Restore(Value stored) {
  stored.is_unfinished = stored.is_unfinished && stored.tree != Tree::kAbsent;
  value_ = stored;
}

void JournalState::Enable() {
  assert(!is_enabled() && "a derived tree is never converted again");
  Set(&Value::phase, Phase::kConverting);
}

void JournalState::BeginDeriving() {
  assert(!is_derived());
  Set(&Value::phase, Phase::kDerived);
}

void JournalState::DiscardTree() {
  value_ = Value{
      .phase = Get().phase, .tree = Tree::kAbsent, .is_complete = false, .is_unfinished = false};
}

void JournalState::AdoptTree() {
  assert(!has_tree());
  Set(&Value::tree, Tree::kAhead);
}

void JournalState::CatchUpWithTree() {
  assert(has_tree());
  Set(&Value::tree, Tree::kCurrent);
}

void JournalState::BecomeComplete() { Set(&Value::is_complete, true); }

void JournalState::BecomeIncomplete() { Set(&Value::is_complete, false); }

void JournalState::LeaveRecordUnfinished() { Set(&Value::is_unfinished, true); }

void JournalState::FinishRecord() { Set(&Value::is_unfinished, false); }

}  // namespace kvfs::journal
