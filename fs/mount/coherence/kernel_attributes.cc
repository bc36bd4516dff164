#include "fs/mount/coherence/kernel_attributes.h"

#include <algorithm>
#include <array>
#include <utility>

#include "kvcore/base/hash.h"

namespace kvfs::fs {
namespace {

template <typename... Fields>
uint64_t Digest(Fields... fields) {
  const std::array<uint64_t, sizeof...(fields)> words = {static_cast<uint64_t>(fields)...};
  return SipHash24({}, ByteView(reinterpret_cast<const char*>(words.data()), sizeof(words)));
}

uint64_t AccessDigest(const Attr& attr) { return Digest(attr.mode, attr.uid, attr.gid); }

uint64_t FullDigest(const Attr& attr) {
  return Digest(attr.mode, attr.uid, attr.gid, attr.nlink, attr.size, attr.mtime.seconds,
                attr.mtime.nanos, attr.ctime.seconds, attr.ctime.nanos);
}

}  // namespace

void KernelAttributes::Sent(const Attr& attr) {
  const uint64_t access = AccessDigest(attr);
  const Digests digests{
      .access = access, .checked_access = access, .all = FullDigest(attr), .min_size = attr.size};
  const std::lock_guard lock(mutex_);
  Digests& known = sent_.try_emplace(attr.ino, digests).first->second;
  known.is_ambiguous |= known.all != digests.all;
  known.access = digests.access;
  if (known.checked_access != access) {
    known.checked_access = 0;  // a later change back to the checked mode may be discarded too
  }
  known.all = digests.all;
  known.min_size = std::min(known.min_size, attr.size);
  known.max_size = std::max(known.max_size, attr.size);
}

void KernelAttributes::Extended(Ino ino, uint64_t size) {
  const std::lock_guard lock(mutex_);
  if (const auto known = sent_.find(ino); known != sent_.end()) {
    known->second.min_size = std::max(known->second.min_size, size);
    known->second.max_size = std::max(known->second.max_size, size);
  }
}

void KernelAttributes::RaiseMaxSize(Ino ino, uint64_t size) {
  const std::lock_guard lock(mutex_);
  if (const auto known = sent_.find(ino); known != sent_.end()) {
    known->second.max_size = std::max(known->second.max_size, size);
  }
}

uint64_t KernelAttributes::MaxSize(Ino ino) const {
  const std::lock_guard lock(mutex_);
  const auto known = sent_.find(ino);
  return known == sent_.end() ? 0 : known->second.max_size;
}

void KernelAttributes::SetMaxSize(Ino ino, uint64_t size) {
  const std::lock_guard lock(mutex_);
  if (const auto known = sent_.find(ino); known != sent_.end()) {
    known->second.max_size = size;
  }
}

void KernelAttributes::Forget(Ino ino) {
  const std::lock_guard lock(mutex_);
  sent_.erase(ino);
}

void KernelAttributes::Changed(const Attr& attr) {
  const std::lock_guard lock(mutex_);
  if (const auto known = sent_.find(attr.ino); known != sent_.end()) {
    known->second.checked_access = AccessDigest(attr);
  }
}

bool KernelAttributes::TakeOtherAccess(const Attr& current) {
  const uint64_t access = AccessDigest(current);
  const std::lock_guard lock(mutex_);
  const auto known = sent_.find(current.ino);
  if (known == sent_.end()) {
    return false;
  }
  const bool was_checked = std::exchange(known->second.checked_access, access) == access;
  return !was_checked || known->second.access != access;
}

KernelAttributes::Staleness KernelAttributes::TakeStaleness(const Attr& current) {
  const uint64_t all = FullDigest(current);
  const std::lock_guard lock(mutex_);
  const auto known = sent_.find(current.ino);
  if (known == sent_.end()) {
    return {};
  }
  const bool was_ambiguous = std::exchange(known->second.is_ambiguous, false);
  return {.may_differ = std::exchange(known->second.all, all) != all || was_ambiguous,
          .may_be_shorter = std::exchange(known->second.min_size, current.size) < current.size};
}

}  // namespace kvfs::fs
