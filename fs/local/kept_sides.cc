#include "fs/local/kept_sides.h"

#include <sstream>

#include "fs/model/posix.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs {
namespace {

constexpr ByteView kKeptPrefix = "kept ";
constexpr size_t kMaxKeptSides = 100'000;

uint64_t KeptHash(ByteView text) { return SipHash24({}, text); }

Bytes KeptRecordName(uint64_t number, std::pair<uint64_t, uint64_t> key, Side side) {
  return Bytes(kKeptPrefix) + std::to_string(number) + " " + std::to_string(key.first) + " " +
         std::to_string(key.second) + (side == Side::kLocal ? " local" : " shared");
}

}  // namespace

Task<Errno> KeptSides::Load() {
  Vfs* const local = store_->vfs();
  if (local == nullptr) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto entries, co_await ListEntries(local, kRootIno));
  for (const DirEntry& entry : entries) {
    uint64_t number = 0;
    Key key;
    std::string side;
    if (entry.name.starts_with(kKeptPrefix) &&
        std::istringstream(entry.name.substr(kKeptPrefix.size())) >> number >> key.first >>
            key.second >> side) {
      Add(key, {number, side == "local" ? Side::kLocal : Side::kShared});
    }
  }
  co_return Errno();
}

bool KeptSides::MayHave(ByteView name) const {
  const uint64_t hash = KeptHash(name);
  const std::lock_guard lock(mutex_);
  const auto found = records_.lower_bound({hash, 0});
  return found != records_.end() && found->first.first == hash;
}

Side KeptSides::Find(ByteView directory, ByteView name) const {
  const std::lock_guard lock(mutex_);
  const auto found = records_.find({KeptHash(name), KeptHash(directory)});
  return found == records_.end() ? Side::kNone : found->second.side;
}

void KeptSides::Add(Key key, Record record) {
  const std::lock_guard lock(mutex_);
  if (records_.emplace(key, record).second) {
    by_number_[record.number] = key;
  }
}

Task<Errno> KeptSides::Erase(Key key) {
  const auto found = records_.find(key);
  if (found == records_.end()) {
    co_return Errno();
  }
  const Bytes name = KeptRecordName(found->second.number, key, found->second.side);
  {
    const std::lock_guard lock(mutex_);
    by_number_.erase(found->second.number);
    records_.erase(found);
  }
  if (store_->vfs() == nullptr) {
    co_return Errno();
  }
  const Errno removed = co_await store_->vfs()->RemoveDirectory(kRootIno, name);
  co_return removed == Errno(ENOENT) ? Errno() : removed;
}

Task<Errno> KeptSides::Save(Bytes name) {
  KVFS_CO_ASSIGN_OR_RETURN(Vfs* const local, co_await store_->Require());
  const Credentials root;
  const auto made = co_await HoldNode(local, local->MakeDirectory(kRootIno, name, S_IRWXU, root));
  co_return made.ok() ? Errno() : made.error();
}

Task<void> KeptSides::Set(std::string directory, Bytes name, Side side) {
  const auto guard = co_await store_->Lock();
  const Key key{KeptHash(name), KeptHash(directory)};
  Errno done = co_await Erase(key);
  if (side != Side::kNone) {
    if (done.ok() && records_.size() >= kMaxKeptSides) {
      done = co_await Erase(by_number_.begin()->second);
    }
    const uint64_t number = by_number_.empty() ? 0 : by_number_.rbegin()->first + 1;
    Add(key, {number, side});
    const Errno saved = co_await Save(KeptRecordName(number, key, side));
    done = done.ok() ? saved : done;
  }
  const env::Job job(jobs_, {"local-sides", "record whether a removed file was machine-local"});
  if (done.ok()) {
    job.ReportIdle();
  } else {
    job.Report(ToJobStatus(done), 0);
  }
}

}  // namespace kvfs::fs
