// Opens the client of a local-first mount on its own node.
#pragma once

#include "kvcore/journal/local_first_client.h"

namespace kvfs::node {

class ClusterNode;

// The node must be started, and it and `reserve` must outlive the client. Fails like
// LocalFirstClient::Open().
Task<Result<std::unique_ptr<journal::LocalFirstClient>>> OpenLocalFirstClient(
    ClusterNode* node, client::InodeReserve* reserve, journal::LocalFirstOptions options);

}  // namespace kvfs::node
