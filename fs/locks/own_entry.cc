#include "fs/locks/own_entry.h"

#include <algorithm>
#include <vector>

namespace kvfs::fs {
namespace {

std::vector<uint64_t> EndedSessions(const LockRecord& record, EntryOwner owner) {
  std::vector<uint64_t> ended;
  for (const auto& [session, entry] : record.sessions) {
    if (owner.node != 0 && entry.node == owner.node && session != owner.session) {
      ended.push_back(session);
    }
  }
  return ended;
}

}  // namespace

bool HasEntryOf(const LockRecord& record, EntryOwner owner) {
  return record.sessions.contains(owner.session) || !EndedSessions(record, owner).empty();
}

bool HasOutdatedEntry(const LockRecord& record, EntryOwner owner, const LockList& mine,
                      bool keeps) {
  if (!EndedSessions(record, owner).empty()) {
    return true;
  }
  const auto own = record.sessions.find(owner.session);
  if (own == record.sessions.end()) {
    return false;
  }
  if (own->second.keeps) {
    return !keeps;  // a keeper's locks need not be listed
  }
  return !std::ranges::is_permutation(record.locks.Of(owner.session).locks(), mine.locks());
}

void AdoptEndedSessions(EntryOwner owner, LockRecord* record) {
  for (const uint64_t session : EndedSessions(*record, owner)) {
    LockSession& own =
        record->sessions.try_emplace(owner.session, record->sessions.at(session)).first->second;
    own.keeps = true;
    own.idle_node = 0;
    record->sessions.erase(session);
    record->locks = record->locks.Without(session);
  }
}

}  // namespace kvfs::fs
