#include "tools/mount/vault_command.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <iostream>
#include <optional>

#include "kvcore/base/secret_key.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/journal/vault/host.h"
#include "kvcore/journal/vault/keys_file.h"
#include "kvcore/journal/vault/phrase.h"
#include "tools/admin/commands/files/cache_commands.h"
#include "tools/admin/commands/files/vault_visit.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/render_vault.h"
#include "tools/common/cli/confirm.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/holders.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/mount/invite_command.h"
#include "tools/mount_daemon/options/daemon_options.h"
#include "tools/mount_daemon/options/run_record.h"
#include "tools/vault/open_storage.h"
#include "tools/vault/place.h"

namespace kvfs::tools {
namespace {

constexpr char kVaultProgram[] = "kvfs vault";

// The state of a folder, as far as `vault add` cares.
struct VaultFolder {
  std::string data_directory;
  bool is_standalone = false;
  admin::JournalStatus journal;
};

Result<VaultFolder> InspectFolderOfStore(const std::string& data_directory) {
  VaultFolder folder;
  folder.data_directory = data_directory;
  KVFS_ASSIGN_OR_RETURN(DaemonOptions options, AskForOptions(folder.data_directory));
  folder.is_standalone = !options.contains("cluster");
  if (folder.is_standalone) {
    return folder;
  }
  if (options["local_first"] != "true") {
    return Status::InvalidArgument("a vault needs a mount with -o local_first");
  }
  ops::AdminRequest request;
  request.mutable_journal();
  KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, Ask(folder.data_directory, request));
  folder.journal = response.journal();
  return folder;
}

Result<VaultFolder> InspectFolder(const std::string& mountpoint) {
  KVFS_ASSIGN_OR_RETURN(const std::string data_directory, LocateStore(mountpoint));
  return InspectFolderOfStore(data_directory);
}

// The remount would refuse too, but only after the user has written the phrase down.
Status CheckCanRemount(const std::string& data_directory) {
  const std::optional<RunRecord> daemon = ReadRunRecord(data_directory);
  if (!daemon.has_value()) {
    return Status::Ok();
  }
  const std::optional<MountEntry> mount = MountAt(ReadMounts(), daemon->mountpoint);
  if (!mount.has_value()) {
    return Status::Ok();
  }
  for (const Holder& holder : FindHolders(*mount, Namespaces::kAll)) {
    if (holder.pid != getpid() && holder.pid != daemon->pid) {
      return Status::Busy("the first vault has to remount " + daemon->mountpoint + ", which " +
                          holder.command + " (pid " + std::to_string(holder.pid) +
                          ") uses. Leave it with `cd /`, stop the programs that use it, and name "
                          "it after the place");
    }
  }
  return Status::Ok();
}

bool IsInFolder(const std::string& path, const VaultFolder& folder) {
  const Result<std::string> store = StoreOfFile(MountPointOf(path));
  return IsWithin(path, folder.data_directory) || (store.ok() && *store == folder.data_directory);
}

Status CheckFolderTakesVault(const VaultFolder& folder, const std::string& place) {
  if (place.starts_with('/') && IsInFolder(place, folder)) {
    return Status::InvalidArgument(place + " lies in the folder or its store; choose another disk");
  }
  // Two folders that hold each other's vault would grow for ever.
  if (place.starts_with('/')) {
    const std::optional<MountEntry> mount = MountOf(ReadMounts(), place);
    if (mount.has_value() && mount->is_kvfs()) {
      return Status::InvalidArgument(place + " lies on a kvfs mount; choose another disk");
    }
  }
  if (folder.journal.is_read_only()) {
    return journal::vault::ReadOnlyMachineError();
  }
  if (folder.journal.is_paused()) {
    return Status::Unavailable("sync is paused; run `kvfs resume` first");
  }
  if (folder.is_standalone) {
    return CheckCanRemount(folder.data_directory);
  }
  KVFS_ASSIGN_OR_RETURN(const auto thin_members, ThinMembersIfThin(folder.data_directory));
  return thin_members.has_value() ? journal::vault::ThinMachineError() : Status::Ok();
}

// Returns whether the place has a vault. Fails if it has anything else.
Result<bool> HasVault(const std::string& place) {
  env::posix::PosixEnv env(2);
  KVFS_ASSIGN_OR_RETURN(const auto storage, OpenVaultStorage(place, {}, env.env().scheduler));
  const auto top = env::posix::BlockingWait(storage->List(""));
  if (top.status().code() == Code::kNotFound) {
    const std::string parent = std::filesystem::path(place).parent_path();
    if (place.starts_with('/') && access(parent.c_str(), W_OK) != 0) {
      return ErrnoStatus("cannot create a vault in " + parent, errno);
    }
    return false;
  }
  if (!top.ok()) {
    const bool is_ssh = !place.starts_with('/') && top.status().code() != Code::kIoError;
    return Status(top.status().code(),
                  place + ": " + top.status().message() +
                      (is_ssh ? "\nssh must log in there without a question, so with a key." : ""));
  }
  for (const char* const root : {journal::vault::kRootPath, journal::vault::kRootCopyPath}) {
    if (std::ranges::contains(*top, root, &journal::vault::Listed::name)) {
      return true;
    }
  }
  if (!std::ranges::all_of(*top, [](const auto& entry) { return entry.name == "lost+found"; })) {
    return Status::InvalidArgument(place + " has other files; name a new directory, such as " +
                                   place + "/kvfs");
  }
  return false;
}

Status WritePhraseFile(const std::string& path, const std::string& phrase) {
  const std::string line = phrase + "\n";
  const env::posix::UniqueFd file(
      open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file.valid()) {
    return ErrnoStatus("cannot create " + path, errno);
  }
  if (write(file.get(), line.data(), line.size()) != std::ssize(line) || fsync(file.get()) != 0) {
    const Status failure = ErrnoStatus("cannot write " + path, errno);
    unlink(path.c_str());
    return failure;
  }
  return SyncParent(path);
}

// Typing it shows that the user has a copy which works.
Status ShowPhrase(const Bytes& secret) {
  std::cerr << "This is the vault's recovery phrase:\n\n    "
            << journal::vault::FormatPhrase(secret)
            << "\n\nAfter the loss of all machines, only the phrase opens the vault. No machine\n"
               "stores it. Write it down, and keep it away from the machines and the vault.\n\n";
  for (std::string line;;) {
    std::cerr << "Type the phrase from your note: ";
    if (!std::getline(std::cin, line)) {
      return Status::InvalidArgument("the phrase was not confirmed, so no vault was created");
    }
    const Result<Bytes> typed = journal::vault::ParsePhrase(line);
    if (typed.ok() && *typed == secret) {
      return Status::Ok();
    }
    PrintError(kVaultProgram, typed.ok() ? "that is another phrase" : typed.status().message());
  }
}

// Returns the secret of a new phrase, once the user has the phrase.
Result<Bytes> HandOverPhrase(const std::string& file, const VaultFolder& folder,
                             const std::string& place) {
  Bytes secret(journal::vault::kPhraseSecretBytes, '\0');
  FillRandom(reinterpret_cast<unsigned char*>(secret.data()), secret.size());
  if (file.empty() && !CanAsk()) {
    return Status::InvalidArgument(
        "a new vault has a recovery phrase that you must keep; run this command on a terminal, or "
        "pass --phrase-file FILE");
  }
  const auto holds_file = [&file](const admin::VaultStatus& vault) {
    return IsWithin(file, vault.place());
  };
  if (!file.empty() && (IsInFolder(file, folder) || IsWithin(file, place) ||
                        std::ranges::any_of(folder.journal.vaults(), holds_file))) {
    return Status::InvalidArgument(
        "the phrase must lie neither in the folder, with which it would be lost, nor in a vault");
  }
  if (file.empty()) {
    KVFS_RETURN_IF_ERROR(ShowPhrase(secret));
  } else {
    KVFS_RETURN_IF_ERROR(WritePhraseFile(file, journal::vault::FormatPhrase(secret)));
  }
  return secret;
}

Status AskToAdd(const VaultFolder& folder, const std::string& place, const Bytes& secret,
                std::optional<int64_t> keep_micros) {
  if (folder.is_standalone) {
    KVFS_RETURN_IF_ERROR(MakeLocalFirst(folder.data_directory, kVaultProgram));
  }
  ops::AdminRequest request;
  request.mutable_vault()->set_action(admin::VaultRequest::ADD);
  request.mutable_vault()->set_place(place);
  request.mutable_vault()->set_phrase_secret(secret);
  if (keep_micros.has_value()) {
    request.mutable_vault()->set_keep_millis(*keep_micros / 1000);
  }
  return Ask(folder.data_directory, request).status();
}

bool UsesVault(const admin::JournalStatus& journal, const std::string& place) {
  return std::ranges::contains(journal.vaults(), place, &admin::VaultStatus::place);
}

}  // namespace

Result<std::string> CanonicalVaultPlace(const std::string& typed) {
  KVFS_ASSIGN_OR_RETURN(const VaultPlace place, ParseVaultPlace(typed));
  return place.login.empty() ? ResolvedPath(ExpandHome(place.path)) : place.Text();
}

Result<int> AddVault(const VaultFlags& flags) {
  std::optional<int64_t> keep_micros;
  if (!flags.keep.empty()) {
    KVFS_ASSIGN_OR_RETURN(keep_micros, ParsePeriod(flags.keep));
  }
  KVFS_ASSIGN_OR_RETURN(const std::string place, CanonicalVaultPlace(flags.place));
  KVFS_ASSIGN_OR_RETURN(const VaultFolder folder, InspectFolder(flags.mountpoint));
  KVFS_RETURN_IF_ERROR(CheckFolderTakesVault(folder, place));
  KVFS_ASSIGN_OR_RETURN(const bool has_vault, HasVault(place));
  if (has_vault && folder.is_standalone) {
    return Status::InvalidArgument(
        place + " has the vault of another folder. To sync with that one, run `kvfs join` first. " +
        "To get its files back, run `kvfs recover`");
  }
  Bytes secret;
  std::string file;
  if (!has_vault && !UsesVault(folder.journal, place)) {
    if (!flags.phrase_file.empty()) {
      KVFS_ASSIGN_OR_RETURN(file, ResolvedPath(flags.phrase_file));
    }
    KVFS_ASSIGN_OR_RETURN(secret, HandOverPhrase(file, folder, place));
  }
  if (const Status added = AskToAdd(folder, place, secret, keep_micros); !added.ok()) {
    // A daemon that has died may have created the vault, and then the phrase counts.
    const Result<VaultFolder> now = InspectFolderOfStore(folder.data_directory);
    if (secret.empty() || !now.ok() || UsesVault(now->journal, place)) {
      return added;
    }
    if (!file.empty()) {
      KVFS_RETURN_IF_ERROR(RemoveFile(file).Annotate(added.message()));
    }
    return Status(added.code(), added.message() + "\nNo vault was created; discard the phrase.");
  }
  PrintLine(secret.empty() ? "added the vault " + place + ", whose recovery phrase stays the same"
                           : "created the vault " + place);
  if (!file.empty()) {
    PrintLine("its recovery phrase is in " + file + "; keep that away from this machine");
  }
  std::fflush(stdout);
  KVFS_ASSIGN_OR_RETURN(const VaultVisits visits,
                        VisitVaults(folder.data_directory, 0, admin::VaultRequest::VISIT, place));
  PrintText(VaultsText(visits.journal));
  return visits.are_complete ? kExitOk : kExitProblems;
}

Result<int> CheckVaults(const VaultFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const VaultFolder folder, InspectFolder(flags.mountpoint));
  if (folder.journal.vaults().empty()) {
    return Status::NotFound("this folder has no vault; see `kvfs vault add --help`");
  }
  const auto action = flags.tidies ? admin::VaultRequest::TIDY : admin::VaultRequest::CHECK;
  KVFS_ASSIGN_OR_RETURN(const VaultVisits visits, VisitVaults(folder.data_directory, 0, action));
  PrintText(VaultsText(visits.journal));
  const bool has_found_damage =
      !std::ranges::equal(folder.journal.vaults(), visits.journal.vaults(), {},
                          &admin::VaultStatus::lost_files, &admin::VaultStatus::lost_files);
  if (has_found_damage && visits.are_complete) {
    PrintLine(
        "What was altered or gone has been uploaded again, as far as the folder still has it. "
        "An earlier state may lack the rest.");
  }
  return visits.are_complete && !has_found_damage ? kExitOk : kExitProblems;
}

Result<int> RemoveVault(const VaultFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const VaultFolder folder, InspectFolder(flags.mountpoint));
  std::string place = flags.place;
  if (!UsesVault(folder.journal, place)) {
    KVFS_ASSIGN_OR_RETURN(place, CanonicalVaultPlace(flags.place));
  }
  if (!UsesVault(folder.journal, place)) {
    return Status::NotFound("this folder has no vault " + place + "; `kvfs status` lists them");
  }
  ops::AdminRequest request;
  request.mutable_vault()->set_action(admin::VaultRequest::REMOVE);
  request.mutable_vault()->set_place(place);
  KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, Ask(folder.data_directory, request));
  PrintLine("this machine no longer uses " + place + "; the files there stay");
  if (response.journal().has_left_unannounced()) {
    PrintLine(
        "The vault was out of reach, so its other machines wait for this one before they free "
        "space there. To end that, add it and remove it again.");
  }
  return kExitOk;
}

}  // namespace kvfs::tools
