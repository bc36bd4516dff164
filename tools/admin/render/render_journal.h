// Shows how far the other machines are behind a node's journal.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

nlohmann::json PeerJson(const admin::JournalPeer& peer);
nlohmann::json JournalJson(const admin::JournalStatus& journal);

// Such as "node 2: up to date" or "node 3: unreachable; lacks 4 changes (1.2 MiB) since ...".
std::string PeerLagText(const admin::JournalPeer& peer);
// Requires `converted_percent`.
std::string ConversionText(const admin::JournalStatus& journal);
// A section for `kvfs-admin status`.
std::string JournalText(const admin::JournalStatus& journal);

}  // namespace kvfs::tools
