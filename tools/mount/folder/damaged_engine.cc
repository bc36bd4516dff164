#include "tools/mount/folder/damaged_engine.h"

#include "kvcore/engine/blob/blob_cache.h"
#include "kvcore/engine/db/db.h"
#include "kvcore/engine/db/store_key.h"
#include "kvcore/engine/table/table_cache.h"
#include "kvcore/engine/util/file_names.h"
#include "kvcore/engine/util/internal_key.h"
#include "tools/mount/folder/damaged_log.h"

namespace kvfs::tools {
namespace {

// Each method passes over what it cannot read, and returns only the visitor's errors.
class EngineFileReader {
 public:
  EngineFileReader(env::FileSystem* files, const std::string& directory,
                   const std::shared_ptr<const engine::Cipher>& cipher, ValueVisitor visit)
      : files_(files),
        directory_(directory),
        cipher_(cipher),
        visit_(std::move(visit)),
        tables_(files, directory, &blocks_, kOpenFiles, cipher),
        blobs_(files, directory, kOpenFiles, cipher) {}

  Status Visit(const engine::FileName& file) {
    switch (file.kind) {
      case engine::FileKind::kTable:
        return VisitTable(file.number);
      case engine::FileKind::kLog:
        return VisitLog(file.number);
      case engine::FileKind::kBlob:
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
      if (engine::TypeOf(entries->key()) == engine::EntryType::kValue) {
        KVFS_RETURN_IF_ERROR(visit_(engine::UserKey(entries->key()), entries->value()));
      }
    }
    return Status::Ok();
  }

  Status VisitLog(uint64_t number) {
    Status visited;
    const auto on_batch = [&](const engine::LogPayload& payload) {
      for (engine::BatchReader batch(payload.batch); visited.ok() && batch.Next();) {
        if (batch.entry().type == engine::EntryType::kValue) {
          visited = visit_(batch.entry().key, batch.entry().value);
        }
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
    const engine::BlobFile& file = **opened;
    for (const engine::BlobIndex::Entry& entry : file.index().Entries()) {
      // The record's head has all that the lost pointer had.
      const Result<Bytes> record = file.ReadRecord(entry.ordinal);
      engine::BlobRecordHead head;
      if (!record.ok() || !DecodeBlobRecordHead(*record, file.id().salt, entry.offset, &head)) {
        continue;
      }
      const Result<Bytes> value = file.Read({.file = file.id().logical,
                                             .ordinal = entry.ordinal,
                                             .raw_size = head.raw_size,
                                             .stored_size = head.stored_size});
      if (value.ok()) {
        KVFS_RETURN_IF_ERROR(visit_({}, *value));
      }
    }
    return Status::Ok();
  }

  env::FileSystem* const files_;
  const std::string directory_;
  const std::shared_ptr<const engine::Cipher> cipher_;
  const ValueVisitor visit_;
  engine::BlockCache blocks_{kBlockCacheBytes, 1};
  engine::TableCache tables_;
  engine::BlobFileCache blobs_;
};

}  // namespace

Result<std::string> ForEachReadableKey(engine::Options options, env::Env env,
                                       const std::string& directory, const ValueVisitor& visit,
                                       ByteView prefix) {
  options.read_only = true;
  options.skips_damage = true;
  const auto db = engine::Db::Open(options, env, directory);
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

Result<bool> HasLostKeys(engine::Options options, env::Env env, const std::string& directory) {
  options.read_only = true;
  const auto db = engine::Db::Open(options, env, directory);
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

Status ForEachStoredValue(const engine::Options& options, env::Env env,
                          const std::string& directory, const ValueVisitor& visit) {
  KVFS_ASSIGN_OR_RETURN(const auto cipher,
                        engine::OpenCipher(env.files, directory, options.encryption_key.get()));
  KVFS_ASSIGN_OR_RETURN(const auto names, env.files->List(directory));
  EngineFileReader reader(env.files, directory, cipher, visit);
  for (const std::string& name : names) {
    if (const auto file = engine::ParseFileName(name); file.has_value()) {
      KVFS_RETURN_IF_ERROR(reader.Visit(*file));
    }
  }
  return Status::Ok();
}

}  // namespace kvfs::tools
