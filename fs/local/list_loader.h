// ListLoader: the present content of `.kvfsignore` and `.stignore`. The local store keeps the last
// good version of each, so that a broken list shares nothing, also after a restart. Borrows its
// parts. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "fs/local/ignore_rules.h"
#include "fs/local/shadow_store.h"
#include "fs/names/namespace.h"
#include "kvcore/env/async_mutex.h"

namespace kvfs::fs {

class ListLoader {
 public:
  using Warn = std::function<void(const std::string&)>;
  struct Parts {
    Vfs* both = nullptr;               // shows the two stores as one
    client::Client* client = nullptr;  // the shared store's
    Namespace* names = nullptr;
    ShadowStore* shadows = nullptr;
    Warn warn;
  };

  ListLoader(Parts parts, env::Env env)
      : parts_(std::move(parts)), env_(env), mutex_(env.scheduler) {}

  // Call it after `.kvfsignore` may have come to lead to another file.
  void NoteRenamed() { ++renames_; }
  // Whether there is no list. Reads nothing.
  bool is_known_absent() const {
    return absent_at_ == renames_ && parts_.shadows->Find(kRootIno) == 0;
  }
  // Never returns null. The caller must not hold the lock of the local store.
  Task<std::shared_ptr<const IgnoreRules>> Get();

 private:
  // What changes with the content of a file.
  struct Stamp {
    int error = 0;
    Ino ino = 0;
    uint64_t size = 0;
    TimeSpec mtime{};
    TimeSpec ctime{};

    bool operator==(const Stamp&) const = default;
  };

  // These require mutex_.
  Task<void> RefreshShared();
  // Returns nullopt if the file is as it was.
  Task<FsResult<std::optional<Bytes>>> ReadShared();
  Task<void> RefreshOwn();
  Task<FsResult<HeldNode>> FindOwnFile(std::string path);
  Task<Result<Bytes>> ReadOwnFile(std::string path);
  // Both take the name of a list. An empty text stands for none.
  Task<Bytes> LoadLastGood(ByteView name);
  Task<void> SaveLastGood(ByteView name, Bytes text);
  static Stamp StampOf(const FsResult<HeldNode>& file);

  const Parts parts_;
  const env::Env env_;
  std::atomic<uint64_t> renames_{1};
  std::atomic<uint64_t> absent_at_{0};  // the value of renames_ when it was found absent

  env::AsyncMutex mutex_;  // guards the rest
  uint64_t found_at_ = 0;
  InodeRef file_;
  client::VersionId version_;
  std::map<std::string, Stamp> own_files_{{std::string(kOwnListName), {}}};
  std::shared_ptr<const IgnoreRules> rules_ = std::make_shared<IgnoreRules>();
};

}  // namespace kvfs::fs
