#include "fs/model/union_rules.h"

#include "fs/model/posix.h"

namespace kvfs::fs::union_rules {

bool AreAlike(const pb::Inode& from, const pb::Inode& to) {
  return S_ISDIR(from.mode()) && S_ISDIR(to.mode()) && !from.is_frozen() && !to.is_frozen() &&
         from.realm() == to.realm();
}

uint32_t SharedBits(const pb::Inode& from, const std::optional<PosixAcl>& from_acl,
                    const pb::Inode& to, std::optional<PosixAcl> to_acl) {
  if (to_acl.has_value()) {
    to_acl->Chmod(from.mode());
  }
  const auto entries = from_acl.value_or(PosixAcl()).entries();
  if (from.gid() == to.gid() && entries == to_acl.value_or(PosixAcl()).entries()) {
    return from.mode() & (S_IRWXG | S_IRWXO);
  }
  uint32_t least = from.mode() >> 3 & from.mode() & S_IRWXO;
  for (const PosixAcl::Entry& entry : entries) {
    least &= entry.perm;
  }
  return least << 3 | least;
}

bool AdmitsOwner(const pb::Inode& from, const pb::Inode& to, uint32_t shared_bits) {
  constexpr uint32_t kMayList = S_IRGRP | S_IXGRP;
  return from.uid() == to.uid() || to.uid() == 0 || (shared_bits & kMayList) == kMayList;
}

uint32_t UnitedMode(const pb::Inode& from, const pb::Inode& to, uint32_t shared_bits) {
  const uint32_t refused = ~((from.mode() & S_IRWXU) | shared_bits) & (S_IRWXU | S_IRWXG | S_IRWXO);
  return (to.mode() & ~refused) | (from.mode() & S_ISVTX);
}

}  // namespace kvfs::fs::union_rules
