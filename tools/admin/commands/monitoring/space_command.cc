#include "tools/admin/commands/monitoring/space_command.h"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <functional>
#include <set>
#include <utility>
#include <vector>

#include "fs/model/groups.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/connect/mount_queries.h"
#include "tools/admin/render/print.h"
#include "tools/admin/render/space.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

constexpr size_t kLargestPerPart = 5;

// Counts as du(1) does. The store deletes files meanwhile, so one that is gone counts as empty.
uint64_t DiskUsage(const std::filesystem::path& path) {
  constexpr uint64_t kBlockBytes = 512;
  struct stat attr{};
  if (lstat(path.c_str(), &attr) != 0) {
    return 0;
  }
  uint64_t bytes = static_cast<uint64_t>(attr.st_blocks) * kBlockBytes;
  if (S_ISDIR(attr.st_mode)) {
    std::error_code error;
    for (std::filesystem::directory_iterator entry(path, error), end; !error && entry != end;
         entry.increment(error)) {
      bytes += DiskUsage(entry->path());
    }
  }
  return bytes;
}

// What the daemon says about its space.
struct SpaceFacts {
  admin::StatusResponse status;
  admin::LargestFiles files;
  admin::HistoryResponse history;
  admin::LocalStatus local;
};

Result<SpaceFacts> AskAboutSpace(const MountedPath& place) {
  const AskDaemon ask = std::bind_front(Ask, place.data_directory);
  SpaceFacts facts;
  ops::AdminRequest request;
  request.mutable_status();
  KVFS_ASSIGN_OR_RETURN(auto response, ask(request));
  facts.status = response.status();
  if (!facts.status.filesystem().is_local_first() && !facts.status.has_store()) {
    return Status::InvalidArgument(place.mountpoint +
                                   " is stored on servers; `df` shows how much room they have");
  }
  AddStoredFacts(ask, facts.status.mutable_filesystem());
  request.mutable_largest_files()->set_limit(kLargestPerPart);
  KVFS_ASSIGN_OR_RETURN(response, ask(request));
  facts.files = response.largest_files();
  request.mutable_history()->set_action(admin::HistoryRequest::LARGEST);
  request.mutable_history()->set_limit(kLargestPerPart);
  KVFS_ASSIGN_OR_RETURN(response, ask(request));
  facts.history = response.history();
  if (facts.status.filesystem().local().count() > 0) {
    request.mutable_local()->set_action(admin::LocalRequest::LIST);
    request.mutable_local()->set_path("/");
    KVFS_ASSIGN_OR_RETURN(response, ask(request));
    facts.local = response.local();
  }
  request.mutable_engine_stats();
  KVFS_ASSIGN_OR_RETURN(response, ask(request));
  *facts.status.mutable_engine() = response.engine_stats().stats();
  return facts;
}

SpaceMeasures MeasureSpace(const SpaceFacts& facts, const std::string& data_directory) {
  const admin::EngineStats& engine = facts.status.engine();
  const admin::CacheStatus& cache = facts.status.filesystem().cache();
  SpaceMeasures measures{
      .total = DiskUsage(data_directory),
      .local = DiskUsage(LocalStoreIn(data_directory)),
      .files = cache.is_thin() ? cache.pinned_bytes() + cache.unsent_bytes() : facts.files.bytes(),
      .history = facts.status.filesystem().history().bytes(),
      .cache = cache.is_thin() ? cache.cached_bytes() : 0};
  uint64_t live = engine.blob_bytes() - std::min(engine.blob_bytes(), engine.blob_garbage_bytes());
  for (const admin::EngineStats::Level& level : engine.levels()) {
    live += level.bytes();
  }
  measures.overhead = measures.total - std::min(measures.total, measures.local + live);
  for (const admin::JournalPeer& peer : facts.status.journal().peers()) {
    measures.waiting = std::max(measures.waiting, peer.held_bytes());  // they wait for the same
  }
  return measures;
}

std::vector<SpaceUser> LargestUsers(std::vector<SpaceUser> users) {
  std::erase_if(users, [](const SpaceUser& user) { return user.bytes == 0; });
  std::ranges::stable_sort(users, std::greater(), &SpaceUser::bytes);
  users.resize(std::min(users.size(), kLargestPerPart));
  return users;
}

// Each of `listed` has a path, and the bytes that `bytes_of` returns.
template <typename Listed, typename BytesOf>
std::vector<SpaceUser> LargestPaths(const Listed& listed, BytesOf bytes_of,
                                    const std::string& command, const std::string& mountpoint) {
  std::vector<SpaceUser> users;
  for (const auto& one : listed) {
    const std::string path = mountpoint + one.path();
    users.push_back({.name = path,
                     .bytes = std::invoke(bytes_of, one),
                     .command = command + " " + ShellWord(path)});
  }
  return LargestUsers(std::move(users));
}

// Whether a file may be sound only together with others, so that deleting it would damage those.
bool MayBelongToGroup(const std::filesystem::path& file, const std::string& mountpoint) {
  if (fs::groups::MainFileOf(file.filename().string()).has_value()) {
    return true;
  }
  std::error_code unreadable;
  for (auto above = file.parent_path();
       above.string().size() >= mountpoint.size() && above.has_relative_path();
       above = above.parent_path()) {
    std::set<Bytes> names;
    for (std::filesystem::directory_iterator entry(above, unreadable), end;
         !unreadable && entry != end; entry.increment(unreadable)) {
      names.insert(entry->path().filename());
    }
    if (fs::groups::KindOfDirectory(above.filename().string(), names) != nullptr) {
      return true;
    }
  }
  return false;
}

std::vector<SpaceUser> LargestFiles(const admin::LargestFiles& files,
                                    const std::string& mountpoint) {
  std::vector<SpaceUser> users =
      LargestPaths(files.kept(), &admin::LargestFiles::File::bytes, "rm", mountpoint);
  for (SpaceUser& user : users) {
    if (MayBelongToGroup(user.name, mountpoint)) {
      user.command.clear();
    }
  }
  return users;
}

std::vector<SpacePart> PartsOfSpace(const SpaceFacts& facts, const SpaceShares& shares,
                                    const std::string& mountpoint) {
  using LargeFile = admin::LargestFiles::File;
  const std::string folder = ShellWord(mountpoint);
  std::vector<SpaceUser> absent;
  for (const admin::JournalPeer& peer : facts.status.journal().peers()) {
    const std::string name = peer.name().empty() ? std::to_string(peer.node_id()) : peer.name();
    absent.push_back({.name = name,
                      .bytes = peer.held_bytes(),
                      .command = "kvfs remove " + ShellWord(name) + " " + folder});
  }
  const bool is_thin = facts.status.filesystem().cache().is_thin();
  return {
      {.name = "files",
       .title = is_thin ? "files that are pinned or not sent yet" : "files",
       .bytes = shares.files,
       .largest =
           is_thin ? LargestPaths(facts.files.kept(), &LargeFile::bytes, "kvfs unpin", mountpoint)
                   : LargestFiles(facts.files, mountpoint)},
      {.name = "history",
       .title = "history",
       .bytes = shares.history,
       .command = "kvfs history --purge " + folder,
       .largest = LargestPaths(facts.history.items(), &admin::HistoryItem::size,
                               "kvfs history --purge", mountpoint)},
      {.name = "cache",
       .title = "cache",
       .bytes = shares.cache,
       .command = "kvfs evict " + folder,
       .largest = LargestPaths(facts.files.cached(), &LargeFile::bytes, "kvfs evict", mountpoint)},
      {.name = "local",
       .title = "machine-local files, which have no other copy",
       .bytes = shares.local,
       .largest = LargestPaths(facts.local.entries(), &admin::LocalEntry::bytes, "kvfs local clean",
                               mountpoint)},
      {.name = "waiting",
       .title = "waiting for absent machines; switch them on, or remove one that is gone",
       .bytes = shares.waiting,
       .largest = LargestUsers(std::move(absent))},
      {.name = "other",
       .title = "logs, a reserve for a full disk, and space that is about to be reused",
       .bytes = shares.other}};
}

}  // namespace

Result<int> SpaceCommand(const std::string& path, bool json) {
  KVFS_ASSIGN_OR_RETURN(const MountedPath place, LocateMount(path));
  KVFS_ASSIGN_OR_RETURN(const SpaceFacts facts, AskAboutSpace(place));
  const SpaceMeasures measures = MeasureSpace(facts, place.data_directory);
  const Space space{.mountpoint = place.mountpoint,
                    .data_directory = place.data_directory,
                    .total = measures.total,
                    .parts = PartsOfSpace(facts, DivideSpace(measures), place.mountpoint)};
  AdminFlags flags;
  flags.json = json;
  return Print(flags, space);
}

}  // namespace kvfs::tools
