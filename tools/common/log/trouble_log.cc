#include "tools/common/log/trouble_log.h"

#include <spdlog/spdlog.h>
#include <sys/resource.h>

#include <utility>

#include "transport/descriptor_budget.h"

namespace kvfs::tools {

void RaiseDescriptorLimit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
  }
}

void LogJob(env::JobHealth health, const std::string& line) {
  spdlog::log(health == env::JobHealth::kFailing ? spdlog::level::err : spdlog::level::info, "{}",
              line);
}

void TroubleLog::Look(const Status& store_error) {
  if (!std::exchange(is_read_only_, !store_error.ok()) && is_read_only_) {
    spdlog::error("the store is read-only until a restart: {}", store_error.message());
  }
  const bool lacks = transport::IsOverDescriptorBudget();
  if (std::exchange(lacks_descriptors_, lacks) == lacks) {
    return;
  }
  if (!lacks) {
    spdlog::info("file descriptors are available again");
    return;
  }
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  spdlog::error(
      "running out of file descriptors (limit {}); new connections are refused, and writes may "
      "fail, "
      "until some are closed. Raise the hard limit, as with LimitNOFILE=",
      limit.rlim_cur);
}

}  // namespace kvfs::tools
