// Trees: mounts without a kernel make directories, write files, append, overwrite, rename, move and
// remove, on all sides of a broken network. In the end all see one tree, it is whole, and
// what each has written to its own files, and was told is there, is there.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/node_workload.h"
#include "tests/sim/sim_mount.h"

namespace kvfs::sim {

class Trees final : public NodeWorkload {
 public:
  explicit Trees(const NodeWorkloadParts& parts);

  Task<void> Setup() override;
  Task<void> Step(int client, int number) override;
  Task<std::string> Check() override;
  Task<void> Close() override;

 private:
  // Only its owner writes, moves and removes it; others may move the directory that it is in.
  struct OwnFile {
    fs::Ino home = 0;
    fs::Ino parent = 0;
    Bytes name;
    fs::Ino ino = 0;
    Bytes content;
    bool is_everywhere = false;  // all homes have it in one version
  };
  struct Mount : SimMount {
    using SimMount::SimMount;
    std::vector<OwnFile> files;  // of which is known what they are
    std::vector<OwnFile> earlier_files;  // the same, from before it was started again
  };
  using Tree = std::map<std::string, std::string>;  // path -> "dir", or what the file holds

  Bytes NewContent(int client, int number);
  // Down from the root by names that are there, now and then to a stop.
  Task<fs::Ino> AnyDirectory(Mount* mount);
  Task<bool> Write(Mount* mount, fs::Ino ino, uint64_t handle, uint64_t offset, Bytes data);
  // Its inode; 0: it may be there or not.
  Task<fs::Ino> Create(Mount* mount, fs::Ino parent, Bytes name, Bytes content);
  Task<void> ChangeOwn(Mount* mount, size_t which, int client, int number);
  Task<void> ChangeDirectories(Mount* mount);
  Task<Bytes> ReadFile(Mount* mount, fs::Ino ino);
  Task<Bytes> ReadOpen(Mount* mount, fs::Ino ino, uint64_t handle);
  Task<std::string> Collect(Mount* mount, fs::Ino ino, std::string path, Tree* tree);
  Task<std::string> Fsck();
  std::string Compare(const Tree& tree) const;

  const fs::Credentials who_{.uid = 1000, .gid = 1000, .umask = 022, .pid = 1};
  std::vector<Mount> mounts_;
  std::set<Bytes> written_;  // everything that a file may hold
  std::set<Bytes> removed_;  // and what none may hold any more
};

}  // namespace kvfs::sim
