#include "kvcore/engine/rescue/damaged_engine.h"

#include <algorithm>
#include <map>

#include "kvcore/engine/blob/blob_cache.h"
#include "kvcore/engine/db/store_key.h"
#include "kvcore/engine/rescue/damaged_log.h"
#include "kvcore/engine/rescue/open_damaged.h"
#include "kvcore/engine/table/table_cache.h"
#include "kvcore/engine/util/file_names.h"
#include "kvcore/engine/util/internal_key.h"

namespace kvfs::engine {
namespace {

struct StoredEntry {
  ByteView key{};  // a blob does not know it
  uint64_t sequence = 0;
  EntryType type = EntryType::kValue;
  ByteView value{};
};
using EntryVisitor = std::function<Status(const StoredEntry& entry)>;

// Each method passes over what it cannot read, and returns only the visitor's errors.
class EngineFileReader {
 public:
  EngineFileReader(env::FileSystem* files, const std::string& directory,
                   const std::shared_ptr<const Cipher>& cipher, EntryVisitor visit)
      : files_(files),
        directory_(directory),
        cipher_(cipher),
        visit_(std::move(visit)),
        tables_(files, directory, &blocks_, kOpenFiles, cipher),
        blobs_(files, directory, kOpenFiles, cipher) {}

  Status Visit(const FileName& file) {
    switch (file.kind) {
      case FileKind::kTable:
        return VisitTable(file.number);
      case FileKind::kLog:
        return VisitLog(file.number);
      case FileKind::kBlob:
        return VisitBlobs(file.number);
      default:
        return Status::Ok();
    }
  }

 private:
  static constexpr size_t kOpenFiles = 16;
  static constexpr uint64_t kBlockCacheBytes = 4U << 20;

  Status VisitTable(uint64_t number) {
    const auto table = tables_.Get(number);
    if (!table.ok()) {
      return Status::Ok();
    }
    const auto entries = (*table)->NewIterator(/*fill_cache=*/false, /*skips_damage=*/true);
    for (entries->SeekToFirst(); entries->Valid(); entries->Next()) {
      const ByteView key = entries->key();
      KVFS_RETURN_IF_ERROR(visit_({UserKey(key), Sequence(key), TypeOf(key), entries->value()}));
    }
    return Status::Ok();
  }

  Status VisitLog(uint64_t number) {
    Status visited;
    const auto on_batch = [&](const LogPayload& payload) {
      uint64_t sequence = payload.first_sequence;
      for (BatchReader batch(payload.batch); visited.ok() && batch.Next(); ++sequence) {
        visited = visit_({batch.entry().key, sequence, batch.entry().type, batch.entry().value});
      }
      return visited;
    };
    const auto on_gap = [](const LogGap& /*gap*/) { return Status::Ok(); };
    (void)WalkLog(files_, directory_, number, cipher_, {.on_batch = on_batch, .on_gap = on_gap})
        .ok();  // as the class says
    return visited;
  }

  Status VisitBlobs(uint64_t number) {
    const auto opened = blobs_.Get(number);
    if (!opened.ok()) {
      return Status::Ok();
    }
    const BlobFile& file = **opened;
    for (const BlobIndex::Entry& entry : file.index().Entries()) {
      // The record's head has all that the lost pointer had.
      const Result<Bytes> record = file.ReadRecord(entry.ordinal);
      BlobRecordHead head;
      if (!record.ok() || !DecodeBlobRecordHead(*record, file.id().salt, entry.offset, &head)) {
        continue;
      }
      const Result<Bytes> value = file.Read({.file = file.id().logical,
                                             .ordinal = entry.ordinal,
                                             .raw_size = head.raw_size,
                                             .stored_size = head.stored_size});
      if (value.ok()) {
        KVFS_RETURN_IF_ERROR(visit_({.value = *value}));
      }
    }
    return Status::Ok();
  }

  env::FileSystem* const files_;
  const std::string directory_;
  const std::shared_ptr<const Cipher> cipher_;
  const EntryVisitor visit_;
  BlockCache blocks_{kBlockCacheBytes, 1};
  TableCache tables_;
  BlobFileCache blobs_;
};

Status ForEachStoredEntry(const Options& options, env::Env env, const std::string& directory,
                          std::initializer_list<FileKind> kinds, const EntryVisitor& visit) {
  KVFS_ASSIGN_OR_RETURN(const auto cipher,
                        OpenCipher(env.files, directory, options.encryption_key.get()));
  KVFS_ASSIGN_OR_RETURN(const auto names, env.files->List(directory));
  EngineFileReader reader(env.files, directory, cipher, visit);
  for (const std::string& name : names) {
    const std::optional<FileName> file = ParseFileName(name);
    if (file.has_value() && std::ranges::contains(kinds, file->kind)) {
      KVFS_RETURN_IF_ERROR(reader.Visit(*file));
    }
  }
  return Status::Ok();
}

}  // namespace

Result<std::string> ForEachReadableKey(Options options, env::Env env, const std::string& directory,
                                       const ValueVisitor& visit, ByteView prefix) {
  options.skips_damage = true;
  const auto db = OpenDamaged(options, env, directory);
  if (db.status().code() == Code::kCorruption) {
    return db.status().message();
  }
  KVFS_RETURN_IF_ERROR(db.status());
  const auto entries = (*db)->NewIterator({.fill_cache = false});
  for (entries->Seek(prefix); entries->Valid() && entries->key().starts_with(prefix);) {
    const Bytes key(entries->key());
    const ByteView value = entries->value();
    if (entries->status().ok()) {
      KVFS_RETURN_IF_ERROR(visit(key, value));
      entries->Next();
    } else {  // a large value is damaged
      entries->Seek(key + '\0');
    }
  }
  KVFS_RETURN_IF_ERROR(entries->status());
  return std::string();
}

Result<bool> HasLostKeys(const Options& options, env::Env env, const std::string& directory) {
  const auto db = OpenDamaged(options, env, directory);
  if (const Code code = db.status().code(); code == Code::kCorruption || code == Code::kIoError) {
    return true;
  }
  KVFS_RETURN_IF_ERROR(db.status());
  const auto entries = (*db)->NewIterator({.fill_cache = false});
  entries->SeekToFirst();
  while (entries->Valid()) {
    entries->Next();
  }
  return !entries->status().ok() || !(*db)->GetStats().background_error.ok();
}

Status ForEachStoredValue(const Options& options, env::Env env, const std::string& directory,
                          const ValueVisitor& visit) {
  const auto take_value = [&visit](const StoredEntry& entry) {
    return entry.type == EntryType::kValue ? visit(entry.key, entry.value) : Status::Ok();
  };
  return ForEachStoredEntry(options, env, directory,
                            {FileKind::kTable, FileKind::kLog, FileKind::kBlob}, take_value);
}

// Two walks, so that only the keys need to fit into memory.
Status ForEachNewestValue(const Options& options, env::Env env, const std::string& directory,
                          const ValueVisitor& visit) {
  const std::initializer_list<FileKind> with_keys = {FileKind::kTable, FileKind::kLog};
  std::map<Bytes, uint64_t, std::less<>> newest;
  const auto note_sequence = [&newest](const StoredEntry& entry) {
    uint64_t& sequence = newest[Bytes(entry.key)];
    sequence = std::max(sequence, entry.sequence);
    return Status::Ok();
  };
  KVFS_RETURN_IF_ERROR(ForEachStoredEntry(options, env, directory, with_keys, note_sequence));
  const auto take_newest = [&](const StoredEntry& entry) {
    const auto found = newest.find(entry.key);
    if (found == newest.end() || found->second != entry.sequence) {
      return Status::Ok();
    }
    newest.erase(found);  // a table may have the same entry as a log
    return entry.type == EntryType::kValue ? visit(entry.key, entry.value) : Status::Ok();
  };
  return ForEachStoredEntry(options, env, directory, with_keys, take_newest);
}

}  // namespace kvfs::engine
