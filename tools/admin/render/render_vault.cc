#include "tools/admin/render/render_vault.h"

#include <algorithm>
#include <chrono>

#include "kvcore/base/plural.h"
#include "tools/admin/render/render_jobs.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

std::string VisitText(int64_t millis) {
  return millis == 0 ? "no visit yet" : "last visit " + LocalTimeText(millis);
}

std::string VaultMachineName(const admin::VaultStatus::Machine& machine) {
  return machine.name().empty() ? "node " + std::to_string(machine.node_id()) : machine.name();
}

std::string HoldingsText(const admin::VaultStatus& vault) {
  if (vault.last_visit_millis() == 0 && !vault.has_tree()) {
    return "is not known to have a copy";
  }
  if (!vault.has_tree()) {
    return "has no complete copy yet";
  }
  if (vault.behind_changes() > 0) {
    return "lacks " + Plural(vault.behind_changes(), "change");
  }
  if (vault.incomplete_files() > 0) {
    return "lacks the content of " + Plural(vault.incomplete_files(), "file");
  }
  return vault.problem().empty() ? "up to date" : "had all changes at the last visit";
}

bool HasLostLately(const admin::VaultStatus& vault) {
  const std::chrono::system_clock::time_point lost{std::chrono::milliseconds(vault.lost_millis())};
  return std::chrono::system_clock::now() - lost < std::chrono::days(30);
}

}  // namespace

std::string VaultSummary(const admin::VaultStatus& vault, bool is_paused) {
  std::string text = HoldingsText(vault) + "; " + FormatSize(vault.stored_bytes()) + "; " +
                     VisitText(vault.last_visit_millis());
  if (vault.reach_millis() != 0 && vault.keep_millis() != 0) {
    text += "; states since " + LocalTimeText(vault.reach_millis());
  }
  if (HasLostLately(vault)) {
    text += "; " + Plural(vault.lost_files(), "of its files was", "of its files were") +
            " altered or gone, the last on " + LocalTimeText(vault.lost_millis());
  }
  if (is_paused) {
    return text + "; sync is paused";
  }
  return vault.problem().empty() ? text : text + "; " + vault.problem();
}

std::string VaultsText(const admin::JournalStatus& journal) {
  std::string text;
  for (const admin::VaultStatus& vault : journal.vaults()) {
    text += Printable("vault " + vault.place() + ": " + VaultSummary(vault, journal.is_paused()));
    text += "\n";
    for (const admin::VaultStatus::Machine& machine : vault.machines()) {
      const bool is_peer =
          std::ranges::contains(journal.peers(), machine.node_id(), &admin::JournalPeer::node_id);
      if (is_peer) {
        text += "  " + Printable(VaultMachineName(machine)) + ": " +
                VisitText(machine.last_visit_millis()) +
                (machine.delays_freeing() ? "; space is freed after its next one\n" : "\n");
      }
    }
  }
  return text;
}

std::string TransferText(uint64_t done, uint64_t whole, uint64_t moved, double seconds) {
  const bool is_known = done < whole;  // the whole is an estimate
  return FormatSize(done) + (is_known ? " of about " + FormatSize(whole) : "") + ", " +
         ProgressText(moved, is_known ? whole - done + moved : 0, moved, seconds);
}

nlohmann::json VaultsJson(const admin::JournalStatus& journal) {
  nlohmann::json vaults = nlohmann::json::array();
  for (const admin::VaultStatus& vault : journal.vaults()) {
    nlohmann::json machines = nlohmann::json::array();
    for (const admin::VaultStatus::Machine& machine : vault.machines()) {
      machines.push_back({{"node_id", machine.node_id()},
                          {"name", VaultMachineName(machine)},
                          {"last_visit_millis", machine.last_visit_millis()},
                          {"delays_freeing", machine.delays_freeing()}});
    }
    vaults.push_back({{"place", vault.place()},
                      {"summary", VaultSummary(vault, journal.is_paused())},
                      {"problem", vault.problem()},
                      {"has_copy", vault.has_tree()},
                      {"behind_changes", vault.behind_changes()},
                      {"incomplete_files", vault.incomplete_files()},
                      {"stored_bytes", vault.stored_bytes()},
                      {"retired_bytes", vault.retired_bytes()},
                      {"keep_seconds", vault.keep_millis() / 1000},
                      {"reach_millis", vault.reach_millis()},
                      {"lost_files", vault.lost_files()},
                      {"last_visit_millis", vault.last_visit_millis()},
                      {"machines", machines}});
  }
  return vaults;
}

}  // namespace kvfs::tools
