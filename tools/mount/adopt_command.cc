#include "tools/mount/adopt_command.h"

#include <sys/stat.h>

#include <chrono>
#include <filesystem>
#include <format>
#include <sstream>

#include "fs/local/ignore_list.h"
#include "kvcore/base/hash.h"
#include "kvcore/base/plural.h"
#include "kvcore/engine/db/store_key.h"
#include "kvcore/env/posix/posix_env.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/holders.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/import/import_command.h"
#include "tools/mount/enable_command.h"
#include "tools/mount/folder/adopted_lists.h"
#include "tools/mount/folder/adoption_preview.h"
#include "tools/mount/folder/folder_swap.h"
#include "tools/mount/former_store.h"
#include "tools/mount/invite_command.h"
#include "tools/mount/umount.h"
#include "tools/mount_daemon/options/folder_mark.h"
#include "tools/mount_daemon/options/option_words.h"
#include "tools/mount_daemon/options/remembered_options.h"
#include "tools/mount_daemon/options/root_access.h"
#include "tools/mount_daemon/options/store_places.h"

namespace kvfs::tools {
namespace {

// A joining machine is thin at first, so that it fetches only what the folder lacks.
constexpr char kUnboundedCache[] = "1000T";

bool IsEmptyOrAbsent(const std::string& directory) {
  std::error_code error;
  return !PathExists(directory) || std::filesystem::is_empty(directory, error);
}

Result<mode_t> PermissionsOf(const std::string& path) {
  struct stat attr{};
  if (stat(path.c_str(), &attr) != 0) {
    return ErrnoStatus("cannot access " + path, errno);
  }
  return attr.st_mode & ACCESSPERMS;
}

class Adoption {
 public:
  explicit Adoption(JoinFlags flags) : flags_(std::move(flags)) {}

  Status Run() {
    KVFS_RETURN_IF_ERROR(ReadFlags());
    KVFS_ASSIGN_OR_RETURN(const auto lock, LockBeside(folder_));
    KVFS_RETURN_IF_ERROR(TakeAwayDeadMounts(staging_.mountpoint));  // of a run that was killed
    KVFS_RETURN_IF_ERROR(Locate());
    if (flags_.dry_run) {
      return DryRun();
    }
    if (!is_in_place_) {
      KVFS_RETURN_IF_ERROR(UmountStaging());
      KVFS_RETURN_IF_ERROR(TakeBackMove());
      KVFS_RETURN_IF_ERROR(Check());
      KVFS_RETURN_IF_ERROR(Prepare());
      KVFS_RETURN_IF_ERROR(ReplaceFile(Verified(), left_out_, 0600));
      KVFS_RETURN_IF_ERROR(MoveFolder(folder_, aside_));
    }
    KVFS_ASSIGN_OR_RETURN(left_out_, ReadWholeFile(Verified(), SIZE_MAX));
    if (const Status mounted = MountInPlace(); !mounted.ok()) {
      return Status::IoError(mounted.message() + "\nYour files are in " + aside_ +
                             " and in kvfs. Fix the cause, and run the command again.");
    }
    KVFS_RETURN_IF_ERROR(RemoveFile(Log()));
    KVFS_RETURN_IF_ERROR(RemoveFile(ListInUse()));
    KVFS_RETURN_IF_ERROR(RemoveFile(Verified()));
    PrintOutcome();
    EnableIfPossible(folder_, flags_.enables);
    return Status::Ok();
  }

 private:
  bool joins() const { return !flags_.token.empty(); }
  std::string Log() const { return staging_.data_directory + "/adopt.log"; }
  // This file exists from the end of the copying until the folder is mounted, and has left_out_.
  std::string Verified() const { return staging_.data_directory + "/adopt.verified"; }
  // This one has a hash of the ignore list with which the copying has begun.
  std::string ListInUse() const { return staging_.data_directory + "/adopt.list"; }
  std::string HashOfList() const {
    return ToHex(AsBytes(
        Sha256(lists_.shared_text + '\0' + lists_.rules.own->present.text() + lists_.inner_text)));
  }
  bool HasStore() const { return HoldsStore(staging_.data_directory); }
  bool HasSettings() const { return PathExists(staging_.data_directory + "/mount.conf"); }

  Status ReadFlags() {
    if (joins()) {
      KVFS_ASSIGN_OR_RETURN(invitation_, ReadInvitation(flags_.token));
      flags_.token = EncodeToken(invitation_);
    }
    if (invitation_.is_read_only()) {
      return Status::InvalidArgument(
          "the token is read-only, so this machine cannot add its files to the folder; join into a "
          "new directory, without --adopt. The token is still valid");
    }
    for (const std::string& list : flags_.option_lists) {
      KVFS_RETURN_IF_ERROR(ParseMountOptions(list, &options_));
    }
    if (flags_.cache.has_value()) {
      KVFS_ASSIGN_OR_RETURN(options_.cache_bytes, ParseCacheSize(*flags_.cache));
    }
    words_ = options_.words;
    std::erase_if(words_, [this](const std::string& word) {
      return OptionName(word) == "data" || (joins() && IsRememberable(word));
    });
    KVFS_RETURN_IF_ERROR(AnchorPaths(&words_));  // each unmount changes the working directory
    KVFS_ASSIGN_OR_RETURN(folder_, ResolvedPath(flags_.mountpoint));
    if (const auto mount = MountOf(ReadMounts(), folder_); mount.has_value() && mount->is_kvfs()) {
      return Status::AlreadyExists(folder_ + " is on a kvfs mount already");
    }
    aside_ = folder_ + ".before-kvfs";
    staging_.mountpoint = HiddenBeside(folder_, "adopt");
    return Status::Ok();
  }

  // Finds the store of an interrupted run, or the place for a new one.
  Status Locate() {
    KVFS_ASSIGN_OR_RETURN(const auto mark, BareFolder(folder_).ReadMark());
    if (mark.has_value()) {
      staging_.data_directory = mark->path;
      is_in_place_ = PathExists(aside_) && PathExists(Verified());
      return is_in_place_
                 ? Status::Ok()
                 : Status::AlreadyExists(folder_ + " is a kvfs folder already, with its store in " +
                                         mark->path + "; run `kvfs mount " + ShellWord(folder_) +
                                         "`, which also brings in what was saved there meanwhile");
    }
    KVFS_ASSIGN_OR_RETURN(const std::string begun, StoreOfHidden(staging_.mountpoint));
    if (const std::string data = flags_.data.empty() ? options_.data : flags_.data; !data.empty()) {
      KVFS_ASSIGN_OR_RETURN(staging_.data_directory, ResolvedPath(data));
    } else if (!begun.empty()) {
      staging_.data_directory = begun;
    } else {
      KVFS_RETURN_IF_ERROR(CheckIsNotRemembered(folder_));
      KVFS_ASSIGN_OR_RETURN(staging_.data_directory, PlaceNewStore(folder_, false));
    }
    // A run that was killed while it created the store has left files, but no store yet.
    goes_on_ = staging_.data_directory == begun && !IsEmptyOrAbsent(begun);
    return CheckApart({folder_, staging_.data_directory});
  }

  Result<AdoptionPreview> Preview(bool compares_content) const {
    std::optional<InviterFiles> inviter;
    if (joins()) {
      inviter.emplace().code = invitation_.code();
      const std::string& tunnel = flags_.tunnel.empty() ? options_.tunnel : flags_.tunnel;
      KVFS_ASSIGN_OR_RETURN(inviter->preview, AskForPreview(invitation_, tunnel));
    }
    return PreviewAdoption(folder_, lists_, inviter, compares_content);
  }

  // The command itself learns this when it mounts.
  Status CheckEncryptionKey() const {
    KVFS_ASSIGN_OR_RETURN(const auto key, LoadEncryptionKey(options_.encryption));
    env::posix::PosixFileSystem files;
    return HasStore() ? engine::OpenCipher(&files, staging_.data_directory, key.get()).status()
                      : Status::Ok();
  }

  Status DryRun() {
    const auto refusal = [](const Status& cause) {
      return cause.ok() ? cause : cause.Annotate("the command would refuse");
    };
    KVFS_RETURN_IF_ERROR(refusal(CheckEncryptionKey()));
    if (is_in_place_ || (goes_on_ && PathExists(aside_) && PathExists(Verified()))) {
      PrintLine("an interrupted run has copied the folder, and moved it to " + aside_);
      PrintLine(is_in_place_ ? "would mount the copy" : "would verify the copy, and mount it");
      PrintLine("nothing was changed");
      return Status::Ok();
    }
    KVFS_RETURN_IF_ERROR(CheckIsPlainFolder());
    KVFS_ASSIGN_OR_RETURN(lists_, ReadFolderLists(folder_));
    // The token, by which the inviting machine is asked, is used up then.
    const bool has_joined = joins() && goes_on_ && HasSettings();
    KVFS_ASSIGN_OR_RETURN(const AdoptionPreview preview,
                          has_joined ? PreviewAdoption(folder_, lists_, std::nullopt, false)
                                     : Preview(/*compares_content=*/true));
    if (goes_on_) {
      PrintLine("would go on with the store of an interrupted run, " + staging_.data_directory +
                ", which may have some of the files");
    }
    if (has_joined) {
      PrintLine("that run has joined already, so the other machines' files are not compared");
    }
    if (options_.encryption.IsGiven()) {
      PrintLine("would encrypt the store, but not the original");
    }
    PrintText(AdoptionPreviewText(preview, joins() && !has_joined));
    KVFS_RETURN_IF_ERROR(refusal(CheckIsReadable(preview)));
    KVFS_RETURN_IF_ERROR(refusal(CheckCanMakeDirectory(staging_.data_directory)));
    return refusal(Check());
  }

  // The user may have worked in the original since a run was interrupted.
  Status TakeBackMove() const {
    if (!goes_on_) {
      return Status::Ok();
    }
    if (PathExists(aside_) && PathExists(Verified())) {
      KVFS_RETURN_IF_ERROR(ClearPlace(folder_));
      KVFS_RETURN_IF_ERROR(MoveFolder(aside_, folder_));
    }
    return RemoveFile(Verified());
  }

  // The begun store must neither lead to other machines than the user now means, nor share what the
  // list now keeps at home.
  Status CheckMayGoOn() const {
    KVFS_ASSIGN_OR_RETURN(const auto nodes, SavedNodes(staging_.data_directory));
    const bool knows_inviter = std::ranges::any_of(nodes, [this](const node::Grant& node) {
      return AsBytes(node.key) == invitation_.public_key();
    });
    const Result<std::string> list = ReadWholeFile(ListInUse());
    const bool is_other_filesystem = joins() ? !nodes.empty() && !knows_inviter : nodes.size() > 1;
    const bool has_other_list = !joins() && list.ok() && *list != HashOfList();
    if (!is_other_filesystem && !has_other_list) {
      return Status::Ok();
    }
    return Status::InvalidArgument(
        "an interrupted run has begun to copy " + folder_ +
        (is_other_filesystem ? " into another filesystem" : " with another ignore list") +
        ". To start anew, delete its store " + staging_.data_directory + " first");
  }

  // The hidden mount point becomes the folder, which is thus never open and empty.
  Status MountInPlace() const {
    if (PathExists(staging_.mountpoint)) {
      KVFS_RETURN_IF_ERROR(ClearPlace(folder_));
      KVFS_RETURN_IF_ERROR(RememberStore(folder_, staging_.data_directory));
      KVFS_RETURN_IF_ERROR(MoveFolder(staging_.mountpoint, folder_));
    }
    KVFS_RETURN_IF_ERROR(MakeDirectories(folder_));
    KVFS_RETURN_IF_ERROR(TieToStore(folder_, staging_.data_directory));
    return RunMountCommand({folder_, staging_.data_directory}, words_);
  }

  void PrintOutcome() const {
    PrintLine(folder_ + " is now a kvfs mount");
    PrintLine("its store is in " + staging_.data_directory);
    std::istringstream lines(left_out_);
    for (std::string line; std::getline(lines, line);) {
      PrintLine(line);
    }
    PrintLine("the original is in " + aside_ +
              (left_out_.empty() ? "; delete it when you no longer need it"
                                 : "; keep it, since only it has what was not imported"));
    if (is_in_place_) {
      PrintLine("what you have changed there since the interrupted run is only there");
    }
    if (PathExists(aside_ + "/.stversions")) {
      PrintLine("only the original has Syncthing's old versions, in .stversions");
    }
    if (geteuid() != 0 && !options_.keeps_root_out && !SystemAllowsOthers()) {
      PrintLine(
          "root cannot enter the mount, so a backup that root runs will skip it; to change that, "
          "add the line user_allow_other to /etc/fuse.conf, and mount again");
    }
  }

  Status CheckUnused() const {
    for (const Holder& holder : FindHolders(folder_)) {
      if (holder.pid != getpid()) {
        return Status::Busy(holder.command + " (pid " + std::to_string(holder.pid) +
                            ") is using the " + holder.what + " in " + folder_ +
                            ", and would go on with the original; " +
                            (holder.is_working_directory ? "leave the folder with `cd`, or stop it"
                                                         : "stop it first"));
      }
    }
    return Status::Ok();
  }

  Status CheckIsPlainFolder() const {
    if (std::error_code error; !std::filesystem::is_directory(folder_, error)) {
      return Status::NotFound(folder_ + " is not a directory");
    }
    for (const MountEntry& mount : ReadMounts()) {
      if (IsWithin(mount.mountpoint, folder_)) {
        return Status::InvalidArgument("another filesystem is mounted at " + mount.mountpoint +
                                       "; unmount it, or copy the files with `kvfs import`");
      }
    }
    if (PathExists(aside_)) {
      return Status::AlreadyExists("the original is to be kept as " + aside_ +
                                   ", which exists; rename that first");
    }
    return Status::Ok();
  }

  Status Check() {
    KVFS_RETURN_IF_ERROR(CheckIsPlainFolder());
    if (!goes_on_ && !IsEmptyOrAbsent(staging_.data_directory)) {
      return Status::AlreadyExists("the data directory " + staging_.data_directory +
                                   " is not empty; pass --data with a new one");
    }
    KVFS_RETURN_IF_ERROR(CheckUnused());
    KVFS_RETURN_IF_ERROR(CheckHoldsNothingOfKvfs(folder_));
    KVFS_ASSIGN_OR_RETURN(lists_, ReadFolderLists(folder_));
    if (goes_on_) {
      KVFS_RETURN_IF_ERROR(CheckMayGoOn());
    }
    const Result<uint64_t> bytes = CheckRoomFor(folder_, staging_.data_directory);
    if (!bytes.ok() && !(goes_on_ && bytes.status().code() == Code::kNoSpace)) {  // a part is there
      return bytes.status();
    }
    bytes_ = bytes.ok() ? *bytes : 0;
    return Status::Ok();
  }

  // Fills and verifies the store, and leaves it unmounted.
  Status Prepare() {
    KVFS_RETURN_IF_ERROR(MakeHidden(staging_));
    Status status = Fill();
    if (IsMounted(staging_.mountpoint)) {
      const Status unmounted = Umount(staging_.mountpoint, {.is_remount = true});
      status = status.ok() ? unmounted : status;
    }
    status = status.ok() ? CheckUnused() : status;
    if (status.ok()) {
      return status;
    }
    if (!HasStore()) {
      KVFS_RETURN_IF_ERROR(ClearPlace(staging_.mountpoint).Annotate(status.message()));
      return status;
    }
    return {status.code(),
            status.message() + "\n" + folder_ + " is unchanged. Run the command again to go on."};
  }

  Status UmountStaging() const {
    return IsMounted(staging_.mountpoint)
               ? Umount(staging_.mountpoint, {.force = true, .is_remount = true})
               : Status::Ok();
  }

  Status Remount() const {
    KVFS_RETURN_IF_ERROR(UmountStaging());
    KVFS_RETURN_IF_ERROR(RunMountCommand(staging_, words_));
    if (joins()) {
      AwaitFullMachine(staging_.data_directory);
    }
    return Status::Ok();
  }

  Status Fill() {
    KVFS_RETURN_IF_ERROR(joins() ? Enter() : Found());
    KVFS_RETURN_IF_ERROR(ReplaceFile(ListInUse(), HashOfList(), 0600));
    KVFS_ASSIGN_OR_RETURN(const size_t lines,
                          MergeSharedList(lists_.shared_text, staging_.mountpoint));
    if (joins() && lines > 0) {
      PrintLine("added " + Plural(lines, "line") + " to the .kvfsignore that all machines obey");
    }
    KVFS_ASSIGN_OR_RETURN(ImportJob job,
                          PlanImport({.source = folder_, .destination = staging_.mountpoint}));
    job.meeting = joins() ? Meeting::kLaterHasName : Meeting::kMirror;
    job.excluded = {"/.stfolder", "/.stversions"};
    if (const std::string list = "/" + Bytes(fs::kIgnoreFileName);
        PathExists(staging_.mountpoint + list)) {
      job.excluded.insert(list);
    }
    if (!lists_.is_empty()) {
      KVFS_ASSIGN_OR_RETURN(const KeptBack kept,
                            KeepAtHome(SurveyHome(folder_, lists_.rules), &job));
      PrintLine("what is ignored stays on this machine; `kvfs local list` shows it");
      for (const std::string& line : kept.groups) {
        PrintLine(Printable(line));
      }
      for (const std::string& line : kept.left_out) {
        left_out_ += "not imported: " + Printable(aside_ + line) + "\n";
      }
    }
    KVFS_ASSIGN_OR_RETURN(const mode_t shared_mode, PermissionsOf(staging_.mountpoint));
    // A new mount reads from the store, and not from the kernel's cache.
    KVFS_ASSIGN_OR_RETURN(const ImportTotals totals,
                          CopyAndVerify(job, Log(), bytes_, [this] { return Remount(); }));
    PrintLine("imported and verified " + Plural(totals.copied, "file") + " (" +
              FormatSize(totals.bytes) + "); " + std::to_string(totals.unchanged) +
              " already there");
    if (!totals.conflicts.empty()) {
      PrintLine("kept both versions of " + Plural(totals.conflicts.size(), "file") +
                "; see `kvfs conflicts`");
    }
    PrintText(brought_back_);
    if (totals.incomplete > 0) {
      PrintLine("only root could have kept the owner or all attributes of " +
                Plural(totals.incomplete, "file"));
    }
    if (!joins()) {
      return Status::Ok();
    }
    KVFS_RETURN_IF_ERROR(ReportNarrowedMode(shared_mode));
    return SetCache();
  }

  // A service that reads the folder as another user would otherwise fail without a hint.
  Status ReportNarrowedMode(mode_t shared_mode) const {
    KVFS_ASSIGN_OR_RETURN(const mode_t own_mode, PermissionsOf(folder_));
    KVFS_ASSIGN_OR_RETURN(const mode_t mode, PermissionsOf(staging_.mountpoint));
    if (((own_mode | shared_mode) & ~mode) != 0) {
      PrintLine(std::format(
          "the folder now has mode {:o} on all machines, because it had {:o} here and {:o} on the "
          "others; `chmod` changes that",
          mode, own_mode, shared_mode));
    }
    return Status::Ok();
  }

  // Only a local-first mount obeys an ignore list, and what is imported before stays shared.
  Status Found() const {
    KVFS_RETURN_IF_ERROR(Remount());
    if (lists_.is_empty()) {
      return Status::Ok();
    }
    if (!HasSettings()) {
      KVFS_ASSIGN_OR_RETURN(Settings settings, FounderSettings({}, staging_.data_directory));
      settings.options = words_;
      KVFS_RETURN_IF_ERROR(SaveSettings(staging_.data_directory, settings));
      KVFS_RETURN_IF_ERROR(Remount());
    }
    KVFS_ASSIGN_OR_RETURN(const std::string history, TurnHistoryOn(staging_.data_directory));
    PrintLine("the folder has an ignore list, so the mount is local-first from the start; " +
              history);
    return Status::Ok();
  }

  // A machine gets no history from before it has joined, so only the inviting one knows this.
  Status FindBroughtBack() {
    const Result<AdoptionPreview> preview = Preview(/*compares_content=*/false);
    if (preview.status().code() == Code::kUnavailable) {
      return preview.status();  // joining would wait for it once more
    }
    if (preview.ok()) {  // the other files could not be taken back
      KVFS_RETURN_IF_ERROR(CheckIsReadable(*preview));
    }
    brought_back_ =
        preview.ok()
            ? BroughtBackText(*preview)
            : "deleted files that came back cannot be listed: " + preview.status().message() + "\n";
    return Status::Ok();
  }

  Status Enter() {
    if (!HasSettings()) {
      if (!goes_on_) {  // an interrupted run may have used up the token
        KVFS_RETURN_IF_ERROR(FindBroughtBack());
      }
      JoinFlags join = flags_;
      join.mountpoint = staging_.mountpoint;
      join.data = staging_.data_directory;
      join.cache = kUnboundedCache;
      join.only_enrols = true;
      KVFS_RETURN_IF_ERROR(Join(join));
    }
    KVFS_RETURN_IF_ERROR(Remount());
    ops::AdminRequest request;
    request.mutable_report();
    KVFS_ASSIGN_OR_RETURN(const auto own, Ask(staging_.data_directory, request));
    if (!AwaitFirstCopy(staging_.data_directory, own.report().node().node_id())) {
      return Status::Unavailable(
          "the names of the other machines' files do not arrive; check that one with all content "
          "is on");
    }
    return SeedCache();
  }

  Status SeedCache() const {
    constexpr uint64_t kBatchBytes = 64U << 20;
    constexpr size_t kBatchRequestBytes = 16U << 10;
    ops::AdminRequest request;
    request.mutable_cache()->set_action(admin::CacheRequest::SEED);
    request.mutable_cache()->set_source(folder_);
    ProgressLine line;
    uint64_t done = 0;
    uint64_t sent = 0;
    const auto send = [&] {
      line.Show("comparing: " + FormatSize(std::exchange(sent, done)) + " of " +
                FormatSize(bytes_));
      Status status = Ask(staging_.data_directory, request).status();
      request.mutable_cache()->clear_paths();
      return status;
    };
    KVFS_RETURN_IF_ERROR(ForEachFile(folder_, [&](const std::string& path, uint64_t size) {
      request.mutable_cache()->add_paths(path);
      done += size;
      const bool is_full =
          done - sent >= kBatchBytes || request.ByteSizeLong() > kBatchRequestBytes;
      return is_full ? send() : Status::Ok();
    }));
    return send();
  }

  Status SetCache() const {
    ops::AdminRequest request;
    request.mutable_cache()->set_action(admin::CacheRequest::RESIZE);
    request.mutable_cache()->set_limit_bytes(options_.cache_bytes);
    const Status set = Ask(staging_.data_directory, request).status();
    return set.code() == Code::kNoSpace ? set.Annotate("pass --cache SIZE") : set;
  }

  JoinFlags flags_;
  admin::Invitation invitation_;  // if it joins
  MountOptions options_;
  std::vector<std::string> words_;  // that each mount needs
  std::string folder_;
  std::string aside_;
  MountPlaces staging_;
  FolderLists lists_;
  std::string left_out_;  // lines on what only the original has
  std::string brought_back_;
  uint64_t bytes_ = 0;
  bool is_in_place_ = false;  // an interrupted run has only not mounted it
  bool goes_on_ = false;      // with the store of an interrupted run
};

}  // namespace

Status Adopt(const JoinFlags& flags) { return Adoption(flags).Run(); }

}  // namespace kvfs::tools
