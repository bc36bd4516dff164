#include "tools/mount/join_key.h"

#include <unistd.h>

#include <filesystem>

#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"
#include "tools/mount/former_store.h"
#include "tools/mount_daemon/options/store_places.h"

namespace kvfs::tools {
namespace {

constexpr char kJoinKeyFile[] = "/join.key";
constexpr char kUnfinishedJoinKeyFile[] = "/join.key.new";

Status RemoveEntriesOf(const std::string& directory) {
  std::error_code error;
  for (std::filesystem::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    KVFS_RETURN_IF_ERROR(RemoveFile(entry->path()));
  }
  return error ? ErrnoStatus("cannot list " + directory, error.value()) : Status::Ok();
}

}  // namespace

bool JoinKey::IsIn(const std::string& store) {
  return access((store + kJoinKeyFile).c_str(), F_OK) == 0;
}

Result<transport::KeyPair> JoinKey::Obtain() {
  // The key moves with a store that is set aside.
  for (const std::string& store : {parts_.data_directory, FormerStoreOf(parts_.data_directory)}) {
    if (IsIn(store)) {
      return LoadKeyFile(store + kJoinKeyFile, parts_.encryption_key.get());
    }
  }
  return Draw();
}

Result<transport::KeyPair> JoinKey::Draw() {
  const std::string& store = parts_.data_directory;
  if (!has_drawn_) {
    if (!parts_.folder.empty()) {
      KVFS_ASSIGN_OR_RETURN(remembered_store_, RememberedStore(parts_.folder));
    }
    std::error_code error;
    had_directory_ = std::filesystem::exists(store, error) || error;
    had_files_ = had_directory_ && !std::filesystem::is_empty(store, error);
    has_drawn_ = true;
  }
  if (!parts_.folder.empty()) {
    // Without the link the join still works. Join() reports that it cannot be made.
    (void)RememberStore(parts_.folder, store);
  }
  KVFS_RETURN_IF_ERROR(MakeDirectories(store));
  KVFS_RETURN_IF_ERROR(parts_.open_store());
  const transport::KeyPair keys = transport::NewKeyPair();
  const std::string unfinished = store + kUnfinishedJoinKeyFile;
  const std::string path = store + kJoinKeyFile;
  KVFS_RETURN_IF_ERROR(RemoveFile(unfinished));
  KVFS_RETURN_IF_ERROR(WriteKeyFile(unfinished, keys));
  if (parts_.encryption_key != nullptr) {
    KVFS_RETURN_IF_ERROR(SealKeyFile(unfinished, *parts_.encryption_key));
  }
  if (rename(unfinished.c_str(), path.c_str()) != 0) {
    return ErrnoStatus("cannot write " + path, errno);
  }
  KVFS_RETURN_IF_ERROR(SyncParent(path));
  return keys;
}

Status JoinKey::TakeBack() {
  const std::string& store = parts_.data_directory;
  if (!std::exchange(has_drawn_, false)) {
    return Status::Ok();
  }
  if (!remembered_store_.empty()) {
    KVFS_RETURN_IF_ERROR(RememberStore(parts_.folder, remembered_store_));
  } else if (!parts_.folder.empty()) {
    KVFS_RETURN_IF_ERROR(ForgetStore(parts_.folder));
  }
  if (had_files_) {
    return RemoveFile(store + kJoinKeyFile);
  }
  KVFS_RETURN_IF_ERROR(RemoveEntriesOf(store));
  if (!had_directory_ && rmdir(store.c_str()) != 0) {
    return ErrnoStatus("cannot remove " + store, errno);
  }
  return Status::Ok();
}

Status JoinKey::Forget() const {
  KVFS_RETURN_IF_ERROR(RemoveFile(FormerStoreOf(parts_.data_directory) + kJoinKeyFile));
  return RemoveFile(parts_.data_directory + kJoinKeyFile);
}

}  // namespace kvfs::tools
