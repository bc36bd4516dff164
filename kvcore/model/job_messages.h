// Converts the states of background jobs to and from their messages.
#pragma once

#include <vector>

#include "kvcore/env/job_board.h"
#include "kvcore/proto/job.pb.h"

namespace kvfs::replication {

using JobMessages = google::protobuf::RepeatedPtrField<pb::JobState>;

JobMessages EncodeJobs(const std::vector<env::JobState>& jobs);
// Takes untrusted input. Cuts long lists and texts, and reads an unknown health as failing.
std::vector<env::JobState> DecodeJobs(const JobMessages& messages);

// Returns the error that a peer has sent. A code that only a newer release knows becomes kIoError.
Status StatusFromWire(uint32_t code, const std::string& message);

}  // namespace kvfs::replication
