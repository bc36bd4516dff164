// The directory below a mount, and the mark in it that names its store (doc/design/members.md).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/env/posix/unique_fd.h"

namespace kvfs::tools {

inline constexpr char kMarkName[] = ".kvfs-store";

// One half of what ties a folder to its store. Both halves have the same id.
struct Tie {
  std::string id;
  std::string path;  // of the other one, when it was last seen

  bool operator==(const Tie&) const = default;
};

// Return nothing if the file does not exist.
Result<std::optional<Tie>> ReadTie(const std::string& file);
Status WriteTie(const std::string& file, const Tie& tie);

// A marked folder is closed: its owner can neither list it nor save into it, so no program takes it
// for an empty folder. The object reaches the same directory also after a mount has covered it.
class BareFolder {
 public:
  // Keeps a closed folder open while it lives.
  class Entry {
   public:
    explicit Entry(const BareFolder& folder);
    Entry(const Entry&) = delete;
    Entry& operator=(const Entry&) = delete;
    ~Entry();

   private:
    const BareFolder& folder_;
    bool has_opened_ = false;
  };

  // A folder that is absent, or covered by kvfs already, has no mark and no entries.
  explicit BareFolder(std::string path);

  bool is_there() const { return directory_.valid(); }
  // Returns a path to the directory that holds in this process, and passes any mount by.
  std::string Handle() const;

  // Fails if the mark is another user's.
  Result<std::optional<Tie>> ReadMark() const;
  // Also closes the folder.
  Status WriteMark(const Tie& mark) const;
  // Also opens it.
  Status RemoveMark() const;
  // Returns the names that do not begin with the mark's.
  Result<std::vector<std::string>> Strays() const;

 private:
  std::string MarkFile() const { return Handle() + "/" + kMarkName; }

  std::string path_;
  env::posix::UniqueFd directory_;
};

}  // namespace kvfs::tools
