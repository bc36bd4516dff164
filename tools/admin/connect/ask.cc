#include "tools/admin/connect/ask.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "kvcore/base/protocol.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/ops/admin_call.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/connect/no_daemon.h"
#include "tools/cluster/connection.h"
#include "tools/common/cli/members.h"
#include "tools/common/server/admin_channel.h"

namespace kvfs::tools {
namespace {

constexpr int kThreads = 2;
constexpr int64_t kFindMillis = 5'000;

// Where only a running daemon can answer.
class SocketAsker final : public Asker {
 public:
  explicit SocketAsker(std::string data) : data_(std::move(data)) {}

  Result<ops::AdminResponse> Ask(const ops::AdminRequest& request) override {
    return tools::Ask(data_, request);
  }

 private:
  const std::string data_;
};

class PeerAsker final : public Asker {
 public:
  PeerAsker() : env_(kThreads) {}
  ~PeerAsker() override {
    if (connection_ != nullptr) {
      connection_->Close();
    }
  }

  Status Open(const AdminFlags& flags) {
    ConnectionOptions options;
    KVFS_ASSIGN_OR_RETURN(options.peers, ParsePeers(flags.peer));
    options.cluster = flags.cluster;
    KVFS_ASSIGN_OR_RETURN(options.security, LoadSecurity(flags.key, flags.allow));
    options.find_millis = kFindMillis;
    KVFS_ASSIGN_OR_RETURN(connection_, ClusterConnection::Connect(std::move(options), env_.env()));
    return Status::Ok();
  }

  Result<ops::AdminResponse> Ask(const ops::AdminRequest& request) override {
    const env::NodeId node = connection_->found().begin()->first;
    const Result<Bytes> answer =
        env::posix::BlockingWait(ops::CallAdmin(connection_->peers(), env_.env(), node, request));
    KVFS_RETURN_IF_ERROR(answer.status());
    ops::AdminResponse response;
    if (!response.ParseFromString(*answer)) {
      return Status::IoError("node " + std::to_string(node) + " sent a malformed reply");
    }
    KVFS_RETURN_IF_ERROR(ops::StatusOf(response));
    return response;
  }

 private:
  env::posix::PosixEnv env_;
  std::unique_ptr<ClusterConnection> connection_;
};

}  // namespace

Result<ops::AdminResponse> Ask(const std::string& data_directory,
                               const ops::AdminRequest& request) {
  if (const char* const only = secure_getenv(kOnlyStoreVariable);
      only != nullptr && only != data_directory) {
    return Status::InvalidArgument("the path has just come to lead to another folder; look again");
  }
  const Result<Socket> socket = ConnectInDirectory(data_directory);
  if (!socket.ok()) {
    return socket.error().code() == Code::kNotFound ? NoDaemonError(data_directory)
                                                    : socket.error();
  }
  KVFS_RETURN_IF_ERROR(SendFrame(socket->fd(), WrapAdminMessage(request.SerializeAsString())));
  const Result<Bytes> answer =
      ReceiveFrame(socket->fd(), ops::kMaxAdminResponseBytes + kAdminFrameOverhead);
  if (!answer.ok()) {
    return Status::IoError("the daemon for " + data_directory +
                           " did not reply (it accepts only root and the user that it runs as): " +
                           answer.error().message());
  }
  const AdminMessage message = UnwrapAdminMessage(*answer);
  if (message.protocol != kProtocolVersion) {
    return OtherVersionError(data_directory, message.protocol);
  }
  ops::AdminResponse response;
  if (!response.ParseFromString(message.body)) {
    return Status::IoError("the daemon for " + data_directory + " sent a malformed reply");
  }
  KVFS_RETURN_IF_ERROR(ops::StatusOf(response));
  return response;
}

Result<std::unique_ptr<Asker>> Asker::Open(const AdminFlags& flags) {
  if (flags.peer.empty()) {
    KVFS_ASSIGN_OR_RETURN(const std::string data, LocateStore(flags.store));
    return std::unique_ptr<Asker>(std::make_unique<SocketAsker>(data));
  }
  auto asker = std::make_unique<PeerAsker>();
  if (const Status opened = asker->Open(flags); !opened.ok()) {
    return opened.code() == Code::kInvalidArgument ? opened.Annotate("--peer") : opened;
  }
  return std::unique_ptr<Asker>(std::move(asker));
}

Result<ops::AdminResponse> AskOnce(const AdminFlags& flags, const ops::AdminRequest& request) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, Asker::Open(flags));
  return asker->Ask(request);
}

Result<bool> IsLocalFirst(const std::string& data_directory) {
  ops::AdminRequest request;
  request.mutable_config();
  KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, Ask(data_directory, request));
  return std::ranges::any_of(response.config().options(), [](const admin::ConfigOption& option) {
    return option.name() == "local_first" && option.value() == "true";
  });
}

}  // namespace kvfs::tools
