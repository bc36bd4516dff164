#include "tools/admin/commands/monitoring/events_command.h"

#include <chrono>
#include <format>
#include <map>
#include <ranges>
#include <thread>

#include "kvcore/ops/job_status.h"
#include "tools/admin/commands/monitoring/status_command.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/connect/mount_queries.h"
#include "tools/admin/render/print.h"
#include "tools/admin/render/render_changes.h"
#include "tools/common/cli/time_input.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;
using std::chrono::steady_clock;

// Something that holds for a while, with the events of its beginning and its end.
struct Condition {
  json begins;
  json ends;
};
using Conditions = std::map<std::string, Condition>;  // by a key that does not change meanwhile

Condition MakeCondition(const json& facts, const char* begins, const std::string& news,
                        const char* ends, const std::string& later_news) {
  Condition condition{facts, facts};
  condition.begins.update({{"event", begins}, {"message", news}});
  condition.ends.update({{"event", ends}, {"message", later_news}});
  return condition;
}

Conditions ConflictsIn(const admin::ConflictsResponse& listing, const std::string& mountpoint) {
  Conditions all;
  for (const admin::Conflict& conflict : listing.conflicts()) {
    json versions = json::array();
    for (const admin::ConflictVersion& version : conflict.versions()) {
      versions.push_back({{"path", mountpoint + version.path()}, {"machine", version.machine()}});
    }
    const std::string path = mountpoint + (versions.empty() ? "" : conflict.versions(0).path());
    all[std::to_string(conflict.time()) + conflict.kind() +
        std::to_string(versions.empty() ? 0 : conflict.versions(0).ino())] =
        MakeCondition({{"path", path}, {"kind", conflict.kind()}, {"versions", versions}},
                      "conflict", path + " has a conflict; see `kvfs conflicts`",
                      "conflict-resolved", path + " has no conflict any more");
  }
  return all;
}

Conditions ConditionsIn(const Overview& overview) {
  Conditions all;
  for (const Overview::Machine& machine : overview.machines) {
    const std::string& name = machine.peer.name();
    if (!machine.is_self && machine.peer.is_reachable()) {
      all["machine " + std::to_string(machine.peer.node_id())] =
          MakeCondition({{"machine", name}, {"node_id", machine.peer.node_id()}}, "machine-online",
                        name + " is online", "machine-offline", name + " is offline");
    }
  }
  for (const admin::Warning& problem : overview.problems) {
    // Its figures change while it lasts.
    std::string key = problem.kind() + problem.message();
    std::erase_if(key, [](unsigned char c) { return std::isdigit(c) != 0; });
    all["problem " + key] = MakeCondition(
        {{"kind", problem.kind()}, {"advice", problem.advice()}, {"is_note", problem.is_note()}},
        "problem", problem.message(), "problem-ended", "no longer: " + problem.message());
  }
  return all;
}

void PrintEvent(json event, bool as_json) {
  const int64_t now = std::chrono::duration_cast<std::chrono::microseconds>(
                          std::chrono::system_clock::now().time_since_epoch())
                          .count();
  event["time"] = FormatExactTime(now);
  if (as_json) {
    std::puts(event.dump(-1, ' ', true, json::error_handler_t::replace).c_str());
  } else {
    const std::string advice = event["event"] == "problem" ? " " + event.value("advice", "") : "";
    PrintLine(FormatLocalTime(now) + "  " + event.value("message", "") + advice);
  }
}

void PrintChanges(Conditions now, Conditions* known, bool as_json) {
  for (const auto& [key, condition] : *known) {
    if (!now.contains(key)) {
      PrintEvent(condition.ends, as_json);
    }
  }
  for (const auto& [key, condition] : now) {
    if (!known->contains(key)) {
      PrintEvent(condition.begins, as_json);
    }
  }
  *known = std::move(now);
}

Result<ops::AdminResponse> AskPassively(const std::string& data_directory,
                                        ops::AdminRequest request) {
  request.set_is_passive(true);
  return Ask(data_directory, request);
}

// Prints an event for each step that ends, and one for each that destroys much.
class StepEvents {
 public:
  void Look(const AdminFlags& flags, const std::string& mountpoint) {
    ops::AdminRequest request;
    request.mutable_history()->set_action(admin::HistoryRequest::RECENT);
    const auto answer = AskPassively(flags.store, request);
    if (!answer.ok()) {
      return;  // the mount has no history
    }
    std::map<uint32_t, Printed> listed;
    for (const admin::HistoryStep& step : answer->history().steps() | std::views::reverse) {
      const bool is_past = is_first_look_ && !step.is_running();
      Printed& printed = listed[step.id()] =
          printed_.try_emplace(step.id(), is_past, is_past).first->second;
      Print(step, mountpoint, flags.json, &printed);
    }
    printed_ = std::move(listed);
    is_first_look_ = false;
  }

 private:
  struct Printed {
    bool end = false;
    bool warning = false;
  };

  static void Print(const admin::HistoryStep& step, const std::string& mountpoint, bool as_json,
                    Printed* printed) {
    constexpr uint64_t kManyFiles = 100;
    const std::string who =
        (step.program().empty() ? "a program" : step.program()) + " on " + step.machine();
    const std::string undo = UndoLine(step.id(), mountpoint);
    json event{{"id", FormatStepId(step.id())},
               {"machine", step.machine()},
               {"program", step.program()},
               {"displaced", step.displaced()},
               {"undo", undo}};
    // It does not wait for the end, since ransomware has none.
    if (step.is_foreign() && step.displaced() >= kManyFiles &&
        !std::exchange(printed->warning, true)) {
      event["event"] = "mass-change";
      event["message"] =
          std::format("{} has deleted or overwritten {}{} files. To undo this: {}", who,
                      step.is_running() ? "at least " : "", step.displaced(), undo);
      PrintEvent(event, as_json);
    }
    if (!step.is_running() && !std::exchange(printed->end, true)) {
      event["event"] = "step";
      event["message"] = std::format("{} has made step {}", who, FormatStepId(step.id()));
      PrintEvent(event, as_json);
    }
  }

  std::map<uint32_t, Printed> printed_;
  bool is_first_look_ = true;
};

// Returns a text that changes when the status is likely to, from what the daemon knows by itself.
std::string DigestOfJournal(const std::string& data_directory) {
  ops::AdminRequest request;
  request.mutable_journal();
  const auto answer = AskPassively(data_directory, request);
  if (!answer.ok()) {
    return "";  // the mount has none
  }
  std::string digest = answer->journal().mode() + (answer->journal().is_paused() ? " paused" : "");
  const auto add = [&digest](const auto& stuck) {
    for (const env::JobState& job : ops::FailingJobs(stuck)) {
      digest += job.name;
    }
  };
  add(answer->journal().stuck_jobs());
  for (const admin::JournalPeer& peer : answer->journal().peers()) {
    digest += peer.is_reachable() ? "+" : "-";
    add(peer.stuck_jobs());
  }
  return digest;
}

}  // namespace

Result<int> EventsCommand(AdminFlags flags) {
  // A status wakes all machines. If it were frequent, two of them would keep each other active.
  constexpr std::chrono::minutes kStatusPeriod{5};
  constexpr int kPausePerLook = 20;
  KVFS_ASSIGN_OR_RETURN(flags.store, LocateStore(flags.store));
  Conditions conditions;
  Conditions conflicts;
  StepEvents steps;
  std::string mountpoint;
  std::optional<std::string> digest;
  steady_clock::time_point asked;
  while (true) {
    const std::string journal = DigestOfJournal(flags.store);
    if (std::exchange(digest, journal) != journal || steady_clock::now() - asked >= kStatusPeriod) {
      KVFS_ASSIGN_OR_RETURN(const Overview overview, AskForOverview(flags));
      asked = steady_clock::now();
      mountpoint = overview.mountpoint;
      PrintChanges(ConditionsIn(overview), &conditions, flags.json);
    }
    const auto began = steady_clock::now();
    // A quorum mount cannot list them without its nodes. The status has said so.
    if (const auto listing = AskPassively(flags.store, OpenConflictsRequest("")); listing.ok()) {
      PrintChanges(ConflictsIn(listing->conflicts(), mountpoint), &conflicts, flags.json);
    }
    steps.Look(flags, mountpoint);
    if (std::fflush(stdout) != 0) {
      return Status::IoError("cannot write the events");
    }
    std::this_thread::sleep_for(std::max<steady_clock::duration>(
        std::chrono::seconds(1), kPausePerLook * (steady_clock::now() - began)));
    ops::AdminRequest request;
    request.mutable_activity();
    KVFS_RETURN_IF_ERROR(AskPassively(flags.store, request).status());
  }
}

}  // namespace kvfs::tools
