#include "tools/page/listing.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <iterator>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "fs/history/restore/past_directory.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/render_history.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using fs::history::NameRange;
using nlohmann::json;

constexpr size_t kNamesPerListing = 300;

json EntryJson(const std::string& name, uint32_t mode, uint64_t size, int64_t mtime_seconds) {
  return {{"name", name},
          {"type", mode == 0 ? "unavailable" : TypeOfMode(mode)},
          {"size", size},
          {"mtime_seconds", mtime_seconds}};
}

Result<std::set<std::string>> ReadFirstNames(DIR* stream, const NameRange& range) {
  std::set<std::string> names;
  while (true) {
    errno = 0;
    const dirent* const entry = readdir(stream);
    if (entry == nullptr) {
      break;
    }
    const std::string_view name = entry->d_name;
    if (name != "." && name != ".." && range.Admits(name)) {
      names.emplace(name);
    }
    if (names.size() > range.limit) {
      names.erase(std::prev(names.end()));
    }
  }
  if (errno != 0) {
    return ErrnoStatus("cannot list the directory", errno);
  }
  return names;
}

// Returns an empty string unless the mount is local-first.
std::string CachedState(int directory, const std::string& name) {
  const std::string path = "/proc/self/fd/" + std::to_string(directory) + "/" + name;
  std::array<char, 64> value{};
  const ssize_t size = lgetxattr(path.c_str(), "user.kvfs.cached", value.data(), value.size());
  return {value.data(), static_cast<size_t>(std::max<ssize_t>(size, 0))};
}

Result<json> PresentEntries(const FolderPath& directory, const NameRange& range) {
  KVFS_ASSIGN_OR_RETURN(env::posix::UniqueFd opened, directory.OpenDirectory());
  const std::unique_ptr<DIR, int (*)(DIR*)> stream(fdopendir(opened.get()), closedir);
  if (stream == nullptr) {
    return ErrnoStatus("cannot list the directory", errno);
  }
  const int fd = opened.Release();  // the stream owns it now
  KVFS_ASSIGN_OR_RETURN(const auto names, ReadFirstNames(stream.get(), range));
  json entries = json::array();
  for (const std::string& name : names) {
    // A name that has just gone still counts, or the page would take the listing for complete.
    struct stat attr{};
    if (fstatat(fd, name.c_str(), &attr, AT_SYMLINK_NOFOLLOW) != 0) {
      attr = {};
    }
    json& entry = entries.emplace_back(EntryJson(name, attr.st_mode, attr.st_size, attr.st_mtime));
    entry["cached"] = CachedState(fd, name);
  }
  return entries;
}

Result<json> EntriesAt(const std::string& time, const FolderPath& directory,
                       const NameRange& range) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  KVFS_ASSIGN_OR_RETURN(const int64_t at, ParsePastTime(time, now / std::chrono::microseconds(1)));
  ops::AdminRequest request;
  admin::HistoryRequest* const browse = request.mutable_history();
  browse->set_action(admin::HistoryRequest::BROWSE);
  browse->set_path(PathInMount(directory.path()));
  browse->set_at(at);
  browse->set_after_name(range.after);
  browse->set_name_contains(range.contains);
  browse->set_limit(range.limit);
  KVFS_ASSIGN_OR_RETURN(const std::string store, StoreOfFile(directory.folder()));
  KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, Ask(store, request));
  const admin::HistoryResponse& history = response.history();
  if (history.status().keep_micros() == 0) {
    return Status::NotFound("this folder keeps no history; see `kvfs history --help`");
  }
  if (history.is_out_of_reach()) {
    return Status::NotFound("history reaches back only to " +
                            FormatLocalTime(history.status().since()) + "; choose a later time");
  }
  json entries = json::array();
  for (const admin::HistoryItem& item : history.items()) {
    entries.push_back(EntryJson(item.path(), item.mode(), item.size(), item.mtime_seconds()));
  }
  return entries;
}

}  // namespace

Result<nlohmann::json> ListForPage(const FolderPath& directory, const Query& query) {
  // One name more than is shown tells whether there are more.
  const NameRange range{.after = query.Get("after"),
                        .contains = query.Get("contains"),
                        .limit = kNamesPerListing + 1};
  const std::string time = query.Get("at");
  KVFS_ASSIGN_OR_RETURN(json entries, time.empty() ? PresentEntries(directory, range)
                                                   : EntriesAt(time, directory, range));
  const bool has_more = entries.size() > kNamesPerListing;
  if (has_more) {
    entries.erase(kNamesPerListing);
  }
  return json{{"entries", entries}, {"has_more", has_more}};
}

}  // namespace kvfs::tools
