// PathKeeper: the process's part in the search for paths (doc/design/members.md). It stores the
// addresses that peers tell, runs the tunnel, and adds each peer's path to `status`. Thread-safe.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "kvcore/ops/admin_service.h"
#include "tools/kvfsd/ssh_forwarder.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::tools {

class PathKeeper final : public ops::StatusContributor {
 public:
  using Keys = std::map<env::NodeId, transport::PublicKey>;

  // `destination` is that of the tunnel, or empty.
  PathKeeper(const std::string& data_directory, std::string destination, bool is_paused);

  // Returns the options that load and save the peers' addresses.
  transport::PathOptions BusOptions(bool uses_beacons) const;

  // The keys of all nodes. A joining node calls it before it has a bus.
  void SetKeys(const transport::PublicKey& own, Keys keys);
  // Borrows the bus until Stop().
  void SetBus(transport::ZmqMessageBus* bus);
  void SetPaused(bool is_paused);
  // The tunnel's connections have probably not survived that.
  void NoteNetworkChange();
  // Waits until the tunnel works. Otherwise it fails, and the former one is used again.
  Status SetTunnel(const std::string& destination);
  void Stop();

  // Register it after the contributor that lists the journal's peers.
  Task<Status> Contribute(admin::StatusResponse* status) override;

 private:
  // These replace one of the two processes, and require mutex_.
  void RestartDialler();
  void RestartListener();

  const std::string file_;
  std::mutex mutex_;  // guards the rest
  std::string destination_;
  bool is_paused_;
  transport::PublicKey own_key_{};
  Keys peers_;
  transport::ZmqMessageBus* bus_ = nullptr;
  // Two, so that a machine that joins through the tunnel does not cut its own connection.
  std::shared_ptr<SshForwarder> dialler_;
  std::shared_ptr<SshForwarder> listener_;
};

}  // namespace kvfs::tools
