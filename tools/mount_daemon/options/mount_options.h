// What `kvfs mount` was asked for: its flags and its -o options in one value. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "fs/fuse/kernel/fuse_options.h"
#include "kvcore/base/status.h"
#include "tools/cluster/cluster_levels.h"
#include "tools/common/cli/members.h"
#include "tools/common/log/log_format.h"
#include "tools/common/os/secrets.h"
#include "tools/mount_daemon/options/nofetch.h"
#include "tools/observe/slow_log.h"

namespace kvfs::tools {

// kCommand is a command of kvfs, which ties the folder to its store by itself.
enum class Caller : uint8_t { kUser, kFstab, kCommand };

struct MountOptions {
  Caller caller = Caller::kUser;
  std::string data;                // empty: the default directory
  std::vector<NodeAddress> peers;  // of a cluster that this machine is no node of
  std::string listen;              // HOST:PORT; empty: this machine is no node of a cluster
  std::string advertise;           // with listen: see NodeServiceOptions
  std::vector<NodeAddress> join;   // with listen: nodes of the cluster that there is
  uint64_t node_id = 0;            // with listen; 0: the store's, or a new one
  bool staged = false;             // with join: somebody else says when it keeps data
  bool insecure = false;           // with listen: where others reach it, without keys
  std::string cluster;             // its name
  std::string key_file;            // with keys: the own ones,
  std::string allow_file;          // and those of the nodes
  KeySource encryption;            // of the data directory; none: it is not encrypted
  std::shared_ptr<const SecretKey> encryption_key;  // read from there before the daemon is started
  uint64_t capacity_bytes = 0;                      // 0: the disk's
  uint64_t bandwidth_limit = 0;        // of background transfers, in bytes per second; 0: none
  uint64_t cache_bytes = 0;            // if not 0, this machine is to be thin
  uint64_t memory_bytes = 512u << 20;  // 64 MiB .. 1 TiB
  double retry_seconds = 0;  // for which the mount is tried again while nodes do not answer
  bool read_only = false;
  bool is_sloppy = false;  // unknown options that follow are ignored
  bool nonempty = false;
  ClusterLevels levels;  // of a mount of a cluster
  bool wants_events = true;
  bool is_hard = false;                    // calls wait for the nodes instead of failing
  bool is_close_to_open = true;            // false: opens for reading may use the cache
  bool local_first = false;                // with listen: commits do not wait for other machines
  bool sync_majority = false;              // with local_first: fsync does
  int64_t lock_lease_micros = 15'000'000;  // of the locks of a mount of a cluster; 3 s .. 1 h
  int64_t gc_micros = 7 * 86'400'000'000;  // of a sweep over a cluster's references; 0: none
  int64_t trash_micros = 0;                // how long deleted files are kept; 0: not at all
  bool no_atime = false;                   // reads move no access times
  std::string http;                        // HOST:PORT for metrics and the web page; empty: nowhere
  LogFormat log_format = LogFormat::kText;
  int64_t slow_log_millis = SlowLog::kDefaultMillis;  // slower operations are logged; 0: none
  bool supervised = false;                            // a supervisor is the parent of this process
  bool allow_other = false;
  bool keeps_root_out = false;
  bool default_permissions = false;
  std::vector<std::string> kernel;  // passed on to mount(2) as they are
  // Patterns for the programs that may not fetch content on a thin machine.
  std::vector<std::string> nofetch = DefaultNofetch();
  bool uses_beacons = true;
  std::string tunnel;    // an SSH server; may be empty
  fs::FuseOptions fuse;  // source, data_directory and mount_options are filled in later
  // Names of the NAME=VALUE options that were given, to tell them from defaults.
  std::set<std::string, std::less<>> explicit_names;
  // The options that were given and have a meaning, in order (option_words.h). Flags that have a
  // form for -o are included; the options of mount.conf are not.
  std::vector<std::string> words;

  // A cluster's: with peers or listen.
  bool is_shared() const { return fuse.is_shared; }
};

// A mount of a cluster, at these addresses, or with a node of it here: others may change the tree,
// so the kernel keeps what it was told for a short time only, unless options that are parsed later
// say otherwise.
void UsePeers(std::vector<NodeAddress> peers, MountOptions* options);
void UseOwnNode(std::string listen, MountOptions* options);

// Takes one comma-separated list of -o into `options`; a later word wins. InvalidArgument naming
// the word that is not understood.
Status ParseMountOptions(std::string_view list, MountOptions* options);
// Does the same for a single option without quotes, whose value may contain commas.
Status ParseMountOption(std::string_view word, MountOptions* options);

// Bounds on what the flags and options gave.
Status CheckMountOptions(const MountOptions& options);

// Returns a warning for each option that was given but has no effect on this kind of mount.
std::vector<std::string> IgnoredOptionWarnings(const MountOptions& options);

// The options for libfuse. Root mounts for everybody; others for themselves. The kernel always
// checks permissions (default_permissions).
std::vector<std::string> LibfuseOptions(const MountOptions& options, bool is_root);
// Removes from such words those that libfuse does not know. Fails if one of them matters.
Status ReduceForLibfuse(std::vector<std::string>* words);

// How the memory of `--memory` is divided, bytes.
struct MemoryPlan {
  uint64_t store = 0;  // memtables and block cache
  uint64_t write_buffer = 0;
  uint64_t chunk_cache = 0;
  uint64_t item_cache = 0;  // of a cluster mount
  uint64_t inodes = 0;      // a count: those that the kernel may remember
};
MemoryPlan DivideMemory(uint64_t total);

// Returns the bytes of a size for the cache, or 0 for "all".
Result<uint64_t> ParseCacheSize(std::string_view text);

}  // namespace kvfs::tools
