// Questions to a running daemon, through the socket in its data directory or, to a node of a
// cluster, over the network.
#pragma once

#include <memory>
#include <string>

#include "kvcore/base/status.h"
#include "kvcore/ops/admin_service.h"
#include "kvcore/proto/admin.pb.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// `kvfs ui` sets this environment variable to the data directory of the folder that it has checked.
// Ask() then refuses any other, to which a new symbolic link may have led the command.
inline constexpr char kOnlyStoreVariable[] = "KVFS_ONLY_STORE";

// Sends the request to the daemon of the data directory and waits for the answer. kNotFound if no
// daemon serves it; the daemon's own error if it has one.
Result<ops::AdminResponse> Ask(const std::string& data_directory, const ops::AdminRequest& request);

// Whoever the flags name. Thread-safe.
class Asker {
 public:
  // kUnavailable: the peer does not answer.
  static Result<std::unique_ptr<Asker>> Open(const AdminFlags& flags);
  virtual ~Asker() = default;
  // The answer, or the error of whoever was asked.
  virtual Result<ops::AdminResponse> Ask(const ops::AdminRequest& request) = 0;
};

// Opens an Asker for this one request.
Result<ops::AdminResponse> AskOnce(const AdminFlags& flags, const ops::AdminRequest& request);

// Asks the daemon of the data directory.
Result<bool> IsLocalFirst(const std::string& data_directory);

}  // namespace kvfs::tools
