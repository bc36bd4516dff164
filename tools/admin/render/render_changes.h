// Steps and their undoing, for people and for programs. Paths are printed below `mountpoint`. Pure.
#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

// Returns the word by which `--id` finds the step.
std::string FormatStepId(uint32_t id);
Result<uint32_t> ParseStepId(const std::string& text);
// Returns the line that takes back exactly that step.
std::string UndoLine(uint32_t id, const std::string& mountpoint);

// Returns such as "deleted project/ (182 items)". Its paths are relative to `base`, which begins at
// the filesystem's root.
std::string StepText(const admin::HistoryStep& step, const std::string& base);
std::string StepsText(const admin::HistoryResponse& listing, const std::string& base);
nlohmann::json StepJson(const admin::HistoryStep& step, const std::string& mountpoint);
nlohmann::json StepsJson(const admin::HistoryResponse& listing, const std::string& mountpoint);

// These take the answer to a dry run of UNDO or REWIND. Removals come first, and all is counted.
std::string PlanText(const admin::HistoryResponse& plan, const std::string& mountpoint);
// These take an answer to UNDO. `was_shown`: the plan was.
std::string PassedOverText(const admin::HistoryResponse& undo, const std::string& base);
std::string UndoPlanText(const admin::HistoryResponse& plan, const std::string& mountpoint);
std::string UndoneText(const admin::HistoryResponse& undo, const std::string& mountpoint,
                       bool was_shown);
nlohmann::json UndoJson(const admin::HistoryResponse& undo, const std::string& mountpoint);

}  // namespace kvfs::tools
