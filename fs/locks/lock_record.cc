#include "fs/locks/lock_record.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "fs/model/locks.pb.h"

namespace kvfs::fs {
namespace {

// Of two copies of one entry, the one that a merge has marked as a keeper's is the later.
bool IsLaterEntry(const LockSession& a, const LockSession& b) {
  return std::pair(a.renewals, a.keeps) > std::pair(b.renewals, b.keeps);
}

LockRecord MergeLockRecords(const std::vector<LockRecord>& sides) {
  std::map<uint64_t, const LockRecord*> latest;  // by session
  LockRecord merged;
  for (const LockRecord& side : sides) {
    for (const auto& [session, entry] : side.sessions) {
      if (!latest.contains(session) || IsLaterEntry(entry, merged.sessions[session])) {
        latest[session] = &side;
        merged.sessions[session] = entry;
      }
    }
    merged.wanted |= side.wanted;
  }
  std::vector<FileLock> locks;
  for (const LockRecord& side : sides) {
    for (const FileLock& lock : side.locks.locks()) {
      if (latest.at(lock.owner.session) == &side) {
        locks.push_back(lock);
      }
    }
    for (auto& [session, entry] : merged.sessions) {
      entry.keeps |= entry.node != 0 && !side.sessions.contains(session);
    }
  }
  merged.locks = LockList(std::move(locks));
  return merged;
}

}  // namespace

Bytes EncodeLocks(const LockRecord& record) {
  pb::FileLocks proto;
  for (const auto& [session, state] : record.sessions) {
    pb::LockSession* const one = proto.add_sessions();
    one->set_session(session);
    one->set_renewals(state.renewals);
    one->set_lease_millis(state.lease_millis);
    one->set_keeps(state.keeps);
    one->set_idle_node(state.idle_node);
    one->set_machine(state.machine);
    one->set_node(state.node);
  }
  for (const FileLock& lock : record.locks.locks()) {
    pb::HeldLock* const one = proto.add_locks();
    one->set_session(lock.owner.session);
    one->set_owner(lock.owner.owner);
    one->set_whole_file(lock.owner.kind == LockKind::kFlock);
    one->set_exclusive(lock.exclusive);
    one->set_begin(lock.begin);
    one->set_last(lock.last);
    one->set_pid(lock.pid);
  }
  proto.set_wanted(record.wanted);
  return proto.SerializeAsString();
}

Result<LockRecord> DecodeLocks(ByteView value) {
  pb::FileLocks proto;
  if (!proto.ParseFromArray(value.data(), static_cast<int>(value.size()))) {
    return Status::Corruption("malformed file lock record");
  }
  LockRecord record;
  for (const pb::LockSession& one : proto.sessions()) {
    if (one.lease_millis() == 0 || one.lease_millis() > kMaxLeaseMillis) {
      return Status::Corruption("malformed file lock record: invalid lease");
    }
    // Earlier releases have stored the node only for an idle mount.
    const uint64_t node = one.node() != 0 ? one.node() : one.idle_node();
    record.sessions[one.session()] = {one.renewals(),  one.lease_millis(), one.keeps(),
                                      one.idle_node(), one.machine(),      node};
  }
  std::vector<FileLock> locks;
  for (const pb::HeldLock& one : proto.locks()) {
    FileLock lock;
    lock.owner.session = one.session();
    lock.owner.owner = one.owner();
    lock.owner.kind = one.whole_file() ? LockKind::kFlock : LockKind::kPosix;
    lock.exclusive = one.exclusive();
    lock.begin = one.begin();
    lock.last = one.last();
    lock.pid = one.pid();
    if (lock.begin > lock.last || lock.last > kLastByte ||
        !record.sessions.contains(lock.owner.session)) {
      return Status::Corruption("malformed file lock record: invalid lock");
    }
    locks.push_back(lock);
  }
  record.locks = LockList(std::move(locks));
  record.wanted = proto.wanted();
  return record;
}

Result<LockRecord> DecodeLocks(const client::Item& item) {
  std::vector<LockRecord> sides;
  for (const client::Sibling& sibling : item.siblings) {
    if (!sibling.tombstone) {
      KVFS_ASSIGN_OR_RETURN(sides.emplace_back(), DecodeLocks(sibling.value));
    }
  }
  return MergeLockRecords(sides);
}

}  // namespace kvfs::fs
