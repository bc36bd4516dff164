// TroubleLog: logs at once when a daemon's store stops taking writes, and when the process runs out
// of file descriptors or has some again. Used by one thread.
#pragma once

#include "kvcore/base/status.h"
#include "kvcore/env/job_board.h"

namespace kvfs::tools {

// Raises the soft limit on open files to the hard one.
void RaiseDescriptorLimit();

// The logger of a JobBoard.
void LogJob(env::JobHealth health, const std::string& line);

class TroubleLog {
 public:
  // To be called every second or so, with the error that made the store read-only.
  void Look(const Status& store_error);

 private:
  bool is_read_only_ = false;
  bool lacks_descriptors_ = false;
};

}  // namespace kvfs::tools
