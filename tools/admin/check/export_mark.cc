#include "tools/admin/check/export_mark.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <ctime>
#include <format>
#include <sstream>

#include "tools/backup/posix_sink.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

constexpr char kExportMarkName[] = ".kvfs-unfinished-recovery";

}  // namespace

std::optional<std::string> ExportMark::TextIn(const std::string& target) {
  const Result<std::string> text = ReadWholeFile(target + "/" + kExportMarkName);
  return text.ok() ? std::optional(text->substr(0, text->find('\n'))) : std::nullopt;
}

Result<ExportMark> ExportMark::Open(int top, const std::string& target, const std::string& text) {
  const std::string path = target + "/" + kExportMarkName;
  ExportMark mark;
  mark.top_ = top;
  mark.file_ = env::posix::UniqueFd(
      openat(top, kExportMarkName, O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  struct stat found{};
  if (!mark.file_.valid() || fstat(mark.file_.get(), &found) != 0) {
    return ErrnoStatus("cannot create " + path, errno);
  }
  const std::string line = found.st_size == 0
                               ? text + "\n"
                               : std::format("{} {}\n", found.st_mtim.tv_sec, std::time(nullptr));
  if (write(mark.file_.get(), line.data(), line.size()) != std::ssize(line) ||
      fsync(mark.file_.get()) != 0) {
    return ErrnoStatus("cannot write " + path, errno);
  }
  KVFS_ASSIGN_OR_RETURN(const std::string all, ReadWholeFile(path));
  std::istringstream later_lines(all.substr(all.find('\n') + 1));
  for (int64_t first = 0, last = 0; later_lines >> first >> last;) {
    mark.unsynced_.emplace_back(first, last);
  }
  return mark;
}

std::string ExportMark::Name() { return kExportMarkName; }
std::string ExportMark::PartialName() { return Name() + ".part"; }

ExportMark::Found ExportMark::Look(int directory, const std::string& name,
                                   const backup::Entry& entry) const {
  constexpr int64_t kCoarsestSeconds = 2;  // of FAT's times
  struct stat found{};
  if (!resumes() || fstatat(directory, name.c_str(), &found, AT_SYMLINK_NOFOLLOW) != 0) {
    return Found::kNothing;
  }
  const auto includes_it = [changed = found.st_ctim.tv_sec](const auto& seconds) {
    return seconds.first <= changed && changed <= seconds.second;
  };
  if (std::ranges::none_of(unsynced_, includes_it)) {
    return Found::kComplete;
  }
  const bool has_own_time =
      std::abs(found.st_mtim.tv_sec - entry.mtime().seconds()) <= kCoarsestSeconds;
  return has_own_time ? Found::kUnsynced : Found::kChanged;
}

int ExportMark::Save() {
  const timespec began{.tv_sec = std::time(nullptr), .tv_nsec = 0};
  const std::array times{began, began};
  const int error = posix_sink::Sync(top_);
  saved_at_ = std::chrono::steady_clock::now();
  return error != 0 || futimens(file_.get(), times.data()) == 0 ? error : errno;
}

int ExportMark::SaveNowAndThen() {
  constexpr std::chrono::seconds kPeriod{30};
  return std::chrono::steady_clock::now() - saved_at_ < kPeriod ? 0 : Save();
}

int ExportMark::Remove() const {
  const int error = posix_sink::Sync(top_);
  return error != 0 || unlinkat(top_, kExportMarkName, 0) == 0 ? error : errno;
}

}  // namespace kvfs::tools
