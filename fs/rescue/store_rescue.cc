#include "fs/rescue/store_rescue.h"

#include <cassert>

#include "fs/rescue/burst_rescue.h"
#include "fs/rescue/rescued_paths.h"
#include "fs/rescue/unsent_audit.h"
#include "fs/tree/facts.pb.h"
#include "kvcore/base/hash.h"
#include "kvcore/engine/rescue/damaged_engine.h"
#include "kvcore/engine/rescue/damaged_log.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/sync/rescued_records.h"
#include "kvcore/journal/vault/archive.h"
#include "kvcore/journal/vault/notes.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/node/store/engine_local_store.h"
#include "kvcore/proto/vault.pb.h"

namespace kvfs::fs {
namespace {

bool HasKind(ByteView key, replication::KeyKind kind) {
  const auto parsed = replication::ParseKey(key, /*check_place=*/false);
  return parsed.ok() && parsed->kind == kind;
}

// Only chunks are stored as blobs, which come without a key.
bool IsChunk(ByteView key) { return key.empty() || HasKind(key, replication::KeyKind::kChunkData); }

std::optional<journal::pb::Record> UsableRecord(ByteView key, ByteView value) {
  if (!key.starts_with(journal::TablePrefix(journal::Table::kRecord))) {
    return std::nullopt;
  }
  Result<journal::pb::Record> record = journal::ParseRecord(value);
  if (!record.ok() || !record->is_for_tree()) {
    return std::nullopt;
  }
  return std::move(*record);
}

void AddSavedFiles(const journal::pb::Record& record, std::set<Ino>* files) {
  pb::FactChanges facts;
  if (!facts.ParseFromString(record.facts())) {
    return;
  }
  for (const pb::FactChanges::OfInode& inode : facts.inodes()) {
    for (const pb::FactChange& change : inode.changes()) {
      if (change.fact().kind() == pb::Fact::CONTENT && !change.only_removes()) {
        files->insert(inode.ino());
      }
    }
  }
}

// The new store.
class StoreRescue {
 public:
  StoreRescue(engine::Db* to, Waiter wait) : store_(to), wait_(std::move(wait)) {}

  Status Put(ByteView key, ByteView value) {
    return Write(replication::WriteOf(Bytes(key), Bytes(value)), value.size());
  }

  Status Erase(ByteView key) { return Write(replication::WriteOf(Bytes(key), std::nullopt), 0); }

  Result<bool> HasChunk(const replication::ChunkId& id) {
    return store_.Contains(replication::ChunkDataKey(id));
  }

  Result<bool> HasRecord(const journal::pb::Record& record) {
    return store_.Contains(journal::RescuedKey(record));
  }

  // Visits the records that were put under their journal::RescuedKey(), in that order.
  Status ForEachRecord(const std::function<void(const journal::pb::Record&)>& visit) {
    const Bytes table = journal::TablePrefix(journal::Table::kRescued);
    const auto rows = store_.Scan(table, replication::PrefixEnd(table));
    for (; rows->Valid(); rows->Next()) {
      KVFS_ASSIGN_OR_RETURN(const journal::pb::Record record, journal::ParseRecord(rows->value()));
      visit(record);
    }
    return rows->status();
  }

  // Needs the keys in order, because the references follow their bytes. A chunk that only history
  // holds stays behind.
  Status TakeReferencedChunk(ByteView key, ByteView value) {
    if (IsChunk(key)) {
      id_ = Sha256(value);
      unreferenced_ = Bytes(value);
      return Status::Ok();
    }
    const auto [first, end] = replication::ChunkRefRange(id_);
    if (key < first || key >= end || key == replication::ChunkHoldKey(id_)) {
      return Status::Ok();
    }
    if (unreferenced_.has_value()) {
      KVFS_RETURN_IF_ERROR(PutChunk(id_, *unreferenced_));
      unreferenced_.reset();
    }
    return Put(key, value);
  }

  // A chunk is named by its bytes, so it needs no key. The file that names it adds the reference
  // later. If no file does, nothing ever frees it, and so it is taken only if it may be the last.
  Status TakeLooseChunk(ByteView key, ByteView value, const IsChunkElsewhere& is_elsewhere) {
    if (!IsChunk(key)) {
      return Status::Ok();
    }
    const replication::ChunkId id = Sha256(value);
    KVFS_ASSIGN_OR_RETURN(const bool is_here, HasChunk(id));
    return is_here || is_elsewhere(id) ? Status::Ok() : PutChunk(id, value);
  }

  Status Sync() { return wait_(store_.Sync(store_.LastPosition())); }

 private:
  Status Write(replication::StoreWrite write, uint64_t bytes) {
    KVFS_RETURN_IF_ERROR(wait_(store_.Admit(bytes)));
    return store_.Apply({std::move(write)}, {}).status();
  }

  Status PutChunk(const replication::ChunkId& id, ByteView bytes) {
    assert(id == Sha256(bytes) && "a rescue never stores damaged bytes under a good name");
    replication::StoreWrite write;
    write.kind = replication::StoreWrite::Kind::kPutLarge;
    write.key = replication::ChunkDataKey(id);
    write.large = bytes;
    return Write(std::move(write), bytes.size());
  }

  node::EngineLocalStore store_;
  const Waiter wait_;
  replication::ChunkId id_{};          // of the last chunk that was read
  std::optional<Bytes> unreferenced_;  // its bytes, until they are written
};

// The rescue of a synced folder's store.
class SharedRescue {
 public:
  SharedRescue(const engine::Options& options, env::Env env, const Waiter& wait, std::string from,
               engine::Db* to, IsChunkElsewhere is_elsewhere)
      : options_(options),
        env_(env),
        from_(std::move(from)),
        to_(to, wait),
        is_elsewhere_(std::move(is_elsewhere)) {}

  Result<UnsentLoss> Run() {
    KVFS_RETURN_IF_ERROR(Copy());
    KVFS_RETURN_IF_ERROR(TakeListedVaults());
    KVFS_RETURN_IF_ERROR(TakeBurst());
    KVFS_RETURN_IF_ERROR(to_.ForEachRecord(std::bind_front(&UnsentAudit::AddRecord, &audit_)));
    const UnsentAudit::Findings findings = audit_.Finish();
    KVFS_ASSIGN_OR_RETURN(UnsentLoss loss, Describe(findings));
    // To the new store they are unreadable too, so it first looks for them on the other machines.
    for (const Bytes& key : findings.withdrawn) {
      KVFS_RETURN_IF_ERROR(to_.Erase(key));
    }
    KVFS_RETURN_IF_ERROR(to_.Sync());
    return loss;
  }

 private:
  Status Copy() {
    const auto take_key = [this](ByteView key, ByteView value) {
      KVFS_RETURN_IF_ERROR(TakePins(key, value));
      KVFS_RETURN_IF_ERROR(TakeVault(key, value));
      KVFS_RETURN_IF_ERROR(TakeJournal(key, value));
      return to_.TakeReferencedChunk(key, value);
    };
    KVFS_ASSIGN_OR_RETURN(const std::string obstacle,
                          engine::ForEachReadableKey(options_, env_, from_, take_key));
    const auto on_gap = [this](const engine::LogGap& gap) {
      has_gap_ = true;
      audit_.AddGap(gap);
      return Status::Ok();
    };
    KVFS_RETURN_IF_ERROR(engine::ReplayDamagedLogs(
        options_, env_, from_,
        {.on_write = std::bind_front(&SharedRescue::TakeLogged, this), .on_gap = on_gap}));
    KVFS_ASSIGN_OR_RETURN(const bool has_lost_keys, engine::HasLostKeys(options_, env_, from_));
    has_gap_ = has_gap_ || has_lost_keys;
    if (!has_lost_keys && !has_unreplayed_writes_) {
      return Status::Ok();
    }
    return engine::ForEachStoredValue(options_, env_, from_, [&](ByteView key, ByteView value) {
      KVFS_RETURN_IF_ERROR(TakeVault(key, value));
      if (!obstacle.empty()) {
        KVFS_RETURN_IF_ERROR(TakeJournal(key, value));
      }
      return to_.TakeLooseChunk(key, value, is_elsewhere_);
    });
  }

  // A burst that cannot be sealed is left to the audit, which reports it as lost.
  Status TakeBurst() {
    const std::optional<journal::pb::Record> unsealed = audit_.FindUnsealed();
    // The engine would show only a part of the burst, and a peer may have the seal of all of it.
    if (!unsealed.has_value() || has_gap_ || has_unreplayed_writes_) {
      return Status::Ok();
    }
    const Result<journal::pb::Record> seal = SealDamagedBurst(options_, env_, from_, *unsealed);
    if (!seal.ok()) {
      return Status::Ok();
    }
    KVFS_ASSIGN_OR_RETURN(const bool is_readable, to_.HasRecord(*seal));
    return is_readable ? Status::Ok()
                       : to_.Put(journal::RescuedKey(*seal), seal->SerializeAsString());
  }

  Status TakePins(ByteView key, ByteView value) {
    const bool has_pins = key == journal::CacheStateKey(journal::CacheState::kPins);
    return has_pins ? to_.Put(key, value) : Status::Ok();
  }

  // The damage may uncover a vault that the user has removed, so it is kept only as a reminder.
  Status TakeVault(ByteView key, ByteView value) {
    journal::vault::pb::Attachment attachment;
    if (!key.starts_with(vaults_prefix_) || !attachment.ParseFromString(Bytes(value))) {
      return Status::Ok();
    }
    attachment.clear_own_key();
    return to_.Put(key, attachment.SerializeAsString());
  }

  // The damage may have hit the notes, or this list. Either is enough.
  Status TakeListedVaults() {
    namespace vault = journal::vault;
    const Result<std::string> saved =
        env_.files->ReadFile(from_ + "/" + vault::kAttachmentsFileName);
    vault::pb::Attachments listed;
    if (!saved.ok() || !listed.ParseFromString(*saved)) {
      return Status::Ok();
    }
    for (const vault::pb::Attachment& attachment : listed.attachments()) {
      KVFS_RETURN_IF_ERROR(TakeVault(vault::AttachmentKey(vault::VaultIdOf(attachment.root())),
                                     attachment.SerializeAsString()));
    }
    return Status::Ok();
  }

  Status TakeJournal(ByteView key, ByteView value) {
    audit_.AddKey(key, value);
    const std::optional<journal::pb::Record> record = UsableRecord(key, value);
    return record.has_value() ? to_.Put(journal::RescuedKey(*record), value) : Status::Ok();
  }

  Status TakeLogged(const engine::BatchReader::Entry& write, bool is_replayed) {
    has_unreplayed_writes_ = has_unreplayed_writes_ || !is_replayed;
    if (write.type != engine::EntryType::kValue) {
      audit_.EraseKey(write.key);
      return Status::Ok();
    }
    if (const auto record = UsableRecord(write.key, write.value); record.has_value()) {
      audit_.AddLoggedRecord(*record);
    }
    if (is_replayed) {
      audit_.AddKey(write.key, write.value);  // a later burst may have reused the key of a commit
      return Status::Ok();
    }
    KVFS_RETURN_IF_ERROR(TakePins(write.key, write.value));
    KVFS_RETURN_IF_ERROR(TakeVault(write.key, write.value));
    return TakeJournal(write.key, write.value);
  }

  Result<UnsentLoss> Describe(const UnsentAudit::Findings& findings) {
    UnsentLoss loss{.changes = findings.lost_changes,
                    .is_end_lost = findings.is_end_lost,
                    .after_millis = findings.lost_after_millis,
                    .lost = {},
                    .doubtful = {}};
    std::set<Ino> lost = findings.unfilled;
    // A seal holds other files too, and they go with it.
    KVFS_RETURN_IF_ERROR(to_.ForEachRecord([&](const journal::pb::Record& record) {
      if (findings.withdrawn.contains(journal::RescuedKey(record))) {
        AddSavedFiles(record, &lost);
      }
    }));
    for (const auto& [id, file] : findings.new_chunks) {
      KVFS_ASSIGN_OR_RETURN(const bool is_here, to_.HasChunk(id));
      if (!is_here && !lost.contains(file) && !is_elsewhere_(id)) {
        lost.insert(file);
      }
    }
    std::set<Ino> files = lost;
    files.insert_range(findings.mentioned);
    if (files.empty()) {
      return loss;
    }
    RescuedPaths paths(files);
    KVFS_RETURN_IF_ERROR(ReadPaths(&paths));
    for (const journal::pb::Record& commit : findings.lost_commits) {
      paths.AddCommit(commit);
    }
    for (const Ino file : files) {
      if (const std::optional<std::string> path = paths.PathOf(file); path.has_value()) {
        (lost.contains(file) ? loss.lost : loss.doubtful).insert(*path);
      }
    }
    return loss;
  }

  // The records come first, since they have only some places, but need no manifest.
  Status ReadPaths(RescuedPaths* paths) {
    KVFS_RETURN_IF_ERROR(to_.ForEachRecord(std::bind_front(&RescuedPaths::AddRecord, paths)));
    const Bytes tree = journal::TablePrefix(journal::Table::kTreeItem);
    const auto add = [&](ByteView key, ByteView value) {
      if (key.starts_with(tree)) {
        paths->AddItem(key, value);
      }
      return Status::Ok();
    };
    KVFS_RETURN_IF_ERROR(engine::ForEachReadableKey(options_, env_, from_, add, tree).status());
    const auto on_write = [&add](const engine::BatchReader::Entry& write, bool is_replayed) {
      return is_replayed ? Status::Ok() : add(write.key, write.value);
    };
    const auto on_gap = [](const engine::LogGap& /*gap*/) { return Status::Ok(); };
    return engine::ReplayDamagedLogs(options_, env_, from_,
                                     {.on_write = on_write, .on_gap = on_gap});
  }

  const engine::Options& options_;
  const env::Env env_;
  const std::string from_;
  StoreRescue to_;
  const IsChunkElsewhere is_elsewhere_;
  const Bytes vaults_prefix_ = journal::vault::AttachmentKey({});
  UnsentAudit audit_;
  bool has_unreplayed_writes_ = false;
  bool has_gap_ = false;  // in the logs or the tables
};

// Applies the items that follow damage in the logs.
Result<std::vector<LostCommits>> RescueLoggedItems(const engine::Options& options, env::Env env,
                                                   const std::string& from, StoreRescue* to) {
  std::vector<LostCommits> gaps;
  RecentFiles recent;
  const auto on_write = [&](const engine::BatchReader::Entry& write, bool is_replayed) {
    if (!HasKind(write.key, replication::KeyKind::kItem)) {
      return Status::Ok();
    }
    const auto [pk, ck] = replication::SplitItemKey(write.key);
    if (const auto inode = InodeOfItem(pk, ck); inode.has_value() && inode->ino != inode->home) {
      recent.Add(*inode);
    }
    if (is_replayed) {
      return Status::Ok();
    }
    return write.type == engine::EntryType::kValue ? to->Put(write.key, write.value)
                                                   : to->Erase(write.key);
  };
  const auto on_gap = [&](const engine::LogGap& gap) {
    gaps.push_back(
        {.count = gap.batches, .before = recent, .mentioned = InodesMentionedIn(gap.bytes)});
    return Status::Ok();
  };
  KVFS_RETURN_IF_ERROR(
      engine::ReplayDamagedLogs(options, env, from, {.on_write = on_write, .on_gap = on_gap}));
  return gaps;
}

}  // namespace

Result<UnsentLoss> RescueStore(const engine::Options& options, env::Env env, const Waiter& wait,
                               const std::string& from, const std::string& to,
                               const IsChunkElsewhere& is_elsewhere) {
  KVFS_ASSIGN_OR_RETURN(const auto fresh, engine::Db::Open(options, env, to));
  return SharedRescue(options, env, wait, from, fresh.get(), is_elsewhere).Run();
}

Result<std::vector<LostCommits>> RescueItems(const engine::Options& options, env::Env env,
                                             const Waiter& wait, const std::string& from,
                                             const std::string& to) {
  KVFS_ASSIGN_OR_RETURN(const auto fresh, engine::Db::Open(options, env, to));
  StoreRescue rescue(fresh.get(), wait);
  const auto take_item = [&rescue](ByteView key, ByteView value) {
    return HasKind(key, replication::KeyKind::kItem) ? rescue.Put(key, value) : Status::Ok();
  };
  KVFS_ASSIGN_OR_RETURN(const std::string obstacle,
                        engine::ForEachReadableKey(options, env, from, take_item));
  if (!obstacle.empty()) {
    KVFS_RETURN_IF_ERROR(engine::ForEachNewestValue(options, env, from, take_item));
  }
  KVFS_ASSIGN_OR_RETURN(std::vector<LostCommits> gaps,
                        RescueLoggedItems(options, env, from, &rescue));
  const IsChunkElsewhere never = [](const replication::ChunkId& /*id*/) { return false; };
  KVFS_RETURN_IF_ERROR(engine::ForEachStoredValue(
      options, env, from,
      [&](ByteView key, ByteView value) { return rescue.TakeLooseChunk(key, value, never); }));
  KVFS_RETURN_IF_ERROR(rescue.Sync());
  return gaps;
}

}  // namespace kvfs::fs
