#include "kvcore/client/session/refusal_report.h"

#include <utility>

#include "kvcore/replication/coordinator/probes.h"

namespace kvfs::client {
namespace {

constexpr env::JobKind kQuorumJob{"quorum", "change a directory whose majority is out of reach",
                                  /*is_urgent=*/true};

}  // namespace

RefusalReport::RefusalReport(replication::Coordinator* coordinator, env::Clock* clock,
                             env::Scheduler* scheduler, env::JobBoard* jobs)
    : coordinator_(coordinator),
      clock_(clock),
      jobs_(jobs),
      job_(scheduler, jobs,
           {.kind = kQuorumJob,
            .pass = [this] { return Probe(); },
            .pause_micros = replication::kProbeTimeoutMicros,
            .idle_micros = {},
            .begin = env::BackgroundJob::Begin::kAtOnce}) {}

void RefusalReport::Note(std::vector<Bytes> pks, const Status& cause) {
  {
    const std::lock_guard lock(mutex_);
    pks_ = std::move(pks);
  }
  env::Job(jobs_, kQuorumJob).Report(cause, replication::kProbeTimeoutMicros);
  job_.Start();
}

Task<env::PassResult> RefusalReport::Probe() {
  std::vector<Bytes> pks;
  {
    const std::lock_guard lock(mutex_);
    pks = pks_;
  }
  for (Bytes& pk : pks) {
    replication::pb::ReadRequest request;
    request.set_pk(std::move(pk));
    replication::Without without;
    without.gives_up = true;
    const env::Deadline deadline(clock_, replication::CoordinatorOptions().strong_micros);
    const auto reply = co_await coordinator_->Query(std::move(request), deadline,
                                                    replication::Level::kQuorum, without);
    KVFS_CO_RETURN_IF_ERROR(reply.status());
  }
  co_return env::PassEnd::kFinished;
}

}  // namespace kvfs::client
