// The parts of one operation lie under several partition keys, which are merged one by one. So what
// has met a part of one is looked at again for a while, when the others have come. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <utility>
#include <vector>

#include "fs/model/change_set.h"
#include "fs/model/records.pb.h"

namespace kvfs::fs {

// Between two looks; the first is counted from when the line was put.
inline constexpr std::array<int64_t, 4> kLookAgainMillis = {2'000, 10'000, 60'000, 600'000};

// The key and value of the line that LookAgainAt puts.
std::pair<client::WorkKey, Bytes> LookAgainLine(InodeRef ref, const std::vector<pb::Link>& places,
                                                int64_t now_millis);

// Puts a line of work that has the inode resolved with whatever names of it are at `places` by
// then.
void LookAgainAt(InodeRef ref, const std::vector<pb::Link>& places, int64_t now_millis,
                 ChangeSet* changes);

// Puts a job that resolves the entry `ck` of a directory.
void LookAgainAtEntry(InodeRef directory, const Bytes& ck, int64_t now_millis, ChangeSet* changes);

}  // namespace kvfs::fs
