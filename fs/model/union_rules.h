// When two directories of one name become one, and which permissions that has. `from` is united
// with `to`, which keeps its inode number and owner. Pure.
#pragma once

#include <optional>

#include "fs/model/posix_acl.h"
#include "fs/model/records.pb.h"

namespace kvfs::fs::union_rules {

// Whether both are directories of the same restricted subtree, and neither is in a snapshot.
bool AreAlike(const pb::Inode& from, const pb::Inode& to);

// Returns the bits of group and others that `to` may have without admitting anyone whom `from`
// keeps out. The lists are the access ACLs.
uint32_t SharedBits(const pb::Inode& from, const std::optional<PosixAcl>& from_acl,
                    const pb::Inode& to, std::optional<PosixAcl> to_acl);

// Whether the owner of `to`, whom no mode keeps out of the union, may list `from`.
bool AdmitsOwner(const pb::Inode& from, const pb::Inode& to, uint32_t shared_bits);

// Returns the permissions that both grant.
uint32_t UnitedMode(const pb::Inode& from, const pb::Inode& to, uint32_t shared_bits);

}  // namespace kvfs::fs::union_rules
