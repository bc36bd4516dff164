// Realms: the parts of the store that clients may be limited to, and what such a client may do.
//
// A partition key is of a realm because its item kRealmCk says so, an item like all others, so that
// it is wherever the pk is: at homes that were away, in branches, after merges. Or because of its
// number: each realm has a range of them for what its clients make, of which nobody else makes
// anything. So even a home that does not know the pk yet, alone and without a majority, can tell
// that it is theirs; but they write nothing there without the mark. Whoever answers a request holds
// it against this, never against what the client says of itself.
//
// Pure functions but for the reads they ask of the ItemSource; the caller keeps the pk as it is
// from the check to the answer.
#pragma once

#include <cstdint>

#include "kvcore/model/item_source.h"
#include "kvcore/model/types.h"
#include "kvcore/proto/replication.pb.h"

namespace kvfs::replication {

// The users' item that says of which realm the pk is.
inline constexpr char kRealmCk[] = "\x07";
Bytes EncodeRealm(uint64_t number);

// Users name partition keys by number in references of chunks and in the ids of lines of work:
// this one, the byte `tag` followed by the number. The user of the store chooses the tag.
Bytes PkOfHome(char tag, uint64_t home);
std::optional<uint64_t> HomeOfPk(char tag, ByteView pk);

// How many numbers each realm has: of 2^52, so that there can be 16,384 realms.
inline constexpr uint64_t kRealmNumbers = uint64_t{1} << 38;

struct Realm {
  uint64_t number = 0;         // given by the users; 0: everything
  uint64_t first_of_home = 0;  // partition keys of kRealmNumbers numbers from here on are its own
  // The tag of PkOfHome(). It is neither stored nor sent: nodes and clients are configured with it.
  char pk_tag = 0;

  bool is_everything() const { return number == 0; }
  bool HasNumber(uint64_t home) const {
    return home >= first_of_home && home - first_of_home < kRealmNumbers;
  }
  bool operator==(const Realm&) const = default;
};

// REQUIRES of the following: the realm is not everything.

// Whether `stored`, the value of kRealmCk, says that and nothing else. kCorruption.
Result<bool> IsMarkOf(ByteView stored, const Realm& realm);
Result<bool> IsOfRealm(ItemSource* items, ByteView pk, const Realm& realm);

// OK: the pk is of the realm, or all clients may read that: what the cluster was made with, and
// what became of operations. Else kInvalidArgument.
Status CheckRead(ItemSource* items, const pb::ReadRequest& request, const Realm& realm);
// OK: the pk is of the realm and stays so, or is one of its numbers and gets the mark. Else
// kReadOnly, or kUnavailable where it may have the mark elsewhere.
Status CheckChange(ItemSource* items, const Txn& txn, const Realm& realm);
// Whether a due line of work, of one of the partition keys that are kept here, is of the realm.
Result<bool> IsLineOf(ItemSource* items, const WorkKey& line, const Realm& realm);

}  // namespace kvfs::replication
