// The same question to every node of a cluster, through the one that answers.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "tools/admin/connect/ask.h"

namespace kvfs::tools {

struct NodeAnswer {
  uint64_t node = 0;
  Result<ops::AdminResponse> response = Status::Unavailable("not asked");
};

// `who`, "node 2, 2 of 3", is for a line of progress.
using AskOne = std::function<Result<ops::AdminResponse>(uint64_t node, const std::string& who)>;

// In the order of their numbers; those that are believed to be away are not asked. Where `asker` is
// no node of a cluster but a mount, it alone is asked, as node 0.
Result<std::vector<NodeAnswer>> AskEveryNode(Asker* asker, const ops::AdminRequest& request);
Result<std::vector<NodeAnswer>> AskEveryNode(Asker* asker, const AskOne& ask);

// One of them; 0: whoever `asker` asks.
Result<ops::AdminResponse> AskNode(Asker* asker, uint64_t node, const ops::AdminRequest& request);

}  // namespace kvfs::tools
