// EarlierBackup: what an earlier backup, perhaps one that was interrupted, says of the files of a
// tree, asked for in the order in which backups list them. Used by one thread.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "tools/backup/frames.h"
#include "tools/backup/repository.h"

namespace kvfs::tools {

// "/a/b" in the order of backups: a directory, what is in it, and then the next name.
bool ComesBefore(const std::string& a, const std::string& b);

class EarlierBackup {
 public:
  static Result<EarlierBackup> Open(const std::string& path);

  // Whether it has the file at `path` with the size, mtime and ctime of `entry`, and all of its
  // content. Paths come in order. Memory: 32 bytes for each 128 KiB of the file.
  bool Find(const std::string& path, const backup::Entry& entry);

  // Of the file found last.
  const std::string& data() const { return present_.data(); }
  // Whether the repository still has all its chunks.
  bool IsComplete(const Repository& repository) const;
  Status CopyContent(FrameWriter* writer) const;

 private:
  explicit EarlierBackup(FrameReader reader) : reader_(std::move(reader)) {}
  // On to the next entry, with its content; ended_ where there is none that is whole.
  void Advance();

  FrameReader reader_;
  backup::Frame next_;  // read already
  backup::Entry present_;
  std::string path_;
  std::vector<size_t> lengths_;  // of path_, by depth
  std::vector<backup::Frame> content_;
  std::set<uint64_t> linked_;
  bool has_content_ = false;  // it is not a further name of an earlier entry
  bool ended_ = false;
};

}  // namespace kvfs::tools
