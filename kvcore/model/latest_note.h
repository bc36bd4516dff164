// LatestNote: what the latest transaction of a pk has done, kept among the pk's own entries and
// written with it in one batch. A majority may never have heard of that transaction, and a home
// that goes on without one has to know (doc/design/replication.md, rules 20 and 25). Values and
// pure functions.
#pragma once

#include <map>
#include <optional>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/model/epoch.h"
#include "kvcore/versioning/version.h"

namespace kvfs::replication {

struct LatestNote {
  PkState state;  // that the transaction led to, or a stamp since
  // By clustering key: of what it has put, nothing, since the value is still there; of what it has
  // taken away, what that had seen (the siblings are without their values).
  std::map<Bytes, std::optional<versioning::VersionedValue>> changes;

  bool operator==(const LatestNote&) const = default;
};

// Where it is: among the outcomes, under a session that nobody has, so that nodes of the release
// before this one take it along too. They do not write it; `state` tells whether it is still true.
Bytes LatestCk();

// doc/formats/item.md. Decoding takes hostile input: kCorruption.
Bytes EncodeLatest(const LatestNote& note);
Result<LatestNote> DecodeLatest(ByteView in);

// The encoded note of a pk that was in state `from` and is called `to` now, with the same content.
// Nothing: `note` says nothing about `from`.
Result<std::optional<Bytes>> RenamedLatest(const std::optional<Bytes>& note, const PkState& from,
                                           const PkState& to);

}  // namespace kvfs::replication
