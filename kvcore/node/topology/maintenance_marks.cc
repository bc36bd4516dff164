#include "kvcore/node/topology/maintenance_marks.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvcore/model/keys.h"
#include "kvcore/model/ping.h"

namespace kvfs::node {
namespace {

constexpr int64_t kMarkCallMicros = 2'000'000;

Bytes MaintenanceMarksKey() { return replication::NodeLocalKey("maintenance"); }

// Asks twice, because the first request to a node that has restarted only finds that out.
Task<Result<Bytes>> SendMarks(replication::Peers* peers, env::NodeId node, Bytes body) {
  Bytes copy = body;
  Result<Bytes> answer =
      co_await peers->Call(node, replication::Method::kAdmin, std::move(copy), kMarkCallMicros);
  if (!answer.ok()) {
    answer =
        co_await peers->Call(node, replication::Method::kAdmin, std::move(body), kMarkCallMicros);
  }
  co_return answer;
}

}  // namespace

void MergeMarks(const admin::MaintenanceMarks& from, admin::MaintenanceMarks* into) {
  auto& known = *into->mutable_marks();
  for (const admin::MaintenanceMark& mark : from.marks()) {
    const auto same = std::find_if(known.begin(), known.end(), [&mark](const auto& other) {
      return other.node_id() == mark.node_id();
    });
    if (same == known.end()) {
      *known.Add() = mark;
    } else if (std::pair(mark.version(), mark.is_set()) >
               std::pair(same->version(), same->is_set())) {
      *same = mark;
    }
  }
}

std::set<env::NodeId> MarkedNodes(const admin::MaintenanceMarks& marks) {
  std::set<env::NodeId> nodes;
  for (const admin::MaintenanceMark& mark : marks.marks()) {
    if (mark.is_set()) {
      nodes.insert(mark.node_id());
    }
  }
  return nodes;
}

Result<admin::MaintenanceMarks> LoadMarks(replication::LocalStore* store) {
  admin::MaintenanceMarks marks;
  const Result<Bytes> stored = store->Get(MaintenanceMarksKey());
  if (stored.status().code() == Code::kNotFound) {
    return marks;
  }
  KVFS_RETURN_IF_ERROR(stored.status());
  if (!marks.ParseFromString(*stored)) {
    return Status::Corruption("the stored maintenance marks are damaged");
  }
  return marks;
}

Task<Status> StoreMarks(admin::MaintenanceMarks marks, replication::LocalStore* store) {
  KVFS_CO_ASSIGN_OR_RETURN(const admin::MaintenanceMarks stored, LoadMarks(store));
  MergeMarks(stored, &marks);
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = MaintenanceMarksKey();
  writes[0].value = marks.SerializeAsString();
  KVFS_CO_ASSIGN_OR_RETURN(const replication::Position position,
                           store->Apply(std::move(writes), {}));
  co_return co_await store->Sync(position);
}

Task<MarkExchange> ExchangeMarks(replication::Peers* peers, std::set<env::NodeId> nodes,
                                 admin::MaintenanceMarks news) {
  admin::AdminRequest request;
  *request.mutable_marks() = std::move(news);
  std::vector<Task<Result<Bytes>>> calls;
  calls.reserve(nodes.size());
  for (const env::NodeId node : nodes) {
    calls.push_back(SendMarks(peers, node, request.SerializeAsString()));
  }
  MarkExchange exchange;
  size_t next = 0;
  for (const env::NodeId node : nodes) {
    Task<Result<Bytes>>& call = calls[next++];
    const Result<Bytes> answer = co_await call;
    exchange.unreachable += replication::IsPingAnswered(answer.status()) ? 0 : 1;
    admin::AdminResponse response;
    if (answer.ok() && response.ParseFromString(*answer) && response.has_marks()) {
      MergeMarks(response.marks(), &exchange.marks);
      exchange.answered.insert(node);
    }
  }
  co_return exchange;
}

}  // namespace kvfs::node
