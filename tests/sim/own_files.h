// OwnFiles: each mount writes files that no other mount touches, in a directory that all share and
// in one of its own, while the network breaks and heals and the mounts restart. It checks that
//
// - a mount never goes back: a read or a listing shows its latest acknowledged write, or fails;
// - one writer alone never causes a conflict.
//
// A file is no longer checked once a change of it has failed, since that change may happen later.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "fs/mount/vfs.h"
#include "tests/sim/node_workload.h"

namespace kvfs::sim {

class OwnFiles final : public NodeWorkload {
 public:
  explicit OwnFiles(const NodeWorkloadParts& parts);

  Task<void> Setup() override;
  Task<void> Step(int client, int number) override;
  Task<std::string> Check() override;
  Task<void> Close() override;

 private:
  struct File {
    fs::Ino parent = 0;
    Bytes name;
    std::optional<Bytes> content;  // nullopt: removed
  };
  struct Mount {
    size_t number = 0;
    client::ClusterClient* client = nullptr;
    std::unique_ptr<fs::Vfs> vfs;
    Bytes directory_name;
    fs::Ino directory = 0;
    std::vector<File> files;
  };

  // Tries until the mount is up.
  Task<void> Start(Mount* mount);
  Task<void> Restart(Mount* mount);
  // Cuts the second machine off with one node, for longer than the nemesis does, and heals.
  Task<void> CutAndHeal();
  Task<bool> Write(Mount* mount, File file);
  Task<fs::FsResult<Bytes>> Read(Mount* mount, File file);
  Task<fs::FsResult<std::set<Bytes>>> List(Mount* mount, fs::Ino directory);
  // Both return what is wrong, or "". An error other than ENOENT is wrong only if `must_work`.
  Task<std::string> CheckContent(Mount* mount, File file, bool must_work);
  Task<std::string> CheckNames(Mount* mount, fs::Ino directory, bool must_work);
  void Report(const Mount& mount, const std::string& wrong);

  const fs::Credentials who_{.uid = 1000, .gid = 1000, .umask = 022, .pid = 1};
  std::vector<Mount> mounts_;
  std::string wrong_;  // the first violation
};

}  // namespace kvfs::sim
