// ExportMark: the file that makes an export resumable. It lies in the target until all is written,
// and its first line says what is being exported. Its mtime is when the target was last synced.
// Each further line has the seconds from such a sync to the start of the next run: a power cut may
// have torn the files of that time.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tools/backup/backup.pb.h"

namespace kvfs::tools {

class ExportMark {
 public:
  // What has a name in the target already.
  enum class Found : uint8_t {
    kNothing,
    kComplete,
    kUnsynced,  // an earlier run has written it, but perhaps not to the disk
    kChanged,   // by the user, since then
  };

  // Returns the first line of the mark in `target`, if it has one.
  static std::optional<std::string> TextIn(const std::string& target);
  // Creates the mark, or goes on with the one that is there. Borrows the descriptor of the target.
  static Result<ExportMark> Open(int top, const std::string& target, const std::string& text);

  bool resumes() const { return !unsynced_.empty(); }
  static std::string Name();
  // A file has this name in its directory until it is complete.
  static std::string PartialName();
  Found Look(int directory, const std::string& name, const backup::Entry& entry) const;

  // These return 0 or an errno. The first two make what is complete durable, and note that.
  int Save();
  int SaveNowAndThen();
  int Remove() const;

 private:
  int top_ = -1;
  env::posix::UniqueFd file_;
  std::vector<std::pair<int64_t, int64_t>> unsynced_;  // the first and the last second
  std::chrono::steady_clock::time_point saved_at_ = std::chrono::steady_clock::now();
};

}  // namespace kvfs::tools
