#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

Task<bool> Shared::Sleep(int64_t micros) const { return changed->Sleep(micros); }

Task<void> Shared::AwaitEvent(int64_t micros) const {
  const std::function<bool()> is_active = [this] { return !is_idle(); };
  (void)co_await changed->Await(is_active, micros);
}

Status ReadOnlyMemberError() {
  return Status::ReadOnly(
      "this machine was invited with --read-only, so it can change nothing; use another machine");
}

Status NoMajorityError() {
  return {Code::kUnavailable, "a majority of the nodes is unreachable", Reason::kNoMajority};
}

}  // namespace kvfs::journal
