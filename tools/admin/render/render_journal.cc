#include "tools/admin/render/render_journal.h"

#include "kvcore/base/plural.h"
#include "tools/admin/render/render.h"
#include "tools/admin/render/render_jobs.h"
#include "tools/admin/render/render_vault.h"
#include "tools/common/cli/size.h"

namespace kvfs::tools {

nlohmann::json PeerJson(const admin::JournalPeer& peer) {
  return {{"node_id", peer.node_id()},
          {"name", peer.name()},
          {"read_only", peer.is_read_only()},
          {"is_reachable", peer.is_reachable()},
          {"behind_changes", peer.behind_changes()},
          {"behind_bytes", peer.behind_bytes()},
          {"behind_since_millis", peer.behind_since_millis()},
          {"ahead_changes", peer.ahead_changes()},
          {"bytes_per_second", peer.bytes_per_second()},
          {"last_seen_millis", peer.last_seen_millis()},
          {"lacks_content", peer.lacks_content()},
          {"held_bytes", peer.held_bytes()},
          {"stuck_jobs", JobsJson(peer.stuck_jobs())}};
}

nlohmann::json JournalJson(const admin::JournalStatus& journal) {
  nlohmann::json peers = nlohmann::json::array();
  for (const admin::JournalPeer& peer : journal.peers()) {
    peers.push_back(PeerJson(peer));
  }
  return {{"mode", journal.mode()},           {"unmerged_changes", journal.unmerged_changes()},
          {"is_paused", journal.is_paused()}, {"peers", peers},
          {"vaults", VaultsJson(journal)},    {"stuck_jobs", JobsJson(journal.stuck_jobs())}};
}

std::string PeerLagText(const admin::JournalPeer& peer) {
  std::string text = MachineLabel(peer.node_id(), peer.name()) + ": ";
  text += peer.is_reachable() ? "" : "unreachable; ";
  if (peer.behind_changes() == 0) {
    text += peer.lacks_content() ? "lacks the content of some files" : "up to date";
  } else {
    text += "lacks " + Plural(peer.behind_changes(), "change") + " (" +
            FormatSize(peer.behind_bytes()) + ")";
    if (peer.behind_since_millis() != 0) {
      text += " since " + LocalTimeText(peer.behind_since_millis());
    }
  }
  if (peer.ahead_changes() > 0) {
    text += "; has " + Plural(peer.ahead_changes(), "change") + " that this machine lacks";
  }
  return peer.is_read_only() ? text + " (read-only)" : text;
}

std::string ConversionText(const admin::JournalStatus& journal) {
  return "converting its store (" + std::to_string(journal.converted_percent()) +
         "%), so changes wait";
}

std::string JournalText(const admin::JournalStatus& journal) {
  std::string text = "\nLocal-first changes\n";
  text += journal.is_paused() ? "  sync is paused; `kvfs resume` continues it\n" : "";
  if (journal.has_converted_percent()) {
    text += "  this node is " + ConversionText(journal) + "\n";
  } else if (journal.mode() == "catching-up") {
    text += "  this node is catching up, so other nodes serve its mount\n";
  } else if (journal.mode() == "remote") {
    text += "  this node does not store all data, so other nodes serve its mount\n";
  }
  for (const admin::JournalPeer& peer : journal.peers()) {
    text += "  " + PeerLagText(peer) + "\n";
  }
  return text + "  " + Plural(journal.unmerged_changes(), "change") + " not merged yet\n" +
         VaultsText(journal);
}

}  // namespace kvfs::tools
