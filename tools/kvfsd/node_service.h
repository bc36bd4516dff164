// NodeService: a node of a cluster as a process has it: environment, node, message bus, put
// together in that order and taken down in the reverse. It is all of kvfsd, and a part of a mount
// that is a node too.
//
// Made and used by the main thread of a process that has no other threads yet and blocks SIGTERM
// and SIGINT.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/client/inode_reserve.h"
#include "kvcore/ops/admin_service.h"
#include "kvcore/ring/layout.h"
#include "tools/common/cli/members.h"
#include "tools/common/log/log_format.h"
#include "tools/common/os/secrets.h"
#include "tools/observe/slow_log.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::node {
class ClusterNode;
}

namespace kvfs::tools {

struct NodeServiceOptions {
  std::string data;
  uint64_t node = 0;  // 0: as its store says, or its key; a new one gets a number
  // Either all members, or some of a cluster that is to be joined. Neither: as the store says; the
  // node of a store without a cluster founds one.
  std::vector<NodeAddress> members;
  std::vector<NodeAddress> join;
  // Empty: the node's address among the members. Without these: also where others reach it.
  std::string listen;
  // Where others reach it, if not at `listen`. Empty with a wildcard: the machine's current
  // address.
  std::string advertise;
  // Where this node stands and how much it takes. Among members the list says it, and these must
  // say the same.
  std::string zone;
  std::string datacentre;
  std::optional<uint32_t> weight;
  // The own key pair, and who else is let in; both or none.
  std::string key_file;
  std::string allow_file;
  KeySource encryption;  // of the data directory; none: it is not encrypted
  std::shared_ptr<const SecretKey> encryption_key;  // read from there already, or null
  std::string cluster = kDefaultCluster;
  uint32_t replicas = 3;                         // 1 .. 16
  uint64_t memory_bytes = 256u << 20;            // 64 MiB .. 1 TiB
  uint64_t capacity_bytes = 0;                   // 0: the disk's
  uint64_t max_hints = 100'000;                  // of each kind; 1 .. 2^32
  uint64_t move_bytes_per_second = 64u << 20;    // 64 KiB .. 2^40
  uint32_t rebuild_after_seconds = 900;          // of a dead node's copies; 0: never
  uint32_t scrub_interval_seconds = 7 * 86'400;  // 0: no scheduled scrub
  uint64_t scrub_bytes_per_second = 8u << 20;    // 64 KiB .. 2^40
  // What each client may have of the node at a time; the rest waits.
  uint32_t client_requests = 256;        // 1 .. 65,536
  uint64_t client_bytes = 64u << 20;     // of these; 1 MiB .. 2^40
  uint64_t client_bytes_per_second = 0;  // 64 KiB .. 2^40; 0: no bound
  uint64_t bandwidth_limit = 0;  // of background transfers, in bytes per second; as the last
  uint64_t machine = 0;          // see node::Grant
  uint64_t cache_bytes = 0;      // if not 0, the node is to be a thin member
  bool insecure = false;
  bool is_paused = false;  // see ZmqMessageBus::SetPaused()
  // Of a person's machine with keys: see PathKeeper.
  bool finds_paths = false;
  bool uses_beacons = true;
  std::string tunnel;
  std::string http;  // HOST:PORT for metrics, probes and the web page; empty: nowhere
  // Where it joins: it is made a member, so that it keeps its share. False: somebody does that.
  bool takes_part = true;
  std::optional<admin::Owner> owner;        // of the mount in this process, for invitations
  LogFormat log_format = LogFormat::kText;  // of the process, to be shown
  int64_t slow_log_millis = SlowLog::kDefaultMillis;  // slower requests are logged; 0: none
  SlowLog* slow_log = nullptr;  // that of the process it is a part of; null: its own
  // Gets the progress of a conversion, besides the log. May be empty.
  std::function<void(const std::string&)> show_progress;
  bool may_rebuild = true;       // Run ends with kCorruption if a damaged store can be rebuilt
  bool is_rebuilding = false;    // set by ResumeRebuild()
  bool has_admin_socket = true;  // in `data`; false: that is another's in this process
  // Told when `data` is this process's. May be empty.
  std::function<Status()> opened;
  // Checks of the process that the node is a part of. They run before a store is made, converted or
  // erased, so that a start that would fail later changes nothing. Either may be empty.
  std::function<Status()> check_start;
  std::function<Status(const ring::LayoutSpec& cluster)> check_join;
};

// Fails if an HTTP server could not listen at `address` now; never with kBusy.
Status CheckHttpCanListen(const std::string& address, bool insecure);

class NodeService {
 public:
  // Takes requests when it returns.
  static Result<std::unique_ptr<NodeService>> Start(const NodeServiceOptions& options);
  virtual ~NodeService() = default;

  virtual uint64_t node() const = 0;
  // Of the layouts that it goes by; it grows with each change.
  virtual uint64_t layout_version() const = 0;
  virtual const std::string& listen_address() const = 0;
  // Where programs on this machine reach it.
  virtual const std::string& local_address() const = 0;
  virtual transport::ZmqMessageBus* bus() = 0;
  virtual void SetPaused(bool is_paused) = 0;
  // As in PathKeeper.
  virtual Status SetTunnel(const std::string& destination) = 0;
  // Serves until SIGTERM or SIGINT comes, then ends what runs and makes everything durable.
  virtual Status Run() = 0;

  // For a process that has more to do than Run.
  // Why the node must not go on, once it is known; to be asked now and then.
  virtual Status Look() = 0;
  // What the node answers to kvfs-admin and counts, also where another service is asked.
  virtual void RegisterWith(ops::AdminService* service) = 0;
  // Inode numbers that are put by in its store.
  virtual client::InodeReserve* inodes() = 0;
  virtual node::ClusterNode* cluster_node() = 0;
  // Whether its store takes writes.
  virtual Status Health() = 0;
  // Ends what runs and makes everything durable. The store stays locked until this goes.
  virtual Status Stop() = 0;
};

}  // namespace kvfs::tools
