#include "tools/admin/commands/files/vault_visit.h"

#include <chrono>
#include <filesystem>
#include <map>
#include <thread>

#include "tools/admin/connect/ask.h"
#include "tools/admin/render/render_vault.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/cli/time_input.h"

namespace kvfs::tools {
namespace {

// The store has about the bytes that a first upload moves.
uint64_t StoreBytes(const std::string& data_directory) {
  uint64_t bytes = 0;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator(data_directory, error)) {
    const uint64_t size = entry.file_size(error);
    bytes += error ? 0 : size;
  }
  return bytes;
}

// Returns an estimate of the bytes that the visit moves, or 0.
uint64_t ExpectedBytes(const admin::VaultStatus& vault, admin::VaultRequest::Action action,
                       const std::string& data_directory) {
  if (!vault.has_tree()) {
    return StoreBytes(data_directory);
  }
  return action == admin::VaultRequest::VISIT ? 0 : vault.stored_bytes();
}

}  // namespace

void MentionKeptStates(const std::string& data_directory) {
  ops::AdminRequest request;
  request.mutable_journal();
  const Result<ops::AdminResponse> response = Ask(data_directory, request);
  if (!response.ok()) {  // a folder without a journal has no vault
    return;
  }
  for (const admin::VaultStatus& vault : response->journal().vaults()) {
    const std::string period = vault.keep_millis() == 0
                                   ? "until it has freed their space"
                                   : "for " + FormatPeriod(vault.keep_millis() * 1000);
    PrintError("kvfs", "the vault " + vault.place() + " keeps earlier states of the folder " +
                           period + ", with all that they had");
  }
}

Result<VaultVisits> VisitVaults(const std::string& data_directory, double timeout_seconds,
                                admin::VaultRequest::Action action, const std::string& place) {
  const auto began = std::chrono::steady_clock::now();
  ops::AdminRequest request;
  request.mutable_journal();
  KVFS_ASSIGN_OR_RETURN(ops::AdminResponse response, Ask(data_directory, request));
  if (response.journal().vaults().empty()) {
    return VaultVisits{.journal = response.journal(), .served = {}};
  }
  request.mutable_journal()->set_flush(true);
  KVFS_RETURN_IF_ERROR(Ask(data_directory, request).status());
  request.mutable_vault()->set_action(action);
  KVFS_ASSIGN_OR_RETURN(response, Ask(data_directory, request));
  std::map<std::string, admin::VaultStatus> asked;  // by place
  uint64_t expected = 0;
  for (const admin::VaultStatus& vault : response.journal().vaults()) {
    if (place.empty() || vault.place() == place) {
      asked[vault.place()] = vault;
      expected += ExpectedBytes(vault, action, data_directory);
    }
  }
  request.mutable_journal();
  for (ProgressLine line;; std::this_thread::sleep_for(std::chrono::milliseconds(20))) {
    KVFS_ASSIGN_OR_RETURN(response, Ask(data_directory, request));
    VaultVisits visits{.journal = response.journal(), .served = {}};
    bool is_waiting = false;
    uint64_t moved = 0;
    for (const admin::VaultStatus& vault : visits.journal.vaults()) {
      const auto before = asked.find(vault.place());
      if (before == asked.end()) {
        continue;
      }
      const bool is_served = vault.served_visits() >= before->second.requested_visits();
      const bool is_complete =
          is_served && vault.problem().empty() && vault.has_tree() && vault.incomplete_files() == 0;
      is_waiting |= !is_served;
      visits.are_complete &= is_complete;
      moved += vault.transferred_bytes() - before->second.transferred_bytes();
      for (const admin::VaultStatus::Machine& machine : vault.machines()) {
        if (is_complete) {
          visits.served.insert(machine.node_id());
        }
      }
    }
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
    if (!is_waiting || visits.journal.is_paused() ||
        (timeout_seconds > 0 && took.count() >= timeout_seconds)) {
      return visits;
    }
    line.Show("vault: " + TransferText(moved, expected, moved, took.count()));
  }
}

}  // namespace kvfs::tools
