// The check of a store piece by piece: so it can be told how far that is, nobody is held up by one
// long request, and it can be stopped and gone on with.
#pragma once

#include <functional>
#include <string>

#include "kvcore/ops/admin_service.h"
#include "tools/common/os/interrupts.h"

namespace kvfs::tools {

struct PiecewiseCheck {
  std::function<Result<ops::AdminResponse>(const ops::AdminRequest&)> ask;
  std::string what;  // in front of the progress
  bool skip_chunk_bytes = false;
  uint32_t begin_place = 0;
};

void AddCheck(admin::CheckResponse piece, admin::CheckResponse* sum);

// Of all pieces together. `interrupts` may be null: then a signal ends the program. Where
// `next_place` of it is less than node::kEndOfPlaces, it was interrupted there.
Result<admin::CheckResponse> CheckInPieces(const PiecewiseCheck& check,
                                           const Interrupts* interrupts);

// Reads the engine's files from end to end in the same way: false if it was interrupted. An error
// names the first damage.
Result<bool> ReadFilesInPieces(const PiecewiseCheck& check, const Interrupts* interrupts);

}  // namespace kvfs::tools
