#include "tools/admin/commands/status_command.h"

#include <chrono>
#include <cstdio>
#include <memory>
#include <optional>
#include <thread>

#include "kvcore/ops/findings.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/render/print.h"

namespace kvfs::tools {
namespace {

// Whoever is asked for `status`: of a mount of a cluster the mount, and the cluster too.
class StatusSource {
 public:
  static Result<std::unique_ptr<StatusSource>> Open(const AdminFlags& flags) {
    auto source = std::make_unique<StatusSource>();
    KVFS_ASSIGN_OR_RETURN(source->named_, Asker::Open(flags));
    if (flags.peer.empty()) {
      const auto cluster = WithCluster(flags);
      source->flags_ =
          cluster.ok() && !cluster->peer.empty() ? std::optional(*cluster) : std::nullopt;
    }
    return source;
  }

  Result<admin::StatusResponse> Ask() {
    ops::AdminRequest request;
    request.mutable_status();
    KVFS_ASSIGN_OR_RETURN(auto response, named_->Ask(request));
    admin::StatusResponse status = std::move(*response.mutable_status());
    if (!flags_.has_value()) {
      AddMoves(named_.get(), &status);
      return status;
    }
    const auto answer = AskCluster(request);
    if (answer.ok()) {
      *status.mutable_cluster() = answer->status().cluster();
      *status.mutable_nodes() = answer->status().nodes();
      AddMoves(cluster_.get(), &status);
      AddConflicts(&status);
      return status;
    }
    admin::Warning* const warning = status.mutable_cluster()->add_warnings();
    warning->set_message("nothing is known of the nodes of " + flags_->cluster + ": " +
                         answer.error().message());
    // Else it is there, and says that this key is not for such questions.
    const bool is_away = cluster_ == nullptr;
    warning->set_kind(is_away ? "no-answer" : "not-told");
    warning->set_is_note(!is_away);
    warning->set_advice(is_away ? "look whether kvfsd runs there, and at the network"
                                : "name another key with --key and --allow");
    return status;
  }

 private:
  Result<ops::AdminResponse> AskCluster(const ops::AdminRequest& request) {
    if (cluster_ == nullptr) {  // or nobody has answered yet
      KVFS_ASSIGN_OR_RETURN(cluster_, Asker::Open(*flags_));
    }
    return cluster_->Ask(request);
  }

  static void AddMoves(Asker* asker, admin::StatusResponse* status) {
    ops::AdminRequest request;
    request.mutable_transfers();
    const auto answer = status->has_cluster() ? asker->Ask(request)
                                              : Result<ops::AdminResponse>(Status::NotFound(""));
    if (!answer.ok() || !answer->transfers().in_transition()) {
      return;
    }
    admin::Warning* const note = status->mutable_cluster()->add_warnings();
    note->set_kind("moving");
    note->set_is_note(true);
    note->set_message("the members have changed; " + std::to_string(answer->transfers().moving()) +
                      " partitions are not yet where they are to be");
    note->set_advice("nothing: `kvfs-admin transfers` shows how far each node is");
  }

  // What both sides of a broken network have changed; only mounts know files.
  void AddConflicts(admin::StatusResponse* status) {
    ops::AdminRequest request;
    request.mutable_conflicts();
    const auto answer = named_->Ask(request);
    if (!answer.ok() || answer->conflicts().conflicts().empty()) {
      return;
    }
    admin::Warning* const note = status->mutable_cluster()->add_warnings();
    note->set_kind("conflicts");
    note->set_is_note(true);
    note->set_message(std::to_string(answer->conflicts().conflicts_size()) +
                      " times two sides have changed the same; all versions are kept");
    note->set_advice("`kvfs-admin conflicts list " + status->filesystem().mountpoint() +
                     "` names them, `conflicts resolve` settles them");
  }

  std::unique_ptr<Asker> named_;
  std::optional<AdminFlags> flags_;  // of the cluster that it is a mount of
  std::unique_ptr<Asker> cluster_;
};

}  // namespace

Result<int> StatusCommand(const AdminFlags& flags, bool watch) {
  constexpr char kClearScreen[] = "\033[H\033[2J";
  constexpr auto kPause = std::chrono::seconds(2);
  KVFS_ASSIGN_OR_RETURN(const auto source, StatusSource::Open(flags));
  while (true) {
    const auto status = source->Ask();
    if (!watch) {
      KVFS_RETURN_IF_ERROR(status.status());
      Print(flags, *status);
      return ops::HasProblems(*status) ? kExitProblems : kExitOk;
    }
    std::fputs(flags.json ? "" : kClearScreen, stdout);
    // Who watches wants to see the end of it, too.
    if (status.ok()) {
      Print(flags, *status);
    } else {
      std::printf("kvfs-admin status: %s\n", status.error().message().c_str());
    }
    if (std::fflush(stdout) != 0) {
      return kExitFailed;  // nobody reads it any more
    }
    std::this_thread::sleep_for(kPause);
  }
}

}  // namespace kvfs::tools
