#include "kvcore/ops/journal_status.h"

#include "kvcore/journal/vault/vaults.h"
#include "kvcore/ops/job_status.h"

namespace kvfs::ops {

admin::JournalStatus DescribeJournal(node::ClusterNode* node) {
  const journal::Replicator& journal = *node->journal();
  using journal::Mode;
  admin::JournalStatus status;
  if (!journal.is_enabled()) {
    return status;
  }
  const journal::Replicator::Summary summary = journal.Summarize();
  status.set_mode(summary.mode == Mode::kLocal    ? "local"
                  : summary.mode == Mode::kRemote ? "remote"
                                                  : "catching-up");
  const auto members = node->members();
  if (members->filling.contains(node->self())) {
    const bool awaits_absent = journal.fill() == journal::Fill::kAwaitsAbsent;
    status.set_filling(awaits_absent ? admin::JournalStatus::AWAITS_ABSENT
                                     : admin::JournalStatus::FETCHING);
    status.set_fetched_bytes(journal.fetched_bytes());
    if (!awaits_absent) {
      status.set_mode("catching-up");  // scripts take "local" for the end of the copy
    }
  }
  status.set_has_majority(journal.shared().progress->ReachesMajority());
  status.set_is_read_only(members->IsReadOnly(node->self()));
  status.set_is_paused(node->is_paused());
  status.set_unmerged_changes(summary.unmerged);
  if (const auto [done, total] = summary.conversion; total > 0) {
    status.set_converted_percent(static_cast<uint32_t>(100 * done / total));
  }
  *status.mutable_stuck_jobs() = replication::EncodeJobs(node->jobs()->ListStuck());
  for (admin::VaultStatus& vault : journal.vaults()->Describe()) {
    *status.add_vaults() = std::move(vault);
  }
  auto names = node->NodeNames();
  for (const journal::PeerLag& lag : summary.peers) {
    admin::JournalPeer* const peer = status.add_peers();
    peer->set_node_id(lag.node);
    peer->set_name(names[lag.node]);
    peer->set_is_read_only(members->IsReadOnly(lag.node));
    peer->set_is_reachable(lag.is_reachable);
    peer->set_behind_changes(lag.behind.changes);
    peer->set_behind_bytes(lag.behind.bytes);
    peer->set_behind_since_millis(lag.behind.since_millis);
    peer->set_ahead_changes(lag.ahead);
    peer->set_bytes_per_second(lag.bytes_per_second);
    peer->set_last_seen_millis(lag.last_seen_millis);
    peer->set_held_bytes(lag.held_bytes);
    peer->set_lacks_content(journal.shared().progress->LacksContent(lag.node));
    if (lag.transfer.has_value()) {
      admin::FileTransfer* const transfer = peer->mutable_transfer();
      transfer->set_is_receiving(lag.transfer->direction ==
                                 replication::TransferDirection::kReceiving);
      transfer->set_home(lag.transfer->latest.home);
      transfer->set_ino(lag.transfer->latest.ino);
      transfer->set_done_chunks(lag.transfer->latest.position + 1);
      transfer->set_chunks_per_second(lag.transfer->chunks_per_second);
    }
    if (lag.is_reachable) {
      *peer->mutable_stuck_jobs() = replication::EncodeJobs(node->jobs()->StuckOn(lag.node));
    }
  }
  return status;
}

void AdviseForAbsentMachines(admin::ClusterStatus* cluster, bool has_tree) {
  // A member that does not vote yet has all files, although it is no replica by the layout.
  auto& warnings = *cluster->mutable_warnings();
  const auto is_void = [has_tree](const admin::Warning& warning) {
    return has_tree && warning.kind() == "out-of-reach";
  };
  warnings.erase(std::remove_if(warnings.begin(), warnings.end(), is_void), warnings.end());
  for (admin::Warning& warning : *cluster->mutable_warnings()) {
    if (warning.kind() == "no-majority") {
      warning.set_message("Half or more of the machines are off or unreachable.");
      warning.set_advice(
          "Local-first mounts keep working and sync later, except in strong directories. `kvfs "
          "status` shows what each machine lacks.");
    } else if (warning.kind() == "node-down") {
      warning.set_advice("It catches up when it is back. If it should be on, check the network.");
    }
  }
}

void AddJournalMetrics(const admin::JournalStatus& status, int64_t now_millis, MetricList* list) {
  list->Gauge("kvfs_journal_unmerged_changes", "Local-first commits that are not merged yet.",
              static_cast<double>(status.unmerged_changes()));
  for (const admin::JournalPeer& peer : status.peers()) {
    const MetricList::Labels labels{{"node", std::to_string(peer.node_id())}};
    const int64_t since = peer.behind_since_millis();
    list->Gauge("kvfs_journal_behind_changes", "Local-first commits that a node lacks.",
                static_cast<double>(peer.behind_changes()), labels);
    list->Gauge("kvfs_journal_behind_bytes", "Bytes of the local-first commits that a node lacks.",
                static_cast<double>(peer.behind_bytes()), labels);
    list->Gauge("kvfs_journal_behind_seconds",
                "Age of the oldest local-first commit that a node lacks.",
                since == 0 ? 0 : static_cast<double>(now_millis - since) / 1000, labels);
    const auto add_job = [list](double state, const MetricList::Labels& of_job) {
      list->Gauge("kvfs_journal_peer_job_state", "Stuck job of another node: 1 blocked, 2 failing.",
                  state, of_job);
    };
    if (peer.stuck_jobs().empty()) {
      add_job(0, labels);
    }
    for (const env::JobState& job : replication::DecodeJobs(peer.stuck_jobs())) {
      MetricList::Labels of_job = LabelsOf(job);
      of_job.push_back(labels.front());
      add_job(static_cast<double>(job.health), of_job);
    }
  }
}

}  // namespace kvfs::ops
