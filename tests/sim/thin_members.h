// Thin members in a simulated cluster.
#pragma once

#include <string>

#include "kvcore/node/sim_nodes_test_support.h"

namespace kvfs::sim {

// Returns when the layout is complete on all members.
void MakeLastMembersThin(node::test::SimNodes* cluster, size_t count);

// Checks that each chunk which a file on a thin member names is on a full member or with its
// author. Returns what is wrong, or "". All nodes must be up.
std::string FindStrayChunk(node::test::SimNodes* cluster);

// Whether the full node has a chunk that no other full node has. All nodes must be up.
bool HasOnlyFullCopy(node::test::SimNodes* cluster, size_t node);

}  // namespace kvfs::sim
