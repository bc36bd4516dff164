#include "kvcore/ops/findings.h"

#include <algorithm>
#include <string>

#include "kvcore/base/plural.h"
#include "kvcore/ops/job_status.h"

namespace kvfs::ops {
namespace {

admin::Problem ProblemFromStatus(const char* kind, const Status& status) {
  admin::Problem problem;
  problem.set_kind(kind);
  problem.set_message(status.message());
  return problem;
}

// A check counts all findings but lists only the first ones.
uint64_t UnlistedFindings(const admin::CheckResponse& check) {
  const auto listed = static_cast<uint64_t>(check.problems_size());
  return check.problem_count() - std::min(listed, check.problem_count());
}

// The check of the items reads every live value in the blob files. If it leaves no problem, the
// damaged bytes belong to a value that has been replaced or deleted.
bool IsDamageToDeadBlob(const Result<admin::CheckResponse>& items, const Status& files) {
  return files.reason() == Reason::kDamagedBlob && items.ok() && UnlistedFindings(*items) == 0 &&
         std::all_of(items->problems().begin(), items->problems().end(),
                     [](const auto& problem) { return problem.repaired(); });
}

}  // namespace

bool HasProblems(const admin::StatusResponse& status) {
  return status.store().read_only() || !FailingJobs(status.jobs()).empty() ||
         std::any_of(status.cluster().warnings().begin(), status.cluster().warnings().end(),
                     [](const auto& warning) { return !warning.is_note(); });
}

bool HasProblems(const admin::CheckResponse& check) { return check.problem_count() > 0; }

ScrubFindings ClassifyScrub(const Result<admin::CheckResponse>& items, const Status& files) {
  ScrubFindings findings;
  if (!files.ok()) {
    auto& list = IsDamageToDeadBlob(items, files) ? findings.harmless : findings.problems;
    list.push_back(ProblemFromStatus("files", files));
  }
  if (!items.ok()) {
    findings.problems.push_back(ProblemFromStatus("items", items.error()));
    return findings;
  }
  for (const admin::Problem& problem : items->problems()) {
    (problem.repaired() ? findings.repaired : findings.problems).push_back(problem);
  }
  if (const uint64_t unlisted = UnlistedFindings(*items); unlisted > 0) {
    admin::Problem& rest = findings.problems.emplace_back();
    rest.set_kind("items");
    rest.set_message(Plural(unlisted, "more finding is", "more findings are") +
                     " not listed; run scrub again to see which remain");
  }
  return findings;
}

}  // namespace kvfs::ops
