// Groups of changes and their undoing, for people and for programs. Paths are printed below
// `mountpoint`. Pure.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

// Returns the word by which `kvfs undo --id` finds the group.
std::string GroupId(const admin::HistoryGroup& group);
Result<admin::HistoryGroup> ParseGroupId(const std::string& id);

nlohmann::json GroupJson(const admin::HistoryGroup& group, const std::string& mountpoint);
nlohmann::json GroupsJson(const admin::HistoryResponse& listing, const std::string& mountpoint);

// These two take the answer to UNDO: of a dry run, and of a real one. `was_shown`: the plan was.
std::string UndoPlanText(const admin::HistoryResponse& plan, const std::string& mountpoint);
std::string UndoneText(const admin::HistoryResponse& undo, const std::string& mountpoint,
                       bool was_shown);

}  // namespace kvfs::tools
