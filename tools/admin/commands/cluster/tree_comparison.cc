#include "tools/admin/commands/cluster/tree_comparison.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <map>
#include <set>

#include "tools/admin/connect/long_request.h"

namespace kvfs::tools {

Result<TreeComparison> CompareTrees(Asker* asker) {
  struct Group {
    std::vector<uint64_t> nodes;
    std::set<Bytes> trees;
  };
  ops::AdminRequest request;
  request.mutable_tree_digest();
  const auto ask = [&](uint64_t node, const std::string& /*who*/) {
    return AskPatiently(asker, node, request);
  };
  KVFS_ASSIGN_OR_RETURN(const auto answers, AskEveryNode(asker, ask));
  TreeComparison result;
  std::map<Bytes, Group> groups;  // by records
  for (const NodeAnswer& answer : answers) {
    const Status status = answer.response.status();
    if (status.ok()) {
      Group& group = groups[answer.response->tree_digest().records()];
      group.nodes.push_back(answer.node);
      group.trees.insert(answer.response->tree_digest().tree());
    } else if (!env::IsUnanswered(status)) {  // the caller reports unreachable nodes
      result.errors.push_back(fmt::format("node {}: {}", answer.node, status.message()));
    }
  }
  const bool has_trees = groups.size() > groups.count(Bytes());
  for (const auto& [records, group] : groups) {
    std::vector<uint64_t>* list = group.trees.size() > 1 ? &result.different : &result.equal;
    if (records.empty() || group.nodes.size() < 2) {
      list = &result.skipped;
    }
    if (has_trees && answers.size() > 1) {
      list->insert(list->end(), group.nodes.begin(), group.nodes.end());
    }
  }
  return result;
}

std::string TreeComparisonText(const TreeComparison& trees) {
  std::string text;
  for (const std::string& error : trees.errors) {
    text += "the files cannot be compared on " + error + "\n";
  }
  if (!trees.different.empty()) {
    text += fmt::format(
        "nodes {} have the same changes, but show different files; compare their folders, and "
        "run `kvfs rebuild` on the machine that is wrong\n",
        fmt::join(trees.different, ", "));
  }
  if (!trees.equal.empty()) {
    text += fmt::format("nodes {} show the same files\n", fmt::join(trees.equal, ", "));
  }
  for (const uint64_t node : trees.skipped) {
    text += fmt::format("the files of node {} were not compared; run `kvfs sync`, and try again\n",
                        node);
  }
  return text;
}

nlohmann::json TreeComparisonJson(const TreeComparison& trees) {
  return {{"equal", trees.equal},
          {"different", trees.different},
          {"skipped", trees.skipped},
          {"errors", trees.errors}};
}

}  // namespace kvfs::tools
