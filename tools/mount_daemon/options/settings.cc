#include "tools/mount_daemon/options/settings.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <filesystem>

#include "kvcore/env/posix/held_directory.h"
#include "kvcore/env/posix/posix_env.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"
#include "tools/mount_daemon/options/remembered_options.h"
#include "tools/mount_daemon/options/store_places.h"

namespace kvfs::tools {
namespace {

using env::posix::UniqueFd;

constexpr char kOptionsFile[] = "/mount.conf";
constexpr char kKeyFile[] = "/machine.key";
constexpr char kAllowFile[] = "/machine.allow";
constexpr char kRemountFile[] = "/kvfs.remount";
constexpr int kFirstPort = 7101;
constexpr int kPortsToTry = 100;

Status TryListening(const std::string& address) {
  env::posix::PosixEnv env(1);
  transport::BusOptions trial;
  trial.self = 1;
  trial.listen = address;
  trial.keys = std::make_shared<const transport::KeyPair>(transport::NewKeyPair());
  return transport::ZmqMessageBus::Open(std::move(trial), env.env()).status();
}

std::string WordOfSeed(const NodeAddress& seed) {
  return "join=" + std::to_string(seed.node) + "=" + seed.address;
}

std::string OptionsText(const Settings& settings) {
  std::vector<std::string> words{"local_first", "cluster=" + settings.cluster,
                                 "listen=" + settings.listen};
  if (!settings.advertise.empty()) {
    words.push_back("advertise=" + settings.advertise);
  }
  for (const NodeAddress& seed : settings.join) {
    words.push_back(WordOfSeed(seed));
  }
  words.insert(words.end(), settings.options.begin(), settings.options.end());
  return FormatRememberedOptions(words);
}

std::string AllowListText(const std::vector<node::Grant>& nodes) {
  std::string allow;
  for (const node::Grant& grant : nodes) {
    if (grant.is_read_only) {
      allow += std::string(kReadOnlyWord) + " ";
    }
    allow += std::to_string(grant.node) + " " + KeyText(grant.key) +
             (node::IsMachineName(grant.name) ? " " + grant.name : "") + "\n";
  }
  return allow;
}

Status WriteSettingsFiles(const std::string& directory, const Settings& settings) {
  KVFS_RETURN_IF_ERROR(WriteKeyFile(directory + kKeyFile, settings.keys));
  KVFS_RETURN_IF_ERROR(WriteSecretFile(directory + kAllowFile, AllowListText(settings.nodes)));
  // Last and atomically, because its presence says that the settings are whole.
  return ReplaceFile(directory + kOptionsFile, OptionsText(settings), 0600);
}

// The lock is on the directory, which the engine leaves alone.
UniqueFd OpenForLock(const std::string& data_directory) {
  return UniqueFd(open(data_directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
}

// Returns the remembered options of the user's stores other than `except`, in one text.
std::string OtherSettings(const std::string& except) {
  std::string all;
  std::error_code error;
  for (const std::string& store : PlacedStores()) {
    const Result<std::string> text = ReadWholeFile(store + kOptionsFile);
    all += text.ok() && !std::filesystem::equivalent(store, except, error) ? *text : "";
  }
  return all;
}

}  // namespace

Result<std::string> ChooseListenAddress(const std::string& wanted,
                                        const std::string& data_directory) {
  if (!wanted.empty()) {
    KVFS_RETURN_IF_ERROR(CheckAddress(wanted));
    KVFS_RETURN_IF_ERROR(TryListening(wanted));
    return wanted;
  }
  const std::string others = OtherSettings(data_directory);
  Status status = Status::Busy("the usual ports belong to other folders");
  for (int port = kFirstPort; port < kFirstPort + kPortsToTry; ++port) {
    const std::string address = "[::]:" + std::to_string(port);
    if (others.contains("listen=" + address)) {
      continue;
    }
    status = TryListening(address);
    if (status.code() != Code::kBusy) {
      KVFS_RETURN_IF_ERROR(status);
      return address;
    }
  }
  return Status(status.code(), status.message() + "; choose a port with --listen [::]:PORT");
}

Result<std::string> ChooseMachineName(const std::string& wanted) {
  const std::string host = transport::HostName();
  const std::string name = wanted.empty() ? host.substr(0, host.find('.')) : wanted;
  if (node::IsMachineName(name)) {
    return name;
  }
  if (wanted.empty()) {
    return std::string("machine");
  }
  return Status::InvalidArgument("'" + name +
                                 "' is not a valid machine name; use 1 to 64 letters, digits, '.', "
                                 "'-' or '_', and not only digits");
}

std::string MachineName(const MountOptions& options) {
  const Result<Security> security =
      LoadSecurity(options.key_file, options.allow_file, options.encryption_key.get());
  if (security.ok() && security->keys != nullptr) {
    for (const node::Grant& grant : security->allowed) {
      if (grant.key == security->keys->public_key && !grant.name.empty()) {
        return grant.name;
      }
    }
  }
  return *ChooseMachineName("");
}

Status SaveSettings(const std::string& data_directory, const Settings& settings) {
  RemoveSettings(data_directory);
  Status written = WriteSettingsFiles(data_directory, settings);
  if (!written.ok()) {
    RemoveSettings(data_directory);
  }
  return written;
}

Result<std::vector<node::Grant>> SavedNodes(const std::string& data_directory) {
  if (access((data_directory + kOptionsFile).c_str(), F_OK) != 0) {
    return std::vector<node::Grant>();
  }
  KVFS_ASSIGN_OR_RETURN(const std::string text, ReadWholeFile(data_directory + kAllowFile));
  KVFS_ASSIGN_OR_RETURN(const Security security, ParseAllowList(text));
  return security.allowed;
}

Status SaveNodes(const std::string& data_directory, const std::vector<node::Grant>& nodes) {
  return ReplaceFile(data_directory + kAllowFile, AllowListText(nodes), 0600);
}

bool UsesSavedKeys(const std::string& data_directory, const MountOptions& options) {
  return options.allow_file == data_directory + kAllowFile;
}

void RemoveSettings(const std::string& data_directory) {
  for (const char* const name : {kOptionsFile, "/mount.conf.tmp", "/paused", "/addresses", kKeyFile,
                                 kAllowFile, kRemountFile}) {
    unlink((data_directory + name).c_str());
  }
}

Status ChangeSetting(const std::string& data_directory, std::string_view name,
                     std::string_view value) {
  const std::string path = env::posix::HeldDirectory::Locate(data_directory) + kOptionsFile;
  if (access(path.c_str(), F_OK) != 0) {
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(const std::string text, ReadWholeFile(path));
  KVFS_ASSIGN_OR_RETURN(const std::string changed, WithOption(text, name, value));
  return ReplaceFile(path, changed, 0600);
}

Status AddSeeds(const std::string& data_directory, const std::vector<NodeAddress>& seeds) {
  const std::string path = data_directory + kOptionsFile;
  KVFS_ASSIGN_OR_RETURN(std::string text, ReadWholeFile(path));
  text += text.ends_with('\n') ? "" : "\n";
  for (const NodeAddress& seed : seeds) {
    const std::string line = WordOfSeed(seed) + "\n";
    text += !text.contains("\n" + line) ? line : "";
  }
  return ReplaceFile(path, text, 0600);
}

Status ApplySettings(const std::string& data_directory, MountOptions* options) {
  const std::string path = data_directory + kOptionsFile;
  if (!options->peers.empty() || access(path.c_str(), F_OK) != 0) {
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(const std::string text, ReadWholeFile(path));
  if (const Status added = AddRememberedOptions(text, options); !added.ok()) {
    return added.Annotate(path);
  }
  const auto fill = [](auto* option, const auto& value) {
    if (option->empty()) {
      *option = value;
    }
  };
  fill(&options->key_file, data_directory + kKeyFile);
  fill(&options->allow_file, data_directory + kAllowFile);
  return Status::Ok();
}

Result<UniqueFd> RequestRemount(const std::string& data_directory) {
  UniqueFd lock = OpenForLock(data_directory);
  if (lock.get() < 0 || flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
    return errno == EWOULDBLOCK
               ? Status::Busy("another `kvfs invite` is running for " + data_directory)
               : ErrnoStatus("cannot lock " + data_directory, errno);
  }
  return lock;
}

bool IsRemountRequested(const std::string& data_directory) {
  return access((data_directory + kOptionsFile).c_str(), F_OK) == 0 &&
         RequestRemount(data_directory).status().code() == Code::kBusy;
}

Status SetRemountPlace(const std::string& data_directory, const std::string& mountpoint) {
  return ReplaceFile(data_directory + kRemountFile, mountpoint, 0600);
}

Result<std::string> TakeRemountPlace(const std::string& data_directory) {
  Result<std::string> place = ReadWholeFile(data_directory + kRemountFile);
  unlink((data_directory + kRemountFile).c_str());
  return place;
}

Status SealMachineKey(const std::string& data_directory, const MountOptions& options) {
  return options.encryption_key != nullptr && options.key_file == data_directory + kKeyFile
             ? SealKeyFile(options.key_file, *options.encryption_key)
             : Status::Ok();
}

}  // namespace kvfs::tools
