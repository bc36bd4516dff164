#include "tools/admin/commands/files/sync_command.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <thread>

#include "kvcore/base/plural.h"
#include "kvcore/journal/state/jobs.h"
#include "kvcore/ops/job_status.h"
#include "tools/admin/commands/files/cache_commands.h"
#include "tools/admin/commands/files/vault_visit.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/admin/render/render_jobs.h"
#include "tools/admin/render/render_journal.h"
#include "tools/admin/render/render_vault.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

constexpr double kUmountSyncSeconds = 3;
constexpr double kUmountVaultSeconds = 10;
// A machine that has just started or come back counts as unreachable until the next attempt to
// connect to it, which may be 2 s away.
constexpr std::chrono::seconds kReconnectTime{5};

Result<admin::JournalStatus> AskForJournal(const std::string& data_directory, bool flush) {
  ops::AdminRequest request;
  request.mutable_journal()->set_flush(flush);
  KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, Ask(data_directory, request));
  return response.journal();
}

// Only `kvfs sync` is asked to send everything, so only it may show files that are half written.
Status EndHolds(const std::string& data_directory) {
  ops::AdminRequest request;
  request.mutable_journal()->set_flush(true);
  request.mutable_journal()->set_ends_holds(true);
  return Ask(data_directory, request).status();
}

int64_t WallMillis() {
  return std::chrono::duration_cast<std::chrono::milliseconds>(
             std::chrono::system_clock::now().time_since_epoch())
      .count();
}

struct SyncOutcome {
  admin::JournalStatus journal;
  int64_t began_millis = 0;
  int64_t flushed_millis = 0;
  std::optional<std::set<uint64_t>> thin_members;  // if this machine has to fetch its content
  std::set<uint64_t> done{};                       // the peers that have the changes
  std::set<uint64_t> by_vault{};                   // those that use a vault which has them

  // A thin machine knows which versions to fetch only after a full one has reported.
  bool LacksNews() const {
    return thin_members.has_value() &&
           std::ranges::none_of(journal.peers(), [&](const admin::JournalPeer& peer) {
             return !thin_members->contains(peer.node_id()) && peer.is_reachable() &&
                    peer.last_seen_millis() >= began_millis;
           });
  }

  // Later changes do not count, or a program that keeps writing would prevent an end. So a machine
  // that could once read all of the earlier ones is done.
  void NoteDone() {
    for (const admin::JournalPeer& peer : journal.peers()) {
      const bool lacks_records =
          peer.behind_changes() > 0 && peer.behind_since_millis() <= flushed_millis;
      if (!lacks_records && !peer.lacks_content()) {
        done.insert(peer.node_id());
      } else if (lacks_records) {
        done.erase(peer.node_id());  // it has restarted, and lost some
      }
    }
  }
  bool IsBehind(const admin::JournalPeer& peer) const {
    return !journal.is_read_only() && !done.contains(peer.node_id()) &&
           (peer.is_reachable() || !by_vault.contains(peer.node_id()));
  }
};

bool CanReceive(const admin::JournalPeer& peer) {
  const auto stops_it = [&peer](const env::JobState& job) {
    const bool fetches = job.name == journal::kFetchJob.name || job.name == journal::kKeepJob.name;
    return fetches
               ? peer.behind_changes() == 0
               : job.name == journal::kReceiveJob.name && job.health == env::JobHealth::kFailing;
  };
  return peer.is_reachable() &&
         std::ranges::none_of(replication::DecodeJobs(peer.stuck_jobs()), stops_it);
}

// Gives up on a peer once it has been unreachable, or unable to store changes, for `patience`.
Result<SyncOutcome> AwaitPeers(const std::string& data_directory, double timeout_seconds,
                               std::chrono::seconds patience,
                               std::optional<std::set<uint64_t>> thin_members = {},
                               std::set<uint64_t> by_vault = {}) {
  using std::chrono::steady_clock;
  const auto began = steady_clock::now();
  SyncOutcome outcome{.began_millis = WallMillis(),
                      .thin_members = std::move(thin_members),
                      .by_vault = std::move(by_vault)};
  KVFS_ASSIGN_OR_RETURN(outcome.journal, AskForJournal(data_directory, /*flush=*/true));
  outcome.flushed_millis = WallMillis();
  ProgressLine line;
  std::map<uint64_t, steady_clock::time_point> last_receiving;
  bool has_explained = false;
  for (uint64_t total = 0;;) {
    outcome.NoteDone();
    const auto now = steady_clock::now();
    bool is_waiting = now - began <= patience && outcome.LacksNews();
    uint64_t left = 0;
    for (const admin::JournalPeer& peer : outcome.journal.peers()) {
      auto& seen = last_receiving.try_emplace(peer.node_id(), began).first->second;
      seen = CanReceive(peer) ? now : seen;
      if (now - seen <= patience && outcome.IsBehind(peer)) {
        is_waiting = true;
        left = std::max(left, peer.behind_bytes());
      }
    }
    const std::chrono::duration<double> took = now - began;
    if (!is_waiting || outcome.journal.is_paused() ||
        (timeout_seconds > 0 && took.count() >= timeout_seconds)) {
      line.Clear();
      return outcome;
    }
    // A blocked job may keep this command waiting for good, so the reason cannot wait for its end.
    if (took > 2 * kReconnectTime && !has_explained) {
      const std::string stuck = StuckJobsText(outcome.journal);
      has_explained = !stuck.empty();
      if (has_explained) {
        line.Clear();
        std::fputs(stuck.c_str(), stderr);
      }
    }
    total = std::max(total, left);
    line.Show("sending changes: " + ProgressText(total - left, total, total - left, took.count()));
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    KVFS_ASSIGN_OR_RETURN(outcome.journal, AskForJournal(data_directory, /*flush=*/false));
  }
}

}  // namespace

Result<int> SyncCommand(const SyncFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const std::string data_directory, LocateStore(flags.mountpoint));
  KVFS_ASSIGN_OR_RETURN(const bool is_local_first, IsLocalFirst(data_directory));
  if (!is_local_first) {
    return Status::InvalidArgument(
        "the filesystem of " + data_directory +
        " is not mounted with -o local_first; use sync(1), or `kvfs-admin wait-converged` to wait "
        "for all replicas");
  }
  const auto began = std::chrono::steady_clock::now();
  KVFS_ASSIGN_OR_RETURN(const auto thin_members, ThinMembersIfThin(data_directory));
  const auto left = [&] {
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
    return flags.timeout_seconds > 0 ? std::max(flags.timeout_seconds - took.count(), 0.1) : 0;
  };
  KVFS_RETURN_IF_ERROR(EndHolds(data_directory));
  KVFS_ASSIGN_OR_RETURN(const VaultVisits vaults,
                        VisitVaults(data_directory, flags.timeout_seconds));
  KVFS_ASSIGN_OR_RETURN(const SyncOutcome outcome,
                        AwaitPeers(data_directory, std::min(left(), flags.timeout_seconds),
                                   kReconnectTime, thin_members, vaults.served));
  KVFS_ASSIGN_OR_RETURN(const admin::CacheStatus cache, AwaitPins(data_directory, left()));
  const bool has_pins = cache.fetch_error().empty() ||
                        (cache.missing_bytes() == 0 && cache.passes() >= cache.awaited_pass());
  const bool is_everywhere = std::ranges::none_of(
      outcome.journal.peers(), [&](const auto& peer) { return outcome.IsBehind(peer); });
  if (flags.json) {
    nlohmann::json out = JournalJson(outcome.journal);
    out["synced"] = is_everywhere && has_pins && vaults.are_complete;
    out["cache_may_be_outdated"] = outcome.LacksNews();
    out["missing_pinned_bytes"] = cache.missing_bytes();
    PrintJson(out);
  } else {
    for (const admin::JournalPeer& peer : outcome.journal.peers()) {
      PrintLine(PeerLagText(peer));
    }
    const bool is_stuck = std::ranges::any_of(outcome.journal.peers(), [](const auto& peer) {
      return peer.is_reachable() && !CanReceive(peer);
    });
    PrintText(VaultsText(vaults.journal));
    const bool relies_on_vault = std::ranges::any_of(
        outcome.journal.peers(),
        [&](const auto& peer) { return !outcome.done.contains(peer.node_id()); });
    PrintLine(outcome.journal.is_read_only()
                  ? "This machine is read-only, so it has nothing to send."
              : outcome.journal.peers().empty() ? "This folder has no other machine."
              : is_everywhere && relies_on_vault
                  ? "All machines have the changes of this one, or get them from a vault."
              : is_everywhere               ? "All machines have the changes of this one."
              : outcome.journal.is_paused() ? "Sync is paused; run `kvfs resume`."
              : is_stuck ? "Some machines lack changes, and cannot store them."
                         : "Some machines lack changes; they get them when they reach a machine "
                           "that has them.");
    if (!vaults.are_complete) {
      PrintLine("A vault is not known to have all changes.");
    }
    if (outcome.LacksNews()) {
      PrintLine(
          "No machine with all content has answered, so pinned and cached files may be outdated.");
    }
    if (!has_pins) {
      PrintLine("Pinned files lack " + FormatSize(cache.missing_bytes()) + ": " +
                cache.fetch_error() + ".");
    }
    PrintText(StuckJobsText(outcome.journal));
  }
  return is_everywhere && has_pins && vaults.are_complete ? kExitOk : kExitProblems;
}

Result<admin::JournalStatus> SendChanges(const std::string& data_directory) {
  KVFS_ASSIGN_OR_RETURN(const SyncOutcome outcome, AwaitPeers(data_directory, 0, kReconnectTime));
  return outcome.journal;
}

std::string DescribeUnsentChanges(const std::string& data_directory) {
  if (const auto is_local_first = IsLocalFirst(data_directory);
      !is_local_first.ok() || !*is_local_first) {
    return "";
  }
  const auto before = AskForJournal(data_directory, /*flush=*/true);
  const auto is_behind = [](const admin::VaultStatus& vault) { return vault.behind_changes() > 0; };
  const Result<VaultVisits> vaults = before.ok() && std::ranges::any_of(before->vaults(), is_behind)
                                         ? VisitVaults(data_directory, kUmountVaultSeconds)
                                         : VaultVisits();
  const auto outcome = AwaitPeers(data_directory, kUmountSyncSeconds, {});
  if (!outcome.ok() || outcome->journal.is_read_only()) {
    return "";
  }
  std::string lines;
  std::optional<uint64_t> only_here;  // a read-only machine passes nothing on
  for (const admin::JournalPeer& peer : outcome->journal.peers()) {
    if (!peer.is_read_only()) {
      only_here = std::min(only_here.value_or(UINT64_MAX), peer.behind_changes());
    }
    lines += peer.behind_changes() > 0 ? "\n  " + PeerLagText(peer) : "";
  }
  for (const admin::VaultStatus& vault : outcome->journal.vaults()) {
    if (vault.has_tree()) {
      only_here = std::min(only_here.value_or(UINT64_MAX), vault.behind_changes());
    }
    lines += is_behind(vault) ? "\n  vault " + vault.place() + ": " +
                                    VaultSummary(vault, outcome->journal.is_paused())
                              : "";
  }
  if (lines.empty() || !vaults.ok()) {
    return "";
  }
  if (!outcome->journal.vaults().empty()) {
    return (only_here.value_or(1) > 0
                ? "some changes have not left this machine; mount again to send them"
                : "the changes have left this machine, but have not arrived everywhere") +
           lines;
  }
  if (!only_here.has_value()) {
    return "read-only machines get the remaining changes when you mount again" + lines;
  }
  return (*only_here > 0 ? Plural(*only_here, "change has", "changes have") +
                               " not left this machine; mount again when another one is reachable"
                         : "another machine has all changes, and passes them on to the rest") +
         lines;
}

}  // namespace kvfs::tools
