// IdMap: translates between this machine's user and group ids and the stored ones, so that one
// person owns the same files on machines where their ids differ. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "kvcore/base/bytes.h"

namespace kvfs::fs {

// An id that no account has. The one above it is invalid in system calls.
inline constexpr uint32_t kUnusedId = 4'294'967'294;

// A permutation of one kind of id. Swapping the two ids would hand a bystander the files of
// another account, perhaps root's, so the displaced id is mapped to kUnusedId in each direction.
struct IdPair {
  uint32_t local = 0;
  uint32_t stored = 0;

  uint32_t ToStored(uint32_t id) const;
  uint32_t ToLocal(uint32_t id) const { return IdPair{stored, local}.ToStored(id); }
  bool operator==(const IdPair&) const = default;
};

struct IdMap {
  IdPair user;
  IdPair group;

  bool is_identity() const { return user.local == user.stored && group.local == group.stored; }
  // Translate the ids in an ACL. Other extended attributes and malformed ACLs stay as they are.
  Bytes XattrToStored(ByteView name, Bytes value) const;
  Bytes XattrToLocal(ByteView name, Bytes value) const;
  bool operator==(const IdMap&) const = default;
};

// The text form is "none", or "UID:GID/UID:GID" with the local ids first.
std::optional<IdMap> ParseIdMap(std::string_view text);
std::string FormatIdMap(const IdMap& map);

}  // namespace kvfs::fs
