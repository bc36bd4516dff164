// Whether the side that deleted a file had seen another version of it. Pure.
//
// A deletion leaves the ctime unchanged, and so does a read or a move by the resolver. MergeInode
// therefore drops a live version that has the ctime of a deleted one. The rest is decided here.
#pragma once

#include "fs/resolver/places.h"

namespace kvfs::fs::resolver {

// Whether each live version was only read, or moved by the resolver, while another side changed
// the file further and deleted it. `named` are the entries that still lead to the file.
bool IsDeletionFinal(const std::vector<RecordVersion>& versions, const Places& named);

// Advances the ctime of `merged` if it holds a change that `last`, whose ctime it has, lacks. A
// deletion of `last` would otherwise count as having seen that change.
void MarkUnseenChanges(const pb::Inode& last, pb::Inode* merged);

}  // namespace kvfs::fs::resolver
