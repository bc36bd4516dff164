// ClusterUid: tells apart clusters that have the same name (doc/design/transport.md).
#pragma once

#include <cstdint>

#include "kvcore/api/types.h"
#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"

namespace kvfs::client {

using ClusterUid = uint64_t;
inline constexpr ClusterUid kUnknownCluster = 0;

// Derives the uid from the cluster's `info` item, which is written once. The item's version takes
// part because two clusters that began as copies of one standalone store have the same value.
inline ClusterUid ClusterUidOf(const Item& info) {
  Bytes input = info.value();
  PutFixed64(&input, info.version.high);
  PutFixed64(&input, info.version.low);
  const Sha256Digest digest = Sha256(input);
  return DecodeFixed64(AsBytes(digest).data()) | 1;  // never kUnknownCluster
}

}  // namespace kvfs::client
