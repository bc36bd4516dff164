// Items of users that the store knows by name. Where a cluster keeps what concerns all of it: items
// under one partition key (doc/formats/item.md), messages of kvcore/proto/storage.proto.
#pragma once

#include <cstdint>

namespace kvfs::replication {

inline constexpr char kClusterPk[] = "cluster";
inline constexpr char kInfoCk[] = "\x01info";      // ClusterInfo
inline constexpr char kInodesCk[] = "\x01inodes";  // InodeCounter
inline constexpr char kNodesCk[] = "\x01nodes";    // InodeCounter
inline constexpr char kRealmsCk[] = "\x01realm";  // + its number: InodeCounter, where its own begin

// Where the tree is derived, only the partition keys that begin with kClusterPk stay in the trunk.
inline constexpr char kExactPk[] = "cluster-exact";
inline constexpr char kExactCk[] = "\x01";           // the latest exact record
inline constexpr char kLocksPk[] = "cluster-locks";  // + a partition key of the tree: its locks

inline constexpr uint64_t kFirstInode = (uint64_t{1} << 32) + 1;  // below: the root, and nobody's

// Of a realm, under the partition key of its number: InodeCounter of what its clients make.
inline constexpr char kRealmInodesCk[] = "\x08";

// Clustering keys that begin with this are intents (client/intent.h, pb::Intent); nobody else's.
inline constexpr char kIntentTag = 0x30;

}  // namespace kvfs::replication
