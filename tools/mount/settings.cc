#include "tools/mount/settings.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <iterator>

#include "kvcore/env/posix/posix_env.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/text_input.h"

namespace kvfs::tools {
namespace {

using env::posix::UniqueFd;

constexpr char kOptionsFile[] = "/mount.conf";
constexpr char kKeyFile[] = "/machine.key";
constexpr char kAllowFile[] = "/machine.allow";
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

std::string OptionsText(const Settings& settings) {
  std::string text = "# Mount options that `kvfs mount` adds to those of its command line.\n";
  text += "local_first\ncluster=" + settings.cluster + "\nlisten=" + settings.listen + "\n";
  if (!settings.advertise.empty()) {
    text += "advertise=" + settings.advertise + "\n";
  }
  if (settings.bandwidth_limit != 0) {
    text += "bwlimit=" + std::to_string(settings.bandwidth_limit) + "\n";
  }
  for (const NodeAddress& seed : settings.join) {
    text += "join=" + std::to_string(seed.node) + "=" + seed.address + "\n";
  }
  return text;
}

Status WriteSettingsFiles(const std::string& directory, const Settings& settings) {
  std::string allow;
  for (const node::Grant& grant : settings.nodes) {
    allow += std::to_string(grant.node) + " " + KeyText(grant.key) +
             (node::IsMachineName(grant.name) ? " " + grant.name : "") + "\n";
  }
  KVFS_RETURN_IF_ERROR(WriteKeyFile(directory + kKeyFile, settings.keys));
  KVFS_RETURN_IF_ERROR(WriteSecretFile(directory + kAllowFile, allow));
  // Last and atomically, because its presence says that the settings are whole.
  const std::string options = directory + kOptionsFile;
  KVFS_RETURN_IF_ERROR(WriteSecretFile(options + ".tmp", OptionsText(settings)));
  const UniqueFd parent(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (rename((options + ".tmp").c_str(), options.c_str()) != 0 || fsync(parent.get()) != 0) {
    return ErrnoStatus("cannot write " + options, errno);
  }
  return Status::Ok();
}

Result<MountOptions> ParseSettings(std::string_view text) {
  KVFS_ASSIGN_OR_RETURN(const std::vector<TextLine> lines, SplitLines(text));
  MountOptions saved;
  for (const TextLine& line : lines) {
    std::string option;
    for (const std::string_view word : line.words) {
      option += word;
    }
    const std::string name = option.substr(0, option.find('='));
    const bool is_known = name == "local_first" || name == "cluster" || name == "listen" ||
                          name == "advertise" || name == "join" || name == "bwlimit";
    const Status parsed =
        is_known && option.find(',') == std::string::npos
            ? ParseMountOptions(option, &saved)
            : Status::InvalidArgument(
                  "expected one of listen=, advertise=, join=, cluster=, bwlimit= and local_first");
    if (!parsed.ok()) {
      return parsed.Annotate("line " + std::to_string(line.number));
    }
  }
  if (saved.listen.empty()) {
    return Status::InvalidArgument("add a line listen=HOST:PORT");
  }
  return saved;
}

// The link lies beside the directories of mounts with --peers.
Result<std::string> DataLinkOf(const std::string& mountpoint) {
  KVFS_ASSIGN_OR_RETURN(const std::string standard, DefaultDataDirectory(geteuid()));
  return standard + "-mounts/" + EscapedPath(mountpoint) + ".data";
}

// The lock is on the directory, which the engine leaves alone.
UniqueFd OpenForLock(const std::string& data_directory) {
  return UniqueFd(open(data_directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
}

}  // namespace

Result<std::string> ChooseListenAddress(const std::string& wanted) {
  if (!wanted.empty()) {
    KVFS_RETURN_IF_ERROR(CheckAddress(wanted));
    KVFS_RETURN_IF_ERROR(TryListening(wanted));
    return wanted;
  }
  Status status;
  for (int port = kFirstPort; port < kFirstPort + kPortsToTry; ++port) {
    const std::string address = "[::]:" + std::to_string(port);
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
  const Result<Security> security = LoadSecurity(options.key_file, options.allow_file);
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

void RemoveSettings(const std::string& data_directory) {
  for (const char* const name : {kOptionsFile, "/mount.conf.tmp", kKeyFile, kAllowFile}) {
    unlink((data_directory + name).c_str());
  }
}

Status ApplySettings(const std::string& data_directory, MountOptions* options) {
  const std::string path = data_directory + kOptionsFile;
  if (!options->peers.empty() || access(path.c_str(), F_OK) != 0) {
    return Status::Ok();
  }
  std::ifstream file(path, std::ios::binary);
  if (!file) {
    return ErrnoStatus("cannot read " + path, errno);
  }
  const auto saved = ParseSettings(std::string(std::istreambuf_iterator<char>(file), {}));
  if (!saved.ok()) {
    return saved.status().Annotate(path);
  }
  UseOwnNode(options->listen.empty() ? saved->listen : options->listen, options);
  const auto fill = [](auto* option, const auto& value) {
    if (option->empty()) {
      *option = value;
    }
  };
  fill(&options->advertise, saved->advertise);
  fill(&options->cluster, saved->cluster);
  fill(&options->join, saved->join);
  fill(&options->key_file, data_directory + kKeyFile);
  fill(&options->allow_file, data_directory + kAllowFile);
  if (!options->explicit_names.contains("bwlimit")) {
    options->bandwidth_limit = saved->bandwidth_limit;
  }
  options->local_first = options->local_first || saved->local_first;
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

Status RememberDataDirectory(const std::string& mountpoint, const std::string& data_directory) {
  KVFS_ASSIGN_OR_RETURN(const std::string link, DataLinkOf(mountpoint));
  KVFS_ASSIGN_OR_RETURN(std::string standard, DefaultDataDirectory(geteuid()));
  KVFS_ASSIGN_OR_RETURN(standard, ResolvedPath(standard));
  unlink(link.c_str());
  if (data_directory == standard) {
    return Status::Ok();
  }
  KVFS_RETURN_IF_ERROR(MakeDirectories(link.substr(0, link.rfind('/'))));
  return symlink(data_directory.c_str(), link.c_str()) == 0
             ? Status::Ok()
             : ErrnoStatus("cannot create " + link, errno);
}

Result<std::string> RecallDataDirectory(const std::string& mountpoint) {
  KVFS_ASSIGN_OR_RETURN(const std::string link, DataLinkOf(mountpoint));
  std::error_code error;
  const std::string remembered = std::filesystem::read_symlink(link, error);
  if (error) {
    return DefaultDataDirectory(geteuid());
  }
  if (access((remembered + "/FORMAT").c_str(), F_OK) != 0) {
    return Status::NotFound(mountpoint + " belongs to the data directory " + remembered +
                            ", which is missing or empty; attach its disk, pass --data DIR, or "
                            "delete " +
                            link);
  }
  return remembered;
}

}  // namespace kvfs::tools
