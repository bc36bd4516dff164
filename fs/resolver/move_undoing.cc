#include "fs/resolver/move_undoing.h"

#include <algorithm>
#include <deque>
#include <set>

namespace kvfs::fs::resolver {

Planned<Undoing> FindMoveToUndo(const Snapshot& snapshot, std::vector<pb::Inode> cycle) {
  std::vector<pb::Inode> moved = std::move(cycle);
  std::erase_if(moved, [](const pb::Inode& record) { return !record.has_last_link(); });
  std::ranges::sort(moved, std::greater(),
                    [](const pb::Inode& one) { return std::pair(one.moved_at(), one.ino()); });
  std::deque<Undoing> candidates;
  std::set<Ino> seen;
  const auto add = [&](Ino directory, const pb::Link& link, Ino parent) {
    if (seen.insert(parent).second) {
      candidates.push_back({directory, LinkAt(parent, link.name(), link.link_id())});
    }
  };
  for (const pb::Inode& record : moved) {
    add(record.ino(), record.last_link(), record.last_link().parent());
  }
  for (const pb::Inode& record : moved) {
    std::for_each(record.former_parents().rbegin(), record.former_parents().rend(),
                  [&](Ino parent) { add(record.ino(), record.last_link(), parent); });
  }
  for (; !candidates.empty(); candidates.pop_front()) {
    const Undoing& next = candidates.front();
    KVFS_ASSIGN_OR_RETURN(const auto above, AncestorsOf(snapshot, next.place.parent()));
    const Ino top = above.empty() ? next.place.parent() : above.back().sole_link().parent();
    if (top == snapshot.context().root) {
      return next;
    }
    for (const pb::Inode& record : above) {
      std::for_each(record.former_parents().rbegin(), record.former_parents().rend(),
                    [&](Ino parent) { add(next.directory, next.place, parent); });
    }
  }
  return Undoing();
}

}  // namespace kvfs::fs::resolver
