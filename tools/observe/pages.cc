#include "tools/observe/pages.h"

#include <chrono>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/ops/metrics.h"
#include "kvcore/ring/layout.h"
#include "tools/admin/connect/mount_queries.h"
#include "tools/admin/render/overview.h"
#include "tools/admin/render/render.h"
#include "tools/observe/web_page.h"

namespace kvfs::tools {
namespace {

using std::chrono::steady_clock;

constexpr std::chrono::milliseconds kFresh{1'000};
constexpr char kJson[] = "application/json";

Overview MountOverview(const AskDaemon& ask, admin::StatusResponse status) {
  // The page must not wait for other machines.
  if (status.filesystem().is_local_first() && status.journal().mode() == "local") {
    AddStoredFacts(ask, status.mutable_filesystem());
  }
  return OverviewOf(status);
}

HttpAnswer Refusal(const Status& status) {
  return {.status = 503, .body = status.message() + "\n"};
}

// Names are bytes, JSON is UTF-8.
HttpAnswer Json(const nlohmann::json& value) {
  return {.type = kJson,
          .body = value.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace)};
}

// One answer for all who ask within a second, and one question at a time.
class Cached {
 public:
  explicit Cached(HttpServer::Page page) : page_(std::move(page)) {}

  HttpAnswer Get() {
    const std::lock_guard lock(mutex_);
    if (!answer_.has_value() || steady_clock::now() - made_ > kFresh) {
      answer_ = page_();
      made_ = steady_clock::now();
    }
    return *answer_;
  }

 private:
  const HttpServer::Page page_;
  std::mutex mutex_;  // guards the rest, and is held while the page is made
  std::optional<HttpAnswer> answer_;
  steady_clock::time_point made_;
};

HttpServer::Page Caching(HttpServer::Page page) {
  return [cached = std::make_shared<Cached>(std::move(page))] { return cached->Get(); };
}

HttpServer::Page ProbePage(Probe probe) {
  return Caching([probe = std::move(probe)] {
    const Status status = probe();
    return status.ok() ? HttpAnswer{.body = "ok\n"} : Refusal(status);
  });
}

}  // namespace

HttpServer::Page JsonPage(std::function<Result<nlohmann::json>()> make) {
  return Caching([make = std::move(make)] {
    const Result<nlohmann::json> value = make();
    return value.ok() ? Json(*value) : Refusal(value.status());
  });
}

HttpServer::Pages ClusterPages(const AskDaemon& ask, bool has_ring, bool has_conflicts) {
  HttpServer::Pages pages;
  pages["/"] = [] { return HttpAnswer{.type = "text/html; charset=utf-8", .body = kWebPage}; };
  pages["/metrics"] = Caching([ask] {
    ops::AdminRequest request;
    request.mutable_metrics();
    const auto response = ask(request);
    return response.ok() ? HttpAnswer{.type = "text/plain; version=0.0.4; charset=utf-8",
                                      .body = ops::PrometheusText(response->metrics())}
                         : Refusal(response.status());
  });
  pages["/status.json"] = JsonPage([ask]() -> Result<nlohmann::json> {
    ops::AdminRequest request;
    request.mutable_status();
    KVFS_ASSIGN_OR_RETURN(const auto response, ask(request));
    nlohmann::json out = ToJson(response.status());
    if (response.status().has_filesystem()) {
      out["overview"] = ToJson(MountOverview(ask, response.status()));
    }
    return out;
  });
  if (has_ring) {
    pages["/ring.json"] = JsonPage([ask]() -> Result<nlohmann::json> {
      ops::AdminRequest request;
      request.mutable_ring();
      KVFS_ASSIGN_OR_RETURN(const auto response, ask(request));
      KVFS_ASSIGN_OR_RETURN(const auto layout, ring::DecodeLayout(response.ring().layout()));
      return LayoutJson(layout);
    });
  }
  if (has_conflicts) {
    pages["/conflicts.json"] = JsonPage([ask]() -> Result<nlohmann::json> {
      KVFS_ASSIGN_OR_RETURN(const auto response, ask(OpenConflictsRequest("")));
      return ToJson(response.conflicts());
    });
  }
  return pages;
}

HttpServer::Pages ObservationPages(ops::AdminService* service, Probe health, Probe ready) {
  const auto ask = [service](const ops::AdminRequest& request) -> Result<ops::AdminResponse> {
    ops::AdminResponse response = env::posix::BlockingWait(service->Dispatch(request));
    KVFS_RETURN_IF_ERROR(ops::StatusOf(response));
    return response;
  };
  HttpServer::Pages pages = ClusterPages(ask, service->Serves(ops::AdminCommand::kRing),
                                         service->Serves(ops::AdminCommand::kConflicts));
  pages["/healthz"] = ProbePage(std::move(health));
  pages["/readyz"] = ProbePage(std::move(ready));
  return pages;
}

}  // namespace kvfs::tools
