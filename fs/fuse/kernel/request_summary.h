// RequestSummary: who sent a raw FUSE request and what it may change. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "fs/model/types.h"

namespace kvfs::fs {

enum class RequestKind : uint8_t {
  kQuery,    // changes nothing; a handle or lookup count in its reply can be taken back
  kLock,     // tests, takes or releases a file lock
  kFlush,    // commits buffered writes and releases the caller's fcntl locks
  kSync,     // commits buffered writes
  kChange,   // changes names, attributes or content
  kRelease,  // ends a handle; no program waits for it
};

struct RequestSummary {
  uint64_t unique = 0;
  uint32_t opcode = 0;
  uint32_t tid = 0;  // 0: the kernel itself, or a thread outside the daemon's pid namespace
  RequestKind kind = RequestKind::kQuery;
  Ino ino = 0;                               // the inode in the header
  Ino other_ino = 0;                         // second inode of rename, link and copy, else `ino`
  std::vector<std::pair<Ino, Bytes>> names;  // the directory entries that it changes
  Ino pages_of = 0;  // the file whose cached pages the reply would update or drop; 0: none

  bool Touches(Ino inode) const { return inode == ino || inode == other_ino; }
};

// Returns nullopt for requests that get no reply or concern the session, and for truncated ones.
std::optional<RequestSummary> Summarize(ByteView request);

// If `request` is FUSE_INTERRUPT, returns the `unique` of the request that it interrupts.
std::optional<uint64_t> InterruptedRequest(ByteView request);

}  // namespace kvfs::fs
