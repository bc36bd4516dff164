#include "fs/model/units.h"

#include <algorithm>

#include "fs/model/program_names.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::units {

const Kind* KindOfName(ByteView name) {
  const auto* const kind = std::ranges::find_if(kKinds, [&](const Kind& one) {
    return std::ranges::any_of(one.openers,
                               [&](ByteView pattern) { return MatchesPattern(pattern, name); });
  });
  return kind != kKinds.end() ? kind : nullptr;
}

bool IsWorkName(ByteView name) {
  return std::ranges::any_of(kKinds,
                             [&](const Kind& kind) { return MatchesPattern(kind.work, name); });
}

bool IsRemovableLock(ByteView name) {
  return std::ranges::any_of(
      kKinds, [&](const Kind& kind) { return kind.removes_stale_lock && kind.lock == name; });
}

Bytes FormerPk() { return "U"; }

Bytes FormerPrefix(uint64_t owner) {
  constexpr char kFormerTag = '\x53';
  Bytes prefix(1, kFormerTag);
  PutBigEndian64(&prefix, owner);
  return prefix;
}

Bytes FormerKey(uint64_t owner, Ino directory) {
  Bytes key = FormerPrefix(owner);
  PutBigEndian64(&key, directory);
  return key;
}

Ino DirectoryOfFormer(ByteView ck) {
  ck.remove_prefix(std::min(ck.size(), FormerPrefix(0).size()));
  uint64_t directory = 0;
  return GetBigEndian64(&ck, &directory) ? directory : 0;
}

Bytes TakeoverPrefix(uint64_t node) {
  constexpr char kTakeoverTag = '\x54';
  Bytes prefix(1, kTakeoverTag);
  PutBigEndian64(&prefix, node);
  return prefix;
}

Bytes TakeoverKey(const Takeover& takeover) {
  Bytes key = TakeoverPrefix(takeover.node);
  for (const uint64_t part :
       {takeover.owner, takeover.directory, takeover.parent, takeover.number}) {
    PutBigEndian64(&key, part);
  }
  return key;
}

std::optional<Takeover> ParseTakeover(ByteView ck) {
  ck.remove_prefix(std::min<size_t>(ck.size(), 1));
  Takeover takeover;
  for (uint64_t* const part :
       {&takeover.node, &takeover.owner, &takeover.directory, &takeover.parent, &takeover.number}) {
    if (!GetBigEndian64(&ck, part)) {
      return std::nullopt;
    }
  }
  return takeover;
}

}  // namespace kvfs::fs::units
