#include "kvcore/model/latest_note.h"

#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"

namespace kvfs::replication {

Bytes LatestCk() { return OutcomeCk({0, 0}); }

Bytes EncodeLatest(const LatestNote& note) {
  Bytes state;
  EncodePkState(note.state, &state);
  Bytes out;
  PutLengthPrefixed(&out, state);
  for (const auto& [ck, erased] : note.changes) {
    Bytes seen;
    if (erased.has_value()) {
      versioning::Encode(*erased, &seen);
    }
    PutLengthPrefixed(&out, ck);
    PutLengthPrefixed(&out, seen);
  }
  return out;
}

Result<LatestNote> DecodeLatest(ByteView in) {
  const auto bad = [] {
    return Status::Corruption("malformed record of a partition key's latest transaction");
  };
  LatestNote note;
  ByteView state;
  if (!GetLengthPrefixed(&in, &state)) {
    return bad();
  }
  KVFS_ASSIGN_OR_RETURN(note.state, DecodePkState(state));
  while (!in.empty()) {
    ByteView ck;
    ByteView seen;
    if (!GetLengthPrefixed(&in, &ck) || !GetLengthPrefixed(&in, &seen) || ck.empty() ||
        (!note.changes.empty() && note.changes.rbegin()->first >= ck)) {
      return bad();
    }
    auto& erased = note.changes.emplace_hint(note.changes.end(), ck, std::nullopt)->second;
    if (!seen.empty()) {
      KVFS_ASSIGN_OR_RETURN(erased, versioning::Decode(seen));
    }
  }
  return note;
}

Result<std::optional<Bytes>> RenamedLatest(const std::optional<Bytes>& note, const PkState& from,
                                           const PkState& to) {
  std::optional<Bytes> renamed;
  if (note.has_value()) {
    KVFS_ASSIGN_OR_RETURN(LatestNote latest, DecodeLatest(*note));
    if (latest.state == from) {
      latest.state = to;
      renamed = EncodeLatest(latest);
    }
  }
  return renamed;
}

}  // namespace kvfs::replication
