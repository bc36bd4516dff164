// The pages that a daemon shows over HTTP: what its AdminService answers, in the forms that
// scrapers, probes and a browser read. Nothing can be changed through them.
#pragma once

#include <functional>
#include <nlohmann/json.hpp>

#include "kvcore/ops/admin_service.h"
#include "tools/admin/connect/mount_queries.h"
#include "tools/common/server/http_server.h"

namespace kvfs::tools {

// Returns a page that calls `make` at most once a second.
HttpServer::Page JsonPage(std::function<Result<nlohmann::json>()> make);
// Returns the page with the ring, and what that loads.
HttpServer::Pages ClusterPages(const AskDaemon& ask, bool has_ring, bool has_conflicts);

// Called by several threads at once. Not OK: why not.
using Probe = std::function<Status()>;

// /metrics, /healthz, /readyz, /status.json, /ring.json and /conflicts.json (each where the service
// knows of it), and the web page. What the other nodes are asked for is asked at most once a
// second. `service` is borrowed, and outlives the server.
HttpServer::Pages ObservationPages(ops::AdminService* service, Probe health, Probe ready);

}  // namespace kvfs::tools
