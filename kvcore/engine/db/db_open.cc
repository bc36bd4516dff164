// Opening and closing a store: whose directory it is, the manifest.
#include <algorithm>
#include <bit>
#include <charconv>
#include <set>
#include <cassert>

#include "kvcore/engine/db/db_impl.h"
#include "kvcore/engine/db/store_key.h"
#include "kvcore/engine/util/durable.h"

namespace kvfs::engine {

namespace {

constexpr std::string_view kFormatPrefix = "kvfs engine format ";
constexpr uint32_t kFormatVersion = 2;
constexpr size_t kMaxOpenFiles = 256;  // of either kind
constexpr size_t kMaxCacheShards = 16;
// Each must hold the filters and indexes of several tables, some 100 KiB apiece, beside data: where
// one finds no room, every lookup reads it anew.
constexpr uint64_t kLeastShardBytes = 4u << 20;

size_t CacheShards(uint64_t capacity) {
  return std::bit_floor(std::clamp<uint64_t>(capacity / kLeastShardBytes, 1, kMaxCacheShards));
}

std::string ParentOf(const std::string& path) {
  const size_t slash = path.find_last_of('/');
  if (slash == std::string::npos) {
    return ".";
  }
  return slash == 0 ? "/" : path.substr(0, slash);
}

// Makes it if need be, and holds it against others until the lock goes.
Result<std::unique_ptr<env::FileLock>> Claim(const Options& options, env::FileSystem* files,
                                             const std::string& directory) {
  KVFS_ASSIGN_OR_RETURN(const bool exists, files->Exists(directory));
  if (!exists) {
    if (options.read_only) {
      return Status::NotFound(directory + " does not exist");
    }
    KVFS_RETURN_IF_ERROR(files->CreateDirectory(directory));
  }
  KVFS_ASSIGN_OR_RETURN(const bool has_store,
                        files->Exists(FilePath(directory, FileKind::kFormat)));
  if (has_store || !options.allows_other_files) {
    KVFS_RETURN_IF_ERROR(CheckDirectory(files, directory));
  }
  auto lock = files->LockFile(FilePath(directory, FileKind::kLock), options.holder);
  if (!lock.ok() && options.read_only && lock.error().code() == Code::kReadOnly) {
    return std::unique_ptr<env::FileLock>();
  }
  return lock;
}

// The recovered state may rest on an edit, or a CURRENT, that its writer had not synced. A power
// loss would then bring back a state that needs the files which now look like leftovers.
Status MakeDurable(VersionSet* versions, env::FileSystem* files, const std::string& directory) {
  // Writing it again also helps after a failed sync, which syncing again does not.
  const Status started = versions->StartManifest();
  if (started.code() != Code::kNoSpace) {
    return started;
  }
  const std::string path = FilePath(directory, FileKind::kManifest, versions->manifest_number());
  KVFS_ASSIGN_OR_RETURN(const auto file, files->OpenWritable(path, env::FileSystem::Create::kKeep));
  KVFS_RETURN_IF_ERROR(SyncFile(file.get()));
  return SyncDirectory(files, directory);
}

}  // namespace

// FORMAT comes last when a store is made: without it there is no store, and nothing of anybody else
// may be in its place.
Status CheckDirectory(env::FileSystem* files, const std::string& directory) {
  const std::string format = FilePath(directory, FileKind::kFormat);
  KVFS_ASSIGN_OR_RETURN(const bool formatted, files->Exists(format));
  if (formatted) {
    KVFS_ASSIGN_OR_RETURN(const Bytes content, files->ReadFile(format));
    uint32_t version = 0;
    const char* begin = content.data() + std::min(kFormatPrefix.size(), content.size());
    const char* end = content.data() + content.size();
    const auto parsed = std::from_chars(begin, end, version);
    if (!content.starts_with(kFormatPrefix) || parsed.ec != std::errc() ||
        ByteView(parsed.ptr, static_cast<size_t>(end - parsed.ptr)) != "\n") {
      return Status::Corruption(format + " at 0: not the format file of a store");
    }
    if (version != kFormatVersion) {
      return Status::InvalidArgument(
          directory + " has format " + std::to_string(version) +
          " of the storage engine, but this version of kvfs reads format " +
          std::to_string(kFormatVersion));
    }
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(const auto names, files->List(directory));
  for (const std::string& name : names) {
    const auto parsed = ParseFileName(name);
    const bool begun =
        parsed && (parsed->kind == FileKind::kLock || parsed->kind == FileKind::kManifest ||
                   parsed->kind == FileKind::kCurrent || parsed->kind == FileKind::kKey ||
                   name == "CURRENT.tmp" || name == "KEY.tmp" || name == "FORMAT.tmp");
    if (!begun) {
      return Status::InvalidArgument(directory + " is not a kvfs data directory: it contains " +
                                     name + " but no FORMAT file");
    }
  }
  return Status::Ok();
}

DbImpl::DbImpl(const Options& options, const env::Env& env, std::string directory,
               std::unique_ptr<env::FileLock> lock, std::unique_ptr<HeldReserve> reserve)
    : options_(options),
      env_(env),
      directory_(std::move(directory)),
      lock_(std::move(lock)),
      reserve_(std::move(reserve)),
      arena_pool_(std::make_shared<ArenaPool>(options.memtable_bytes, env.memory)),
      block_cache_(options.block_cache_bytes, CacheShards(options.block_cache_bytes)),
      tables_(env.files, directory_, &block_cache_, kMaxOpenFiles, options.cipher),
      blob_files_(env.files, directory_, kMaxOpenFiles, options.cipher),
      versions_(
          env.files, directory_, &mutex_,
          [this] {
            debt_bytes_ = PendingCompactionBytes(*versions_.current(), options_);
            PublishView();
          },
          options.cipher),
      space_(options, env, directory_, reserve_.get()),
      blobs_(options, env, directory_, &versions_, &mutex_),
      waiters_(env.scheduler),
      sync_(env.scheduler, options_.sync_gather_micros, [this] { return SyncLogs(); }),
      deleter_(env, directory_, options.delete_bytes_per_second, versions_.obsolete_files(),
               &tasks_, [this](const FileName& file) { ForgetFile(file); }),
      tasks_(env.scheduler) {}

// Everything written is in the log already; what is not durable yet is made so, since there may be
// no next background sync.
DbImpl::~DbImpl() {
  versions_.obsolete_files()->SetListener({});
  tasks_.Close();
  compactions_.clear();
  rewrite_.reset();
  if (opened_) {
    BackgroundSyncRound();
    if (!failed_.load()) {
      blobs_.CloseCurrent();
      (void)blobs_.FinishFull();  // else the next to open the store does it
      NoteDurableEnd();
    }
    deleter_.Finish();
  }
}

// A log alone does not say where it should end: one that was cut later looks like one whose end
// never reached the disk. After a clean close the manifest knows better.
void DbImpl::NoteDurableEnd() {
  const Position last = LastPosition();
  if (options_.read_only || sync_.SyncedPosition() < last || last <= versions_.durable_sequence() ||
      last <= versions_.last_sequence()) {
    return;
  }
  VersionEdit edit;
  edit.durable_sequence = last;
  (void)versions_.Apply(std::move(edit));  // without it the store is as after a crash
}

Result<std::unique_ptr<Db>> Db::Open(const Options& options, const env::Env& env,
                                     const std::string& directory) {
  KVFS_RETURN_IF_ERROR(CheckOptions(options));
  KVFS_ASSIGN_OR_RETURN(auto lock, Claim(options, env.files, directory));
  Options complete = options;
  KVFS_ASSIGN_OR_RETURN(complete.cipher,
                        OpenCipher(env.files, directory, options.encryption_key.get()));
  env::Env own_env = env;
  std::unique_ptr<HeldReserve> reserve;
  if (options.holds_reserve && !options.read_only) {
    KVFS_ASSIGN_OR_RETURN(reserve, HeldReserve::Open(env.files, directory));
    own_env.files = reserve.get();
  }
  auto db =
      std::make_unique<DbImpl>(complete, own_env, directory, std::move(lock), std::move(reserve));
  KVFS_RETURN_IF_ERROR(db->OpenStore());
  return std::unique_ptr<Db>(std::move(db));
}

Status DbImpl::OpenStore() {
  KVFS_ASSIGN_OR_RETURN(const bool formatted, env_.files->Exists(Path(FileKind::kFormat)));
  if (!formatted) {
    if (options_.read_only) {
      return Status::NotFound(directory_ + " contains no kvfs store");
    }
    KVFS_RETURN_IF_ERROR(CreateStore());
  } else {
    KVFS_RETURN_IF_ERROR(TakeUp());
  }
  KVFS_RETURN_IF_ERROR(ReplayLogs());
  if (!options_.read_only) {
    KVFS_RETURN_IF_ERROR(formatted ? MakeDurable(&versions_, env_.files, directory_)
                                   : Status::Ok());
    // First what takes the room that recovery needs: on a full disk there may be no other.
    KVFS_RETURN_IF_ERROR(RemoveLeftovers(/*is_recovered=*/false));
    KVFS_RETURN_IF_ERROR(FinishRecovery());
    KVFS_RETURN_IF_ERROR(RemoveLeftovers(/*is_recovered=*/true));
    std::unique_lock lock(mutex_);
    const uint64_t own = OwnBytes();
    lock.unlock();
    KVFS_RETURN_IF_ERROR(space_.HoldReserve(own));
    StartBackground();
  }
  return Status::Ok();
}

Status DbImpl::CreateStore() {
  // Also where an earlier attempt made the directory and got no further.
  KVFS_RETURN_IF_ERROR(SyncDirectory(env_.files, ParentOf(directory_)));
  if (options_.cipher != nullptr) {
    KVFS_RETURN_IF_ERROR(WriteKeyFile(env_.files, directory_, options_.cipher->store_key(),
                                      *options_.encryption_key));
  } else if (Status removed = env_.files->Unlink(Path(FileKind::kKey));
             !removed.ok() && removed.code() != Code::kNotFound) {
    return removed;  // of an earlier attempt that was to be encrypted
  }
  KVFS_RETURN_IF_ERROR(versions_.StartManifest());
  return WriteFormat(directory_);
}

Status DbImpl::WriteFormat(const std::string& directory) {
  return env_.files->WriteFileAtomically(
      directory, MakeFileName(FileKind::kFormat),
      std::string(kFormatPrefix) + std::to_string(kFormatVersion) + "\n");
}

Status DbImpl::TakeUp() {
  KVFS_RETURN_IF_ERROR(versions_.Recover());
  KVFS_ASSIGN_OR_RETURN(const auto names, env_.files->List(directory_));
  std::set<uint64_t> tables;
  std::set<uint64_t> blobs;
  for (const std::string& name : names) {
    const auto file = ParseFileName(name);
    if (!file) {
      continue;
    }
    versions_.ReserveFileNumber(file->number);
    if (file->kind == FileKind::kTable) {
      tables.insert(file->number);
    } else if (file->kind == FileKind::kBlob) {
      blobs.insert(file->number);
    }
  }
  if (options_.skips_damage) {
    assert(options_.read_only && "a compaction would make the loss final");
    tables_.SkipDamage();
    return Status::Ok();
  }
  const auto check_size = [this](FileKind kind, uint64_t number, uint64_t expected) -> Status {
    KVFS_ASSIGN_OR_RETURN(const uint64_t size, env_.files->FileSize(Path(kind, number)));
    if (size != expected) {
      return Status::Corruption(Path(kind, number) + " at " + std::to_string(size) +
                                ": the file has " + std::to_string(size) + " bytes, not " +
                                std::to_string(expected));
    }
    return Status::Ok();
  };
  for (const TableList& level : versions_.current()->levels) {
    for (const auto& table : level) {
      if (!tables.contains(table->meta.number)) {
        return Status::Corruption(Path(FileKind::kTable, table->meta.number) + " is missing");
      }
      KVFS_RETURN_IF_ERROR(
          check_size(FileKind::kTable, table->meta.number, table->meta.file_bytes));
    }
  }
  for (const auto& [logical, state] : versions_.blobs()) {
    if (!blobs.contains(state.meta.physical)) {
      return Status::Corruption(Path(FileKind::kBlob, state.meta.physical) + " is missing");
    }
    if (state.meta.Finished()) {
      KVFS_RETURN_IF_ERROR(check_size(FileKind::kBlob, state.meta.physical, state.meta.file_bytes));
    }
  }
  return Status::Ok();
}

void DbImpl::StartBackground() {
  deleter_.Start();
  {
    const std::lock_guard write_lock(write_mutex_);
    ArmBackgroundSync();
  }
  opened_ = true;
  const std::lock_guard lock(mutex_);
  work_wanted_ = true;
  Schedule();
}

}  // namespace kvfs::engine
