// OwnList: the patterns of a machine's `.stignore`, read as Syncthing reads them. Pure.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "fs/local/syncthing_glob.h"
#include "kvcore/base/bytes.h"

namespace kvfs::fs {

inline constexpr ByteView kOwnListName = ".stignore";  // in the root

// The texts of the list and of the files that it includes, by their paths from the root.
using ListFiles = std::map<std::string, Result<Bytes>>;

class OwnList {
 public:
  // Returns the path of a file that Parse() needs and that `files` lacks, or "".
  static std::string NextFile(const ListFiles& files);
  // The lines that can be obeyed hold, whatever is wrong with the others.
  static OwnList Parse(const ListFiles& files);

  // Returns the line for which Syncthing ignores the path, or null. The first match decides.
  const std::string* Match(ByteView path) const;
  // Whether an exception may take something below an ignored directory out of that.
  bool MayExceptBelow(ByteView directory) const;
  bool is_empty() const { return patterns_.empty(); }  // there is no such file
  // The first line or file that cannot be obeyed exactly, and why; or empty.
  const std::string& error() const { return error_; }
  // The good lines of all files, as one list that means the same.
  const Bytes& text() const { return text_; }

 private:
  class Parser;

  struct Pattern {
    std::string line;  // for messages
    SyncthingGlob glob;
    bool is_exception = false;
    bool folds_case = false;
  };

  std::vector<Pattern> patterns_;
  Bytes text_;
  std::string error_;
};

}  // namespace kvfs::fs
