// Answers as JSON, for programs, and as text, for people.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "kvcore/proto/admin.pb.h"
#include "kvcore/ring/layout.h"

namespace kvfs::tools {

inline std::string Count(uint64_t value) { return std::to_string(value); }

// Returns false for the placeholder that a layout gives to nodes without a datacentre.
inline bool IsNamedDatacentre(const std::string& name) { return !name.empty() && name != "here"; }

nlohmann::json ToJson(const admin::StatusResponse& status);
nlohmann::json ToJson(const admin::EngineStats& stats);
nlohmann::json ToJson(const admin::ExplainResponse& explain);
nlohmann::json ToJson(const admin::CheckResponse& check);
nlohmann::json ToJson(const admin::ConflictsResponse& conflicts);

nlohmann::json ToJson(const admin::MembersResponse& members);
nlohmann::json ToJson(const admin::ExplainKeyResponse& explain);
// Of a part of the others.
nlohmann::json NodeJson(const admin::NodeStatus& node);
nlohmann::json ClusterJson(const admin::ClusterStatus& cluster);
nlohmann::json LayoutJson(const ring::Layout& layout);

std::string ToText(const admin::StatusResponse& status);
std::string ToText(const admin::EngineStats& stats);
std::string ToText(const admin::ExplainResponse& explain);
std::string ToText(const admin::CheckResponse& check);
std::string ToText(const admin::MembersResponse& members);
std::string ToText(const admin::ExplainKeyResponse& explain);
std::string ClusterText(const admin::StatusResponse& status);
std::string ToText(const admin::ConflictsResponse& conflicts);

// Returns "node 2 (laptop)", or "node 2" if the name is empty.
std::string NodeLabel(uint64_t node, const std::string& name);
// The same for a person: "laptop (id 2)". Two machines can have one name.
std::string MachineLabel(uint64_t node, const std::string& name);

// In lines that fit: the first begins with `first`, the later ones with two blanks.
std::string Wrapped(const std::string& first, const std::string& text);

}  // namespace kvfs::tools
