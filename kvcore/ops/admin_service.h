// AdminService: answers what kvfs-admin asks of a running node. It knows no sockets:
// the composition root gives it the bytes of a request and sends the bytes it returns.
//
// A command is served by the handler registered for it; the store registers its own
// (store_admin.h), the filesystem and the daemon theirs. Handlers are registered before
// the first request and borrowed. Thread-safe after that.
#pragma once

#include <functional>
#include <map>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/base/step.h"
#include "kvcore/base/task.h"
#include "kvcore/env/job_board.h"
#include "kvcore/ops/metrics.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::ops {

using AdminRequest = admin::AdminRequest;
using AdminResponse = admin::AdminResponse;
using AdminCommand = admin::AdminRequest::CommandCase;

// Bound on a request and on an answer, in bytes; whoever reads frames checks it before reading on.
inline constexpr size_t kMaxAdminRequestBytes = 2u << 20;  // `kv put` sends up to 1 MiB
inline constexpr size_t kMaxAdminResponseBytes = 16u << 20;

class AdminHandler {
 public:
  virtual ~AdminHandler() = default;
  // `request` holds the command the handler was registered for. Errors go into the response.
  virtual Task<AdminResponse> Handle(AdminRequest request) = 0;
};

// Adds a part of its own to the answer to `status`.
class StatusContributor {
 public:
  virtual ~StatusContributor() = default;
  virtual Task<Status> Contribute(admin::StatusResponse* status) = 0;
};

// Adds metrics of its own to the answer to `metrics`.
class MetricSource {
 public:
  virtual ~MetricSource() = default;
  // Awaited before each AddMetrics(), for a source that has to ask other nodes.
  virtual Task<void> RefreshMetrics() { co_return; }
  virtual void AddMetrics(MetricList* list) = 0;
};

AdminResponse ErrorResponse(const Status& status);
// The status of an answer, as its reader sees it.
Status StatusOf(const AdminResponse& response);

class AdminService {
 public:
  // REQUIRES: nothing is registered for `command` yet, and it is neither kStatus nor kMetrics.
  void Register(AdminCommand command, AdminHandler* handler);
  // For a handler that does more and asks the registered one for its part.
  // REQUIRES: something is registered for `command`.
  void Replace(AdminCommand command, AdminHandler* handler);
  // Asked in the order of registration.
  void RegisterStatus(StatusContributor* contributor);
  void RegisterMetrics(MetricSource* source);
  // Makes every request except passive ones and that for metrics an event for these jobs.
  void RegisterJobs(env::JobBoard* jobs) { jobs_ = jobs; }

  // Whether there is a handler.
  bool Serves(AdminCommand command) const { return handlers_.contains(command); }

  // `source` returns the step to which the changes of a local process's request belong.
  using StepSource = std::function<Step(const AdminRequest&, uint32_t pid)>;
  void RegisterSteps(StepSource source) { step_source_ = std::move(source); }

  // Any bytes in, always an encoded AdminResponse out. `pid` is 0 for a request of another machine.
  Task<Bytes> Serve(Bytes request, uint32_t pid = 0);
  Task<AdminResponse> Dispatch(AdminRequest request);

 private:
  Task<AdminResponse> AnswerStatus();

  std::map<AdminCommand, AdminHandler*> handlers_;
  std::vector<StatusContributor*> contributors_;
  std::vector<MetricSource*> metric_sources_;
  env::JobBoard* jobs_ = nullptr;
  StepSource step_source_;
};

}  // namespace kvfs::ops
