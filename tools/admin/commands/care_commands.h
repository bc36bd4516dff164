// The commands of kvfs-admin that look after a cluster or a mount: hints, proof of convergence,
// scrub, options, log. Each prints its answer and returns an exit code, or the error to be printed.
#pragma once

#include <optional>
#include <string>

#include "tools/admin/commands/commands.h"

namespace kvfs::tools {

// What nodes keep for others that were away.
Result<int> HintsCommand(const AdminFlags& flags);
// kExitProblems if homes hold different things, or not all were heard. `strict`: also where they
// hold different references to chunks only.
Result<int> VerifyCommand(const AdminFlags& flags, bool strict);
// Waits until all homes hold the same, nothing is kept for others, and mounts have looked at what
// was merged; kExitProblems if that is not so after `timeout_seconds`. `path`, if there is one, is
// of a mount on this machine: a directory stands for all of its cluster, of a file only itself is
// waited for.
Result<int> WaitConvergedCommand(const AdminFlags& flags, const std::string& path,
                                 double timeout_seconds);
// Has all nodes compare what they keep and bring up to date what differs, now.
Result<int> RepairCommand(const AdminFlags& flags);
struct ScrubFlags {
  std::string from;  // what an interrupted one has printed; may be empty
  bool skip_files = false;
};
// Reads and checks every byte of the store, of every node.
Result<int> ScrubCommand(const AdminFlags& flags, const ScrubFlags& scrub);
// Has deleted data given back, by every node of a cluster.
Result<int> CollectCommand(const AdminFlags& flags);
// `name` empty: all of them. `value`: the option gets it first, until the daemon is started anew.
Result<int> ConfigCommand(const AdminFlags& flags, const std::string& name,
                          const std::optional<std::string>& value = {});
// `level` empty: says which it is.
Result<int> LogLevelCommand(const AdminFlags& flags, const std::string& level);
// As on the HTTP port.
Result<int> MetricsCommand(const AdminFlags& flags);

}  // namespace kvfs::tools
