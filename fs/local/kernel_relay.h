// KernelRelay: passes on to the kernel what the local store and the code above it have made out of
// date. Thread-safe.
#pragma once

#include <algorithm>
#include <mutex>
#include <vector>

#include "fs/local/local_numbers.h"
#include "fs/mount/coherence/kernel_cache.h"

namespace kvfs::fs {

class KernelRelay final : public KernelCache {
 public:
  void SetKernel(KernelCache* kernel) {
    const std::lock_guard lock(mutex_);
    kernel_ = kernel;
  }
  // Calls `use` with the kernel, if there is one. Returns whether there is.
  bool With(const std::function<void(KernelCache*)>& use) {
    const std::lock_guard lock(mutex_);
    if (kernel_ != nullptr) {
      use(kernel_);
    }
    return kernel_ != nullptr;
  }

  // These take the numbers of the local store.
  void ForgetName(Ino directory, Bytes name) override {
    With([&](KernelCache* kernel) { kernel->ForgetName(ShownLocalIno(directory), name); });
  }
  void ForgetAttributes(Ino ino) override {
    With([&](KernelCache* kernel) { kernel->ForgetAttributes(ShownLocalIno(ino)); });
  }
  void ForgetPages(Ino ino, std::function<void()> done) override {
    if (!With([&](KernelCache* kernel) { kernel->ForgetPages(ShownLocalIno(ino), done); }) &&
        done) {
      done();
    }
  }
  bool Prune(std::span<const Ino> inodes) override {
    std::vector<Ino> shown(inodes.size());
    std::ranges::transform(inodes, shown.begin(), ShownLocalIno);
    bool is_pruned = false;
    With([&](KernelCache* kernel) { is_pruned = kernel->Prune(shown); });
    return is_pruned;
  }
  // Only the changes of other mounts need these three, and a local store has none.
  void GrowFile(Ino /*ino*/, uint64_t /*size*/, std::function<void(bool)> done) override {
    done(false);
  }
  void StatFile(std::string /*path*/, std::function<void()> done) override { done(); }
  void ResolvePath(std::string /*path*/, Ino /*directory*/,
                   std::function<void(bool)> done) override {
    done(true);
  }

 private:
  std::mutex mutex_;  // held while it is called
  KernelCache* kernel_ = nullptr;
};

}  // namespace kvfs::fs
