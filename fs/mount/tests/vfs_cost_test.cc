// Requests between processes for one operation of a mount, with few simulated nodes and with many.
#include <gtest/gtest.h>

#include <cstdio>
#include <functional>
#include <map>

#include "fs/model/posix.h"
#include "fs/mount/vfs.h"
#include "kvcore/node/sim_nodes_test_support.h"

namespace kvfs::fs {
namespace {

using Costs = std::map<std::string, double>;
using replication::Method;

class CountedMount {
 public:
  explicit CountedMount(size_t nodes)
      : nodes_(
            1, nodes, true, false, 0, 1,
            [this](node::ClusterNodeOptions* options) {
              options->on_request = [this](const node::ServedRequest& request) {
                ++served_[request.method];
              };
            },
            /*partition_bits=*/6) {
    VfsOptions options;
    options.is_shared = true;
    options.orphan_grace_micros = 3'600'000'000;
    client::ClusterClientOptions client_options = nodes_.ClientOptions();
    client_options.inode_block = 1 << 20;
    vfs_ = Vfs::Create(options, nodes_.AnotherClient(0, client_options),
                       nodes_.world().machine(nodes).env());
    Must(vfs_->Start(who_));
  }
  ~CountedMount() { Must(vfs_->Stop()); }

  Costs Measure() {
    for (int i = 0; i < 300;
         ++i) {  // each partition gets its primary, each node hears of the mount
      Must(vfs_->MakeDirectory(kRootIno, "first " + std::to_string(i), 0755, who_));
    }
    Count("create 4 KiB", [&](const Bytes& name) { Create(name, 4000, false); });
    Count("create 20 KB", [&](const Bytes& name) { Create("b" + name, 20'000, false); });
    Must(vfs_->FsyncDirectory(kRootIno));
    Count("create 20 KB, fsync", [&](const Bytes& name) { Create("c" + name, 20'000, true); });
    Count("the same after one without", [&](const Bytes& name) {
      Create("d" + name, 20'000, false);
      Create("e" + name, 20'000, true);
    });
    Count("open, read, close", [&](const Bytes& name) {
      const Ino ino = Checked(vfs_->Lookup(kRootIno, "b" + name))->attr.ino;
      const uint64_t handle = Checked(vfs_->Open(ino, O_RDONLY | O_NOATIME))->handle;
      Must(vfs_->Read(ino, handle, 0, 20'000));
      Must(vfs_->Release(ino, handle));
    });
    Count("rename", [&](const Bytes& name) {
      Must(vfs_->Rename(kRootIno, name, kRootIno, "r" + name, RenameMode()));
    });
    Count("unlink", [&](const Bytes& name) { Must(vfs_->Unlink(kRootIno, "r" + name)); });
    Count("mkdir",
          [&](const Bytes& name) { Must(vfs_->MakeDirectory(kRootIno, name, 0755, who_)); });
    Count("rmdir", [&](const Bytes& name) { Must(vfs_->RemoveDirectory(kRootIno, name)); });
    return costs_;
  }

 private:
  template <typename T>
  T Checked(Task<T> task) {
    T result = nodes_.Run(std::move(task));
    EXPECT_TRUE(result.ok());
    return result;
  }
  template <typename T>
  void Must(Task<T> task) {
    (void)Checked(std::move(task));
  }

  void Create(const Bytes& name, size_t size, bool sync) {
    const auto made = Checked(vfs_->CreateFile(kRootIno, name, 0644, O_RDWR, who_));
    const Ino ino = made->attr.ino;
    const uint64_t handle = made->open.handle;
    Must(vfs_->Write(ino, handle, 0, name + Bytes(size, 'x')));
    Must(sync ? vfs_->Fsync(ino, handle, false) : vfs_->Flush(ino, handle));
    Must(vfs_->Release(ino, handle));
  }
  void Count(const std::string& what, const std::function<void(const Bytes&)>& operation) {
    constexpr int kTimes = 50;
    served_.clear();
    for (int i = 0; i < kTimes; ++i) {
      operation(std::to_string(i));
    }
    for (const auto& [method, count] : served_) {
      // These two a mount asks of all nodes by the clock, however much it does.
      if (method != Method::kSpace && method != Method::kDueWork) {
        costs_[what] += static_cast<double>(count) / kTimes;
      }
    }
  }

  std::map<Method, int> served_;
  Costs costs_;
  node::test::SimNodes nodes_;
  std::unique_ptr<Vfs> vfs_;
  const Credentials who_{.uid = 1000, .gid = 1000, .umask = 022, .pid = 1};
};

TEST(VfsCost, IsFlatFromThreeNodesToFifty) {
  const Costs three = CountedMount(3).Measure();
  const Costs ten = CountedMount(10).Measure();
  const Costs fifty = CountedMount(50).Measure();
  std::printf("%-28s %5d %5d %5d\n", "requests with nodes:", 3, 10, 50);
  for (const auto& [what, cost] : three) {
    std::printf("%-28s %5.1f %5.1f %5.1f\n", what.c_str(), cost, ten.at(what), fifty.at(what));
    EXPECT_LE(std::max(ten.at(what), fifty.at(what)), 1.2 * cost) << what;
  }
}

}  // namespace
}  // namespace kvfs::fs
