// Turns what history finds into the messages of admin.proto. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "fs/history/restore/history.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

// By node. This machine is also node 0.
using MachineNames = std::map<uint64_t, std::string>;

std::string NameOfAuthor(uint64_t author, const MachineNames& names);
// `author` is the machine that has made the step, if the error is of an undo.
std::string WhyNotRestored(fs::Errno error, const std::string& author = {});
Status InUseError(const fs::history::FileInUse& file);

admin::HistoryItem ItemOf(const fs::pb::MomentReply::Version& version, const MachineNames& names);
admin::HistoryItem ItemOf(const fs::pb::PathChange& change, const MachineNames& names);
// Leaves the error to the caller.
admin::HistoryItem ItemOf(const fs::history::RewindAction& action);
admin::HistoryStep StepMessageOf(const fs::pb::StepSummary& step, const MachineNames& names);
admin::HistoryStep StepMessageOf(const fs::pb::RecentStep& step, const MachineNames& names);
admin::HistoryStep::Minor MinorOf(fs::history::MinorChange change);

}  // namespace kvfs::tools
