#include "kvcore/journal/content/drop_rule.h"

#include <cassert>
#include <utility>

namespace kvfs::journal {

Frontier DroppableRecords(const DropView& view, std::optional<DropBarrier>* barrier) {
  // An absent member may lack the content, and still build on it until the drop is settled.
  if (view.awaits_absent) {
    return Meet(view.settled, view.durable);
  }
  DropBarrier now{.drops = view.durable, .earlier = view.applied};
  for (const Frontier& peer : view.peers) {
    now.drops = Meet(now.drops, peer);
    JoinInto(&now.earlier, peer);
  }
  // A crash must not take back a record whose chunks are gone.
  assert(CoversAll(view.durable, now.drops));
  if (CoversAll(now.drops, now.earlier)) {  // nothing is in transit
    barrier->reset();
    return now.drops;
  }
  // A record that was in transit when the barrier was set may name the dropped chunks. Later ones
  // have seen the drops, so they do not move the barrier.
  if (barrier->has_value() && !CoversAll(now.drops, (*barrier)->earlier)) {
    return {};
  }
  return std::exchange(*barrier, std::move(now)).value_or(DropBarrier()).drops;
}

}  // namespace kvfs::journal
