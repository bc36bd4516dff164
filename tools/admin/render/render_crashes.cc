#include "tools/admin/render/render_crashes.h"

#include <algorithm>
#include <csignal>

namespace kvfs::tools {

admin::Warning CrashProblem(const std::vector<Crash>& crashes, const std::string& data_directory,
                            int64_t now_millis) {
  constexpr int64_t kLoopMillis = 600'000;
  constexpr int kLoopCrashes = 3;
  const auto is_fresh = [&](const Crash& crash) {
    return crash.time_millis > now_millis - kLoopMillis;
  };
  admin::Warning problem;
  problem.set_kind("crashed");
  problem.set_is_note(std::ranges::count_if(crashes, is_fresh) < kLoopCrashes);
  problem.set_message(CrashesText(crashes) + " Writes to files that were open may be lost.");
  problem.set_advice(crashes.back().signal == SIGKILL
                         ? "If nobody killed it, check whether the machine ran out of memory."
                         : "Please report this, with " + data_directory + "/kvfs.log.");
  return problem;
}

nlohmann::json CrashesJson(const std::vector<Crash>& crashes) {
  nlohmann::json out = nlohmann::json::array();
  for (const Crash& crash : crashes) {
    out.push_back({{"time_millis", crash.time_millis}, {"signal", crash.signal}});
  }
  return out;
}

}  // namespace kvfs::tools
