// IgnoreFile: the present content of `.kvfsignore`. Borrows the client. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "fs/meta/namespace/namespace.h"
#include "fs/vfs/local/ignore_list.h"
#include "kvcore/env/async_mutex.h"

namespace kvfs::fs {

class IgnoreFile {
 public:
  using Warn = std::function<void(const std::string&)>;

  IgnoreFile(client::Client* client, env::Env env, Namespace* names, Warn warn)
      : client_(client), env_(env), names_(names), warn_(std::move(warn)), mutex_(env.scheduler) {}

  // Call it after the name may have come to lead to another file.
  void NoteRenamed() { ++renames_; }
  // Whether there is no such file. Reads nothing.
  bool is_known_absent() const { return absent_at_ == renames_; }
  // Never returns null. While the file cannot be read, the earlier patterns stay, with an error.
  Task<std::shared_ptr<const IgnoreList>> Get();

 private:
  // These require mutex_.
  Task<Errno> Refresh();
  void Replace(IgnoreList list);

  client::Client* const client_;
  const env::Env env_;
  Namespace* const names_;
  const Warn warn_;
  std::atomic<uint64_t> renames_{1};
  std::atomic<uint64_t> absent_at_{0};  // the value of renames_ when it was found absent

  env::AsyncMutex mutex_;  // guards the rest
  uint64_t found_at_ = 0;
  InodeRef file_;
  client::VersionId version_;
  std::shared_ptr<const IgnoreList> list_ = std::make_shared<IgnoreList>();
};

}  // namespace kvfs::fs
