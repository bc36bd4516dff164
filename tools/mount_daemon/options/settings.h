// What `kvfs invite` and `kvfs join` remember, so that a plain `kvfs mount` is enough afterwards:
// the machine's keys and mount options in its data directory (doc/reference/options.md).
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tools/cluster/security.h"
#include "tools/mount_daemon/options/mount_options.h"

namespace kvfs::tools {

struct Settings {
  transport::KeyPair keys;
  std::vector<node::Grant> nodes;  // this machine included
  std::string cluster;
  std::string listen;
  std::string advertise;  // may be empty
  std::vector<NodeAddress> join;
  std::vector<std::string> options;  // further ones; saved if IsRememberable
};

// Returns `wanted` if it is not empty, and else the first free port from 7101 on, at all addresses.
// It skips the ports of the user's other folders, mounted or not. Fails if a node could not listen
// there now.
Result<std::string> ChooseListenAddress(const std::string& wanted,
                                        const std::string& data_directory = "");
// Returns `wanted` if it is not empty, and else the host name. Fails if it is not a valid name.
Result<std::string> ChooseMachineName(const std::string& wanted);
// Returns the name that the allow-list gives to the mount's key, and else the host name.
std::string MachineName(const MountOptions& options);

// Durably replaces the settings of a data directory.
Status SaveSettings(const std::string& data_directory, const Settings& settings);
// Returns the nodes that the settings list, or none if there are no settings.
Result<std::vector<node::Grant>> SavedNodes(const std::string& data_directory);
// Durably replaces them.
Status SaveNodes(const std::string& data_directory, const std::vector<node::Grant>& nodes);
// Returns whether the mount's list of keys is the one in the settings.
bool UsesSavedKeys(const std::string& data_directory, const MountOptions& options);
void RemoveSettings(const std::string& data_directory);
// Replaces the option `name` in the settings, if the directory has any. An empty value removes it.
Status ChangeSetting(const std::string& data_directory, std::string_view name,
                     std::string_view value);
// Adds those of the seeds to the settings that they lack.
Status AddSeeds(const std::string& data_directory, const std::vector<NodeAddress>& seeds);
// Adds the directory's settings, if it has any, to the options that the user has not given.
Status ApplySettings(const std::string& data_directory, MountOptions* options);

// While the returned lock is held, a daemon that is unmounted mounts again with the settings.
// Fails with kBusy if another process holds it.
Result<env::posix::UniqueFd> RequestRemount(const std::string& data_directory);
bool IsRemountRequested(const std::string& data_directory);
// Tells that daemon where to mount, since a directory above its mount point may have been renamed.
Status SetRemountPlace(const std::string& data_directory, const std::string& mountpoint);
// Returns that place and forgets it.
Result<std::string> TakeRemountPlace(const std::string& data_directory);

// Puts the machine's key under the encryption of its store, if that has any.
Status SealMachineKey(const std::string& data_directory, const MountOptions& options);

}  // namespace kvfs::tools
