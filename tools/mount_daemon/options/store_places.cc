#include "tools/mount_daemon/options/store_places.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <functional>
#include <map>
#include <random>

#include "tools/common/os/durable_files.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/mount_daemon/options/folder_mark.h"

namespace kvfs::tools {
namespace {

namespace stdfs = std::filesystem;

constexpr char kTieFile[] = "/kvfs.folder";
constexpr char kOwnStoresSuffix[] = "-stores";
constexpr char kLinksSuffix[] = "-mounts";  // also has the directories of mounts with --peers
constexpr char kBesidePurpose[] = "data";

Result<std::string> DefaultStore() {
  KVFS_ASSIGN_OR_RETURN(const std::string standard, DefaultDataDirectory(geteuid()));
  return ResolvedPath(standard);
}

// Returns the resolved path of a directory beside the default store.
Result<std::string> BesideDefault(const std::string& suffix) {
  KVFS_ASSIGN_OR_RETURN(const std::string standard, DefaultDataDirectory(geteuid()));
  return ResolvedPath(standard + suffix);
}

Result<std::string> LinkOf(const std::string& folder) {
  KVFS_ASSIGN_OR_RETURN(const std::string links, BesideDefault(kLinksSuffix));
  return links + "/" + EscapedPath(folder) + ".data";
}

std::vector<stdfs::path> EntriesBesideDefault(const std::string& suffix) {
  std::vector<stdfs::path> entries;
  const Result<std::string> directory = BesideDefault(suffix);
  std::error_code error;
  for (stdfs::directory_iterator entry(directory.ok() ? *directory : "", error), end;
       !error && entry != end; entry.increment(error)) {
    entries.push_back(entry->path());
  }
  return entries;
}

// Returns the store of each link.
std::map<std::string, std::string> ReadLinks() {
  std::map<std::string, std::string> links;
  for (const stdfs::path& link : EntriesBesideDefault(kLinksSuffix)) {
    std::error_code error;
    if (const std::string store = stdfs::read_symlink(link, error); !error) {
      links[link] = store;
    }
  }
  return links;
}

bool IsRemembered(const std::string& folder, const std::string& store) {
  const Result<std::string> remembered = RememberedStore(folder);
  return remembered.ok() && *remembered == store;
}

bool IsRememberedElsewhere(const std::string& folder, const std::string& store) {
  const Result<std::string> own = LinkOf(folder);
  return std::ranges::any_of(ReadLinks(), [&](const auto& link) {
    return link.second == store && !(own.ok() && link.first == *own);
  });
}

std::optional<Tie> TieOfStore(const std::string& store) {
  const auto tie = ReadTie(store + kTieFile);
  return tie.ok() ? *tie : std::nullopt;
}

bool IsBesideFolder(const stdfs::path& store) {
  return store.extension().string().starts_with(std::string(".kvfs-") + kBesidePurpose);
}

bool IsPlaced(const std::string& store) {
  const Result<std::string> standard = DefaultStore();
  const Result<std::string> others = BesideDefault(kOwnStoresSuffix);
  const stdfs::path path(store);
  return (standard.ok() && store == *standard) || (others.ok() && path.parent_path() == *others) ||
         IsBesideFolder(path);
}

// A store without its half of the tie was restored from a copy, or the tying was interrupted.
bool Matches(const std::string& folder, const Tie& mark, const std::string& store) {
  const std::optional<Tie> tie = TieOfStore(store);
  return tie.has_value() ? tie->id == mark.id : store == mark.path && IsRemembered(folder, store);
}

// Returns the folder that still has the store, if `folder` is only a copy of that one.
std::optional<std::string> OriginalOf(const std::string& folder, const std::string& store) {
  const std::optional<Tie> tie = TieOfStore(store);
  std::error_code error;
  if (!tie.has_value() || tie->path == folder || stdfs::equivalent(tie->path, folder, error)) {
    return std::nullopt;
  }
  const auto mark = BareFolder(tie->path).ReadMark();
  const auto mount = MountOfData(ReadMounts(), store);
  const bool is_there = (mark.ok() && *mark == Tie{tie->id, store}) ||
                        (mount.has_value() && mount->mountpoint == tie->path);
  return is_there ? std::optional(tie->path) : std::nullopt;
}

Result<std::string> StoreOfMark(const std::string& folder, const Tie& mark) {
  std::vector<std::string> candidates{mark.path};
  if (IsBesideFolder(mark.path)) {  // it moves with their parent, and is copied with it
    candidates.push_back(stdfs::path(folder).parent_path() / stdfs::path(mark.path).filename());
  }
  std::optional<std::string> original;
  for (const std::string& store : candidates) {
    if (HoldsStore(store) && Matches(folder, mark, store)) {
      original = OriginalOf(folder, store);
      if (!original.has_value()) {
        return store;
      }
    }
  }
  if (original.has_value()) {
    return Status(Code::kConflict, folder + " is a copy of the kvfs folder " + *original +
                                       ", and has none of its files. If you have a copy of its " +
                                       "store too, pass that with --data");
  }
  const std::string cause =
      HoldsStore(mark.path) ? "which now holds another filesystem" : "which is missing or empty";
  return Status::NotFound(folder + " belongs to the data directory " + mark.path + ", " + cause +
                          "; attach its disk, or pass its new place with --data. To go on with " +
                          "whatever is there, pass --data " + ShellWord(mark.path));
}

// A store that is named with --data takes the place of a missing one, if it is the same one or lies
// at the same path. A copy of a store that is there does not.
bool IsMeantByMark(const std::string& folder, const Tie& mark, const std::string& store) {
  const Result<std::string> found = StoreOfMark(folder, mark);
  if (found.status().code() != Code::kNotFound) {
    return found.ok() && *found == store;
  }
  const std::optional<Tie> tie = TieOfStore(store);
  return tie.has_value() ? tie->id == mark.id : store == mark.path;
}

Result<std::optional<std::string>> StoreOfPath(const std::string& folder) {
  KVFS_ASSIGN_OR_RETURN(const std::string store, RememberedStore(folder));
  if (store.empty()) {
    return std::optional<std::string>();
  }
  if (!HoldsStore(store)) {
    KVFS_ASSIGN_OR_RETURN(const std::string link, LinkOf(folder));
    return Status::NotFound(folder + " belongs to the data directory " + store +
                            ", which is missing or empty; attach its disk, pass --data DIR, or "
                            "delete " +
                            link);
  }
  return std::optional(store);
}

// Appends a number to `wanted` while that is taken.
std::string UnusedPlace(const std::string& folder, const std::string& wanted) {
  std::string place = wanted;
  std::error_code error;
  for (int number = 2;
       stdfs::exists(stdfs::symlink_status(place, error)) || IsRememberedElsewhere(folder, place);
       ++number) {
    place = wanted + "-" + std::to_string(number);
  }
  return place;
}

Result<std::string> NewOwnStore(const std::string& folder) {
  constexpr size_t kMaxNameBytes = 200;
  KVFS_ASSIGN_OR_RETURN(const std::string stores, BesideDefault(kOwnStoresSuffix));
  return UnusedPlace(folder, stores + "/" + EscapedPath(folder).substr(0, kMaxNameBytes));
}

// Returns the device of `path`, or of the nearest directory above it that exists.
dev_t DeviceAt(stdfs::path path) {
  struct stat attr{};
  while (stat(path.c_str(), &attr) != 0 && path.has_relative_path()) {
    path = path.parent_path();
  }
  return attr.st_dev;
}

// A program that syncs a store's files would damage it, and give its key away.
bool LiesInSyncedFolder(const std::string& place) {
  for (stdfs::path above = place; above.has_relative_path();) {
    above = above.parent_path();
    for (const char* const sign : {kMarkName, ".stfolder", ".dropbox.cache"}) {
      if (access((above / sign).c_str(), F_OK) == 0) {
        return true;
      }
    }
  }
  const auto mount = MountOf(ReadMounts(), place);
  return mount.has_value() && mount->is_kvfs();
}

std::string NewTieId() {
  std::random_device random;
  return std::to_string(std::uniform_int_distribution<uint64_t>()(random));
}

}  // namespace

std::string HiddenBeside(const std::string& folder, const std::string& purpose) {
  const stdfs::path path(folder);
  return path.parent_path() / ("." + path.filename().string() + ".kvfs-" + purpose);
}

bool HoldsStore(const std::string& directory) {
  return access((directory + "/FORMAT").c_str(), F_OK) == 0;
}

Status CheckIsNotRemembered(const std::string& folder) {
  const Result<std::string> store = RememberedStore(folder);
  if (!store.ok() || store->empty() || !HoldsStore(*store) || IsTied(*store)) {
    return Status::Ok();
  }
  return Status::AlreadyExists(folder + " is the mount point of the store " + *store +
                               ". Move out what was saved there meanwhile, run `kvfs mount " +
                               ShellWord(folder) + "`, and bring that in with `kvfs import`");
}

bool IsTied(const std::string& store) { return access((store + kTieFile).c_str(), F_OK) == 0; }

std::vector<std::string> PlacedStores() {
  std::vector<std::string> stores;
  if (const Result<std::string> standard = DefaultStore(); standard.ok()) {
    stores.push_back(*standard);
  }
  std::ranges::copy(EntriesBesideDefault(kOwnStoresSuffix), std::back_inserter(stores));
  for (const auto& [link, store] : ReadLinks()) {
    if (IsPlaced(store) && !std::ranges::contains(stores, store)) {
      stores.push_back(store);
    }
  }
  std::erase_if(stores, std::not_fn(HoldsStore));
  return stores;
}

std::optional<std::string> FolderOfStore(const std::string& store) {
  const std::optional<Tie> tie = TieOfStore(store);
  return tie.has_value() && IsMarkedFor(tie->path, store) ? std::optional(tie->path) : std::nullopt;
}

Result<std::optional<std::string>> StoreOfFolder(const std::string& folder) {
  const BareFolder bare(folder);
  KVFS_ASSIGN_OR_RETURN(const auto mark, bare.ReadMark());
  if (mark.has_value()) {
    KVFS_ASSIGN_OR_RETURN(const std::string store, StoreOfMark(folder, *mark));
    return std::optional(store);
  }
  const std::string leaving = HiddenBeside(folder, "leave");
  if (const auto left = BareFolder(leaving).ReadMark();
      (left.ok() && left->has_value()) || MountAt(ReadMounts(), leaving).has_value()) {
    return Status::Busy("`kvfs leave " + ShellWord(folder) + "` has not finished; run it again");
  }
  KVFS_ASSIGN_OR_RETURN(const auto store, StoreOfPath(folder));
  if (store.has_value() && bare.is_there() && IsTied(*store)) {
    KVFS_ASSIGN_OR_RETURN(const std::string link, LinkOf(folder));
    return Status(Code::kConflict,
                  "the folder that was at " + folder +
                      " has been moved or deleted. To mount its files here, pass --data " +
                      ShellWord(*store) + "; for a new filesystem, first delete " + link);
  }
  return store;
}

bool IsMarkedFor(const std::string& folder, const std::string& store) {
  const auto mark = BareFolder(folder).ReadMark();
  return mark.ok() && mark->has_value() && IsMeantByMark(folder, **mark, store);
}

Result<ChosenStore> ChooseStore(const std::string& folder, bool is_from_fstab) {
  auto known = StoreOfFolder(folder);
  if (is_from_fstab && known.status().code() == Code::kConflict) {
    known = StoreOfPath(folder);
  }
  KVFS_RETURN_IF_ERROR(known.status());
  if (known->has_value()) {
    return ChosenStore{.path = **known};
  }
  KVFS_ASSIGN_OR_RETURN(const std::string standard, DefaultStore());
  const auto mount = MountOfData(ReadMounts(), standard);
  const bool is_mounted_here = mount.has_value() && mount->mountpoint == folder;
  const bool is_taken = IsTied(standard) || IsRememberedElsewhere(folder, standard);
  if (is_mounted_here || (!mount.has_value() && (is_from_fstab || !is_taken))) {
    return ChosenStore{.path = standard};
  }
  KVFS_ASSIGN_OR_RETURN(const std::string own, NewOwnStore(folder));
  std::string owner = TieOfStore(standard).value_or(Tie{.path = "another folder"}).path;
  return ChosenStore{.path = own, .default_owner = std::move(owner)};
}

Result<std::string> PlaceNewStore(const std::string& folder, bool may_be_default) {
  KVFS_ASSIGN_OR_RETURN(std::string usual, DefaultStore());
  if (!may_be_default || UnusedPlace(folder, usual) != usual) {
    KVFS_ASSIGN_OR_RETURN(usual, NewOwnStore(folder));
  }
  for (const auto& place : {usual, UnusedPlace(folder, HiddenBeside(folder, kBesidePurpose))}) {
    if (DeviceAt(place) == DeviceAt(folder) && !IsWithin(place, folder) &&
        !LiesInSyncedFolder(place) && CheckCanMakeDirectory(place).ok()) {
      return place;
    }
  }
  return Status::InvalidArgument("kvfs finds no place for the store of " + folder +
                                 " that is on the same filesystem and outside all synced folders; "
                                 "choose one with --data DIR. It will hold all the content");
}

Status TieToStore(const std::string& folder, const std::string& store) {
  const std::optional<Tie> former = TieOfStore(store);
  const std::string id = former.has_value() ? former->id : NewTieId();
  // Until the store has its half, the link vouches for the mark.
  const Status remembered = RememberStore(folder, store);
  KVFS_RETURN_IF_ERROR(BareFolder(folder).WriteMark({id, store}));
  KVFS_RETURN_IF_ERROR(WriteTie(store + kTieFile, {id, folder}));
  if (former.has_value() && former->path != folder && IsRemembered(former->path, store)) {
    KVFS_RETURN_IF_ERROR(ForgetStore(former->path));
  }
  return remembered;
}

Status TieIfMeant(const std::string& folder, const std::string& store) {
  const BareFolder bare(folder);
  if (!bare.is_there()) {
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(const auto mark, bare.ReadMark());
  const std::optional<Tie> tie = TieOfStore(store);
  if (mark.has_value()) {
    return IsMeantByMark(folder, *mark, store) ? TieToStore(folder, store) : Status::Ok();
  }
  if (tie.has_value() ? tie->path != folder
                      : !IsPlaced(store) || IsRememberedElsewhere(folder, store)) {
    return Status::Ok();
  }
  // Files that the user has chosen to hide with -o nonempty must not be taken for strays.
  const auto hidden = bare.Strays();
  return hidden.ok() && hidden->empty() ? TieToStore(folder, store) : RememberStore(folder, store);
}

Result<std::string> RememberedStore(const std::string& folder) {
  KVFS_ASSIGN_OR_RETURN(const std::string link, LinkOf(folder));
  std::error_code error;
  const std::string store = stdfs::read_symlink(link, error);
  if (error && error != std::errc::no_such_file_or_directory &&
      error != std::errc::not_a_directory && error != std::errc::filename_too_long) {
    return Status::IoError("cannot read the link " + link + ", which names the data directory of " +
                           folder + ": " + error.message() + "; pass --data DIR");
  }
  return store;
}

Status RememberStore(const std::string& folder, const std::string& store) {
  if (IsRemembered(folder, store)) {
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(const std::string link, LinkOf(folder));
  KVFS_RETURN_IF_ERROR(MakeDirectories(link.substr(0, link.rfind('/'))));
  return ReplaceSymlink(link, store);
}

Status ForgetStore(const std::string& folder) {
  KVFS_ASSIGN_OR_RETURN(const std::string link, LinkOf(folder));
  return RemoveFile(link);
}

}  // namespace kvfs::tools
