// The commands of kvfs-admin about a cluster. Each prints its answer and
// returns an exit code, or the error to be printed.
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

Result<int> MembersCommand(const AdminFlags& flags);
Result<admin::MembersResponse> AskForMembers(const AdminFlags& flags);
// `svg`: as a drawing, on standard output.
Result<int> RingCommand(const AdminFlags& flags, bool svg);
// Where a partition key lies, and how far each of its homes has come.
Result<admin::ExplainKeyResponse> ExplainKey(const AdminFlags& flags, const Bytes& pk);

// What a change of the members would move. Changes nothing.
struct PlanFlags {
  std::vector<std::string> add;      // "4/zone=a/weight=2"
  std::vector<std::string> set;      // the same
  std::vector<std::string> replace;  // "2=5"
  std::vector<std::string> remove;   // "2"
  std::vector<std::string> remove_datacentres;
  std::vector<std::string> replicas;  // "all", "3" or "west=2"
  std::string metadata_replicas;      // "all", "same" or empty
};
Result<int> PlanCommand(const AdminFlags& flags, const PlanFlags& changes);
// Has it decided. `wait`: returns when everything is where it is to be.
Result<int> ApplyCommand(const AdminFlags& flags, const PlanFlags& changes, bool wait);
// How far the present change is, and where it does not get on.
// As ApplyCommand() with only removals, which it accepts a second time.
Result<int> LeaveClusterCommand(const AdminFlags& flags, PlanFlags plan_flags, bool wait);

Result<int> TransfersCommand(const AdminFlags& flags);

}  // namespace kvfs::tools
