// What history borrows from its mount.
#pragma once

#include <functional>
#include "fs/files/file_manager.h"
#include "fs/history/entries/recorder.h"
#include "fs/model/mount_policy.h"
#include "fs/names/namespace.h"
#include "kvcore/env/job_board.h"

namespace kvfs::fs::history {

struct Parts {
  client::Client* client = nullptr;
  env::Env env;
  env::JobBoard* jobs = nullptr;  // may be null
  Recorder* recorder = nullptr;
  Namespace* names = nullptr;  // keeps every removal
  FileManager* files = nullptr;
  QuotaMeter* quotas = nullptr;
  MountPolicy policy{};
  bool is_writable = true;
  int64_t orphan_grace_micros = 0;
  std::function<void(const Removed&)> note_removed;
  std::function<void()> run_jobs_soon;
  std::function<bool(Ino)> is_open_for_writing;
  // Returns the name of another machine on which a program has locked the file.
  std::function<Task<FsResult<std::optional<Bytes>>>(InodeRef)> locked_on;
  // As UnitKeeper::BeforeRewinding().
  std::function<Task<Errno>(InodeRef)> prepare_directory;
  // These two tell the kernel of a change that it has not asked for.
  std::function<Task<void>(Ino directory, Bytes name)> forget_name;
  std::function<void(Ino)> forget_attributes;
};

}  // namespace kvfs::fs::history
