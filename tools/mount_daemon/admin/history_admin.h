// What a mount answers to `kvfs history`, `rewind` and `undo`. Borrows its parts. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include "fs/history/restore/history.h"
#include "fs/local/local_history.h"
#include "fs/local/path_mover.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class HistoryAdmin final : public ops::AdminHandler {
 public:
  struct Parts {
    fs::history::History* history = nullptr;
    client::Client* client = nullptr;
    // Returns the names of the machines by node. This one is also node 0.
    std::function<std::map<uint64_t, std::string>()> machines;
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
  Task<fs::Errno> List(const Request* request, Response* response) const;
  // Also serves UNDO.
  Task<Status> Rewind(const Request* request, fs::history::RewindRequest rewind,
                      Response* response);
  // These cover the shared and the machine-local files.
  Task<fs::FsResult<fs::history::History::Listing>> ListBoth(Bytes path, size_t limit) const;
  Task<fs::FsResult<uint64_t>> PurgeBoth(Bytes path) const;
  Task<fs::FsResult<fs::history::History::Piece>> ReadEither(
      const fs::history::RewindRequest* request, uint64_t offset) const;
  Task<fs::Errno> RewindBoth(const fs::history::RewindRequest* request,
                             fs::history::History::Rewound* outcome) const;
  Task<fs::Errno> UndoBoth(const Request* request, fs::history::RewindRequest undo,
                           fs::history::History::Rewound* outcome) const;
  Task<Status> BrowseBoth(const Request* request, const fs::history::RewindRequest* parsed,
                          Response* response) const;
  Task<Status> CheckTargetIsShared(std::string to) const;
  Task<Status> ObeyLists(const std::vector<std::string>* copies) const;
  void Count(const fs::history::RewindStep& step);

  const Parts parts_;
  std::atomic<bool> is_rewinding_{false};
  std::atomic<bool> is_cancelled_{false};
  std::mutex mutex_;  // guards the next
  Response counts_;   // of the latest rewind
};

}  // namespace kvfs::tools
