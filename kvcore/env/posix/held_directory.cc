#include "kvcore/env/posix/held_directory.h"

#include <sys/stat.h>

#include <filesystem>
#include <mutex>
#include <vector>

namespace kvfs::env::posix {
namespace {

// Paths mean the same in the whole process, so there is one list.
struct HeldDirectories {
  std::mutex mutex;
  std::vector<const HeldDirectory*> all;
};

HeldDirectories& Held() {
  static auto* const kHeld = new HeldDirectories;  // threads may outlive the statics
  return *kHeld;
}

}  // namespace

HeldDirectory::HeldDirectory(std::string path, UniqueFd fd)
    : path_(std::move(path)), fd_(std::move(fd)) {
  const std::lock_guard lock(Held().mutex);
  Held().all.push_back(this);
}

HeldDirectory::~HeldDirectory() {
  const std::lock_guard lock(Held().mutex);
  std::erase(Held().all, this);
}

// One that was deleted has not moved, and its path may serve a new store.
bool HeldDirectory::HasMoved() const {
  struct stat held{};
  struct stat named{};
  return fstat(fd_.get(), &held) == 0 && held.st_nlink > 0 &&
         (stat(path_.c_str(), &named) != 0 || named.st_ino != held.st_ino ||
          named.st_dev != held.st_dev);
}

std::string HeldDirectory::Follow(const std::string& path) {
  const std::lock_guard lock(Held().mutex);
  for (const HeldDirectory* const held : Held().all) {
    if ((path + "/").starts_with(held->path_ + "/") && held->HasMoved()) {
      return "/proc/self/fd/" + std::to_string(held->fd_.get()) + "/." +
             path.substr(held->path_.size());
    }
  }
  return path;
}

std::string HeldDirectory::Locate(const std::string& path) {
  const std::lock_guard lock(Held().mutex);
  for (const HeldDirectory* const held : Held().all) {
    if (held->path_ == path && held->HasMoved()) {
      std::error_code error;
      const std::filesystem::path place =
          std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(held->fd_.get()), error);
      return error ? path : place.string();
    }
  }
  return path;
}

}  // namespace kvfs::env::posix
