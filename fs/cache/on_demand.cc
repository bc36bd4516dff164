#include "fs/cache/on_demand.h"

#include <algorithm>

#include "fs/cache/content_walk.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "kvcore/api/local_replica.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs {
namespace {

constexpr env::JobKind kSaveUsesJob{"cache-save", "note which files are pinned or in use"};
constexpr int64_t kSaveUsesMicros = 500'000;

// Appends what an item of the directory `home` says. `value` is null if the item was erased.
void AddEdit(Ino home, ByteView ck, std::optional<ByteView> value, TreeEdits* edits) {
  if (const std::optional<Ino> ino = keys::ParseInode(ck); ino.has_value() && value.has_value()) {
    if (Result<pb::Inode> record = DecodeInode(*value); record.ok() && S_ISREG(record->mode())) {
      edits->files.push_back(std::move(*record));
    }
  } else if (ck == keys::Alive() && value.has_value()) {
    edits->made_directories.insert(home);
  } else if (ck == keys::Grave() && value.has_value()) {
    if (const Result<pb::Inode> tombstone = DecodeInode(*value); tombstone.ok()) {
      const pb::Link& link = tombstone->sole_link();
      edits->removed_directories.push_back({link.parent(), link.name(), {home, home}});
    }
  } else if (const std::optional<keys::DentryParts> name = keys::ParseDentry(ck)) {
    const Result<pb::Dentry> entry = value.has_value() ? DecodeDentry(*value) : pb::Dentry();
    if (entry.ok()) {
      edits->names.push_back({home, Bytes(name->name), {entry->ino(), entry->home()}});
    }
  }
}

Task<Result<bool>> IsDeleted(client::ContentCache* cache, client::ContentCache::File file) {
  const Bytes ck = keys::Record({file.ino, file.home});
  KVFS_CO_ASSIGN_OR_RETURN(
      const client::ScanPage page,
      co_await cache->ScanLocal(keys::DirectoryPk(file.home), ck, ck + '\0', 1));
  if (page.items.empty()) {
    co_return true;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const pb::Inode record, DecodeInode(page.items.front().value()));
  co_return record.nlink() == 0;
}

}  // namespace

OnDemand::OnDemand(Parts parts)
    : parts_(std::move(parts)),
      cache_(parts_.client->local_replica()->cache()),
      pins_(parts_.client, parts_.env),
      uses_(parts_.client, parts_.env.clock),
      prefetcher_(parts_.client, parts_.env, parts_.jobs, &pins_, &uses_, &replaced_),
      losses_(parts_.client, parts_.env, parts_.jobs, &pins_),
      policy_{.is_pinned =
                  [this](client::ContentCache::File file) {
                    return pins_.Covers({file.ino, file.home});
                  },
              .on_commit = std::bind_front(&OnDemand::OnCommit, this),
              .on_lost =
                  [this](client::ContentCache::File file) { losses_.Check({file.ino, file.home}); },
              .is_deleted = std::bind_front(&IsDeleted, cache_),
              .new_forecast = [this] { return pins_.NewForecast(); }},
      job_(parts_.env.scheduler, parts_.jobs,
           {.kind = kSaveUsesJob,
            .pass = [this] { return Save(); },
            .pause_micros = kSaveUsesMicros,
            .begin = env::BackgroundJob::Begin::kOnRequest}) {}

Task<Status> OnDemand::Start() {
  KVFS_CO_RETURN_IF_ERROR(pins_.Load());
  // 0.3 did not note who holds a pinned name, which must be known before any rename arrives.
  pb::Pins pins = pins_.Get();
  if (parts_.client->local_replica()->connectivity() != 0 &&
      std::ranges::any_of(pins.pins(), [](const auto& pin) { return pin.directory().empty(); })) {
    pins = co_await CurrentPins();
  }
  losses_.Start();
  co_await cache_->SetPolicy(&policy_);
  CheckKeptFiles();  // the previous process may have ended before it fetched them
  RunUpkeep();
  co_return Status::Ok();
}

Task<void> OnDemand::Stop() {
  job_.Interrupt();
  co_await cache_->SetPolicy(nullptr);
  co_await prefetcher_.Stop();
  co_await losses_.Stop();
  co_await job_.Stop();
  const env::PassResult saved = co_await Save();
  env::Job(parts_.jobs, kSaveUsesJob).Report(saved.status(), 0);
}

void OnDemand::RunUpkeep() {
  if (cache_->is_on()) {
    prefetcher_.Resume();
  } else {
    pins_.ForgetDirectories();  // a full machine does not follow their moves
  }
  losses_.Resume();
  if (has_save_failed_) {
    SaveSoon();
  }
}

void OnDemand::CheckKeptFiles() {
  if (cache_->is_on()) {
    for (const client::ContentCache::File& file : cache_->KeptFiles()) {
      prefetcher_.Check({file.ino, file.home});
    }
  }
}

void OnDemand::SaveSoon() { job_.RunIn(kSaveUsesMicros); }

Task<env::PassResult> OnDemand::Save() {
  Status saved = co_await pins_.Save();
  env::KeepWorst(&saved, cache_->SaveUses());
  has_save_failed_ = !saved.ok();
  co_return env::CheckedUnless(saved);
}

Task<Errno> OnDemand::BeforeOpen(InodeRef ref, int flags, int32_t pid) {
  if (!cache_->is_on() || ref.ino == ref.home) {
    co_return Errno();
  }
  if (uses_.NoteReopen(ref.ino)) {
    SaveSoon();
    co_return Errno();
  }
  const auto file = co_await LoadInode(parts_.client, ref, Freshness::kRecent);
  if (!file.ok()) {
    co_return Errno();  // the open meets the error itself, and knows what it means
  }
  if (is_barred_ && (flags & O_TRUNC) == 0 && is_barred_(pid)) {
    const Result<uint64_t> absent = co_await AbsentBytes(parts_.client, &*file);
    co_return !absent.ok() ? ToErrno(absent.status()) : *absent > 0 ? Errno(EACCES) : Errno();
  }
  const Status noted = uses_.NoteOpen(file->record);
  SaveSoon();
  co_return ToErrno(noted);
}

void OnDemand::FollowPins(const TreeEdits& edits) {
  if (pins_.empty()) {
    return;
  }
  bool has_moves = pins_.Follow(edits.names);
  for (const pb::Inode& file : edits.files) {
    if (HasChunks(file)) {
      prefetcher_.Check({file.ino(), file.home()});
    }
  }
  for (const NameChange& name : edits.names) {
    if (name.inode.ino == 0) {
      cache_->Reconsider();
    } else if (name.inode.ino == name.inode.home) {
      pins_.ForgetDirectories();
      prefetcher_.Check(name.inode);
      has_moves = true;
    }
  }
  if (has_moves) {
    prefetcher_.CheckPinNames();
  }
}

void OnDemand::OnCommit(const client::Commit& commit) {
  TreeEdits edits;
  for (const client::Txn& txn : commit.txns) {
    const std::optional<Ino> home = keys::HomeOfPk(txn.pk);
    for (size_t i = 0; home.has_value() && i < txn.writes.size(); ++i) {
      const client::Write& write = txn.writes[i];
      const bool is_put = write.kind == client::Write::Kind::kPut;
      AddEdit(*home, write.ck, is_put ? std::optional<ByteView>(write.value) : std::nullopt,
              &edits);
    }
  }
  FollowPins(edits);
  uses_.FollowOwn(edits, commit);
  SaveSoon();
}

void OnDemand::OnChanges(const std::vector<client::Change>& changes) {
  const bool is_anything =
      std::ranges::any_of(changes, [](const client::Change& change) { return change.pk.empty(); });
  if (is_anything) {
    losses_.CheckAll();
    CheckKeptFiles();
  }
  if (!cache_->is_on()) {
    return;
  }
  TreeEdits edits;
  for (const client::Change& change : changes) {
    const std::optional<Ino> home = change.pk.empty() ? kRootIno : keys::HomeOfPk(change.pk);
    if (home.has_value() && change.cks.empty()) {
      pins_.ForgetDirectories();
      prefetcher_.CheckBornIn(*home);
    }
    for (size_t i = 0; home.has_value() && i < change.values.size(); ++i) {
      AddEdit(*home, change.cks[i], change.values[i], &edits);
    }
  }
  FollowPins(edits);
  std::vector<InodeRef> to_fetch;
  if (const Status followed = uses_.FollowForeign(edits, &to_fetch); !followed.ok()) {
    env::Job(parts_.jobs, kSaveUsesJob).Report(followed, kSaveUsesMicros);
  }
  replaced_.Follow(edits, &to_fetch);
  for (const pb::Inode& file : edits.files) {
    if (file.content().tree_depth() > 0) {
      to_fetch.push_back({file.ino(), file.home()});
    }
  }
  for (const InodeRef& file : to_fetch) {
    prefetcher_.Check(file);
  }
  SaveSoon();
}

Task<pb::Pins> OnDemand::CurrentPins() {
  const Status reconciled = co_await pins_.Reconcile();
  if (!reconciled.ok()) {
    prefetcher_.CheckPinNames();  // which tries again, and reports the error
  }
  co_return pins_.Get();
}

Task<Result<OnDemand::Presence>> OnDemand::PresenceOf(std::vector<InodeRef> roots) {
  Presence presence;
  const FileVisitor count = [&](const std::vector<LoadedInode>* files) -> Task<Status> {
    for (const LoadedInode& file : *files) {
      presence.bytes += file.record.size();
      if (HasChunks(file.record)) {
        KVFS_CO_ASSIGN_OR_RETURN(const uint64_t absent, co_await AbsentBytes(parts_.client, &file));
        KVFS_CO_ASSIGN_OR_RETURN(const uint64_t unsent,
                                 cache_->UnsentBytesOf({file.ref.home, file.ref.ino}));
        presence.absent_bytes += absent;
        presence.unsent_bytes += unsent;
      }
    }
    co_return Status::Ok();
  };
  if (roots.size() == 1) {
    KVFS_CO_ASSIGN_OR_RETURN(presence.is_pinned, co_await pins_.Covers(roots[0]));
  }
  const Status counted = co_await VisitFiles(parts_.client, std::move(roots), &count, job_.stop());
  KVFS_CO_RETURN_IF_ERROR(counted);
  co_return presence;
}

Task<Result<Bytes>> OnDemand::Describe(InodeRef ref) {
  if (ref.ino == ref.home) {  // reading an attribute must not walk a tree
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_pinned, co_await pins_.Covers(ref));
    co_return Bytes(is_pinned ? "directory,pinned" : "directory");
  }
  const std::vector<InodeRef> roots(1, ref);
  KVFS_CO_ASSIGN_OR_RETURN(const Presence presence, co_await PresenceOf(roots));
  Bytes words = presence.absent_bytes == 0               ? "all"
                : presence.absent_bytes < presence.bytes ? "part"
                                                         : "none";
  words += presence.is_pinned ? ",pinned" : "";
  words += presence.unsent_bytes > 0 ? ",unsent" : "";
  co_return words;
}

Task<Status> OnDemand::Pin(std::vector<pb::Pin> pins) {
  const std::function<void(pb::Pins*)> add = [&](pb::Pins* all) {
    RemovePins(pins, all);
    all->mutable_pins()->Add(pins.begin(), pins.end());
  };
  const Status saved = co_await pins_.Update(add);
  prefetcher_.Hurry();
  co_return saved;
}

Task<Status> OnDemand::Unpin(std::vector<pb::Pin> pins) {
  const std::function<void(pb::Pins*)> remove = [&](pb::Pins* all) { RemovePins(pins, all); };
  const Status saved = co_await pins_.Update(remove);
  prefetcher_.Hurry();  // it may be failing for what is no longer wanted
  co_return saved;
}

Task<Status> OnDemand::Seed(InodeRef ref, std::function<Bytes(uint64_t, uint32_t)> read) {
  const FsResult<LoadedInode> file = co_await LoadInode(parts_.client, ref);
  if (!file.ok() || !S_ISREG(file->record.mode()) || !cache_->is_on()) {
    co_return Status::Ok();  // what is left out is fetched later
  }
  const uint32_t chunk_bytes = parts_.client->info().chunk_bytes;
  const ChunkVisitor seed = [&](const std::vector<FileChunk>* chunks) -> Task<Status> {
    for (const FileChunk& chunk : *chunks) {
      KVFS_CO_RETURN_IF_ERROR(job_.is_stopping() ? Status::Unavailable("the mount is stopping")
                                                 : Status::Ok());
      Bytes bytes =
          chunk.ref.level == 0 ? read(chunk.ref.position * chunk_bytes, chunk_bytes) : Bytes();
      bytes.resize(bytes.find_last_not_of('\0') + 1);  // a chunk ends with its last other byte
      if (!bytes.empty() && Sha256(bytes) == chunk.id) {
        const Status stored = co_await cache_->Store(chunk.id, chunk.ref, std::move(bytes));
        KVFS_CO_RETURN_IF_ERROR(stored);
      }
    }
    co_return Status::Ok();
  };
  co_return co_await VisitChunks(parts_.client, &*file, 0, &seed, AbsentNodes::kRead);
}

Task<Result<uint64_t>> OnDemand::Evict(std::vector<InodeRef> roots) {
  uint64_t evicted = 0;
  const FileVisitor evict = [&](const std::vector<LoadedInode>* files) -> Task<Status> {
    std::vector<client::ContentCache::File> unused;
    for (const LoadedInode& file : *files) {
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_pinned, co_await pins_.Covers(file.ref));
      if (is_pinned || parts_.is_dirty(file.ref.ino)) {
        continue;
      }
      uses_.StopKeeping(file.ref.ino);
      if (HasChunks(file.record)) {
        unused.push_back({file.ref.home, file.ref.ino});
      }
    }
    KVFS_CO_ASSIGN_OR_RETURN(const uint64_t bytes, co_await cache_->Evict(unused));
    evicted += bytes;
    for (size_t i = 0; bytes > 0 && i < unused.size(); ++i) {
      co_await parts_.drop_pages(unused[i].ino);  // so that the next read caches the file again
    }
    co_return Status::Ok();
  };
  const Status visited = co_await VisitFiles(parts_.client, std::move(roots), &evict, job_.stop());
  SaveSoon();
  KVFS_CO_RETURN_IF_ERROR(visited);
  co_return evicted;
}

}  // namespace kvfs::fs
