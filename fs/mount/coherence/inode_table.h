// InodeTable: which inodes the kernel knows, how often it was told of each, and
// where each lies in the store. At most 64 bytes per remembered inode.
//
// Owned by the Vfs. Thread-safe: sharded by number, no lock is held across calls.
// The root is always known. An inode whose record is gone (a removed directory, an
// unlinked file) keeps its last attributes here while the kernel still asks for them.
#pragma once

#include <array>
#include <cstdint>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <vector>

#include "fs/model/types.h"

namespace kvfs::fs {

class InodeTable {
 public:
  explicit InodeTable(InodeRef root) : root_(root) {}

  // Counts a lookup. False: the kernel knows another inode by this number; nothing is counted. No
  // number is used twice but by somebody who lies, and one must not pass for the other.
  bool Remember(InodeRef ref);
  // Takes lookups back; with the last one the inode is forgotten: true.
  bool Forget(Ino ino, uint64_t count);
  std::optional<InodeRef> Find(Ino ino) const;
  // Returns the union that a merge has made a known directory part of, or else `ref`.
  InodeRef HeirOf(InodeRef ref) const;
  void SetHeir(Ino directory, std::optional<Ino> heir);
  // Gives each of two directories the lookups of the other.
  void SwapDirectories(Ino a, Ino b);
  // The number by which the kernel knows it: the topmost directory is always its first inode.
  Ino ToKernel(Ino ino) const { return ino == root_.ino ? kRootIno : ino; }

  // Keeps the attributes of an inode without a record until it is forgotten.
  void SetGone(const Attr& attr);
  std::optional<Attr> FindGone(Ino ino) const;
  // Follows a lookup that has found the inode. If it was gone, a merge has brought it back.
  void NoteAlive(InodeRef ref);
  // The kernel marks a removed directory dead, and needs a new generation to use its number again.
  uint32_t GenerationOf(Ino directory) const;

  uint64_t size() const;
  // Includes the root.
  std::vector<InodeRef> All() const;
  // Returns up to `count` inodes other than the root. Successive turns begin with different ones.
  std::vector<Ino> Sample(size_t count, size_t turn) const;

 private:
  struct Entry {
    Ino home = 0;
    uint64_t lookups = 0;
  };
  struct Shard {
    mutable std::mutex mutex;  // guards all below
    std::unordered_map<Ino, Entry> entries;
    std::unordered_map<Ino, Attr> gone;
    std::unordered_map<Ino, Ino> heirs;
    std::unordered_map<Ino, uint32_t> generations;
  };
  static constexpr size_t kShards = 16;

  Shard& ShardOf(Ino ino) { return shards_[ino % kShards]; }
  const Shard& ShardOf(Ino ino) const { return shards_[ino % kShards]; }

  const InodeRef root_;
  std::array<Shard, kShards> shards_;
};

}  // namespace kvfs::fs
