// What a mount answers to `kvfs history`, `rewind` and `undo`. Borrows its parts. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include "fs/local/folder_history.h"
#include "fs/local/path_mover.h"
#include "fs/mount/step_tracker.h"
#include "kvcore/ops/admin_service.h"
#include "tools/mount_daemon/admin/history_messages.h"

namespace kvfs::tools {

class HistoryAdmin final : public ops::AdminHandler {
 public:
  struct Parts {
    fs::history::History* history = nullptr;
    client::Client* client = nullptr;
    fs::StepTracker* steps = nullptr;
    std::function<MachineNames()> machines;
    fs::Credentials user;  // of the daemon, in stored ids
    bool is_read_only = false;
    // Only a local-first mount has these two.
    fs::PathMover* path_mover = nullptr;
    fs::LocalHistory* local = nullptr;
  };
  explicit HistoryAdmin(Parts parts) : parts_(std::move(parts)) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;
  // Ends the running rewind.
  void Cancel() { is_cancelled_ = true; }

 private:
  using Request = admin::HistoryRequest;
  using Response = admin::HistoryResponse;

  Task<Status> Serve(const Request* request, Response* response);
  Task<Status> SetPeriod(int64_t keep_micros);
  // Returns what the request says of a path and a time.
  Result<fs::history::RewindRequest> Parse(const Request& request) const;
  Task<fs::Errno> Query(const Request* request, const fs::history::RewindRequest* parsed,
                        Response* response);
  Task<fs::Errno> List(const Request* request, Response* response);
  // Also serves UNDO.
  Task<Status> Rewind(const Request* request, fs::history::RewindRequest rewind,
                      Response* response);
  // Returns 0 if there is nothing to undo.
  Task<fs::FsResult<StepId>> ChooseStep(const Request* request, Response* response);
  Task<fs::Errno> Locate(const fs::history::RewindRequest* parsed, Response* response);
  Task<Status> Browse(const Request* request, const fs::history::RewindRequest* parsed,
                      Response* response);
  Task<Status> CheckTargetIsShared(std::string to) const;
  Task<Status> ObeyLists(const std::vector<std::string>* copies) const;
  void Count(const fs::history::RewindAction& action);

  const Parts parts_;
  fs::FolderHistory folder_{parts_.history, parts_.local};
  std::atomic<bool> is_rewinding_{false};
  std::atomic<bool> is_cancelled_{false};
  std::mutex mutex_;  // guards the next
  Response counts_;   // of the latest rewind
};

}  // namespace kvfs::tools
