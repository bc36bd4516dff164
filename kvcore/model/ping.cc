#include "kvcore/model/ping.h"

namespace kvfs::replication {

Task<Status> Ping(Peers* peers, env::NodeId node, int64_t timeout_micros) {
  const auto answer = co_await peers->Call(node, Method::kAdmin, {}, timeout_micros);
  co_return IsPingAnswered(answer.status()) ? Status::Ok() : answer.status();
}

}  // namespace kvfs::replication
