// MountSource: a directory of a mounted filesystem, held still for a backup and read through the
// daemon. It is a moment of this machine's history, with the machine-local files. Where there is
// none, as on a server cluster, it is a snapshot for as long as it is read.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "kvcore/proto/admin.pb.h"
#include "tools/backup/source.h"

namespace kvfs::tools {

class MountSource final : public Source {
 public:
  // `path` is absolute, and lies in the mount of the data directory `data`.
  static Result<std::unique_ptr<MountSource>> Hold(const std::string& data,
                                                   const std::string& path);
  // The same for a file or directory as it was.
  static Result<std::unique_ptr<MountSource>> OfPast(const std::string& data,
                                                     const std::string& path,
                                                     const admin::PastLocation& location);
  MountSource(const MountSource&) = delete;
  MountSource& operator=(const MountSource&) = delete;
  ~MountSource() override;

  Result<File> Top() override;
  Result<std::vector<File>> List(const File& directory) override;
  Result<Piece> Read(const File& file, uint64_t offset) override;

  // Walks the tree, and returns the size of its content.
  Result<uint64_t> Measure();
  // Removes the snapshot, if there is one.
  Status Release();
  // Whether other mounts have changed the tree while the snapshot was taken.
  bool is_torn() const { return is_torn_; }
  // The number of machine-local names in the shared directories that were listed.
  uint64_t local_names() const { return local_names_.size(); }

 private:
  MountSource(std::string data, std::string path)
      : data_(std::move(data)), path_(std::move(path)), top_(path_) {}

  Status TakeSnapshot();
  Status HoldLocalFiles();
  Status ListShadows();
  // Lists a directory in its own store, without the paths.
  Result<std::vector<File>> ListStored(const File& directory);
  // Gives a private file the content that it has in the local store.
  void TakeSpoolOf(File* file) const;
  Result<admin::StillTreeResponse> AskAbout(const File& file, admin::StillTreeRequest question);
  Status CheckAccess(const File& file) const;

  const std::string data_;
  const std::string path_;
  std::string top_;  // `path_`, or the snapshot
  std::optional<admin::PastLocation> past_;
  int64_t moment_ = 0;
  int64_t local_moment_ = 0;
  std::string local_top_;                // the path in the local store, if `path_` is machine-local
  std::map<std::string, File> shadows_;  // by the decimal inode number of their shared directory
  std::set<std::string> local_names_;    // as paths
  std::set<uint64_t> left_out_;
  std::string snapshot_;  // its name, while it exists
  bool is_torn_ = false;
};

}  // namespace kvfs::tools
