#include "kvcore/journal/vault/tidier.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "kvcore/journal/vault/reserve.h"
#include "kvcore/journal/vault/tree_walk.h"
#include "kvcore/journal/vault/uploader.h"
#include "kvcore/model/wire_compression.h"

namespace kvfs::journal::vault {
namespace {

uint64_t TreeBytesOf(const pb::Batch& checkpoint) {
  uint64_t bytes = 0;
  for (const auto* const items : {&checkpoint.pages(), &checkpoint.replies()}) {
    for (const pb::Item& item : *items) {
      bytes += item.size();
    }
  }
  return bytes;
}

// Each visit lists the log, and each checkpoint costs a tree.
bool IsLogTooLong(size_t batches, uint64_t tree_bytes) {
  constexpr uint64_t kTreeBytesPerBatch = 32U << 10;
  return batches > std::clamp<uint64_t>(tree_bytes / kTreeBytesPerBatch, 128, 2048);
}

// Counts the uploads from the chain's checkpoint on.
size_t CountLaterBatches(const Contents& contents, const Files& files) {
  std::set<uint64_t> ids;  // twins have the same
  for (const std::string& path : contents.batches) {
    if (contents.chain.empty() || files.at(path).millis() >= files.at(contents.chain[0]).millis()) {
      ids.insert(files.at(path).batch().id());
    }
  }
  return ids.size();
}

bool HasRetiredFiles(const pb::Batch& checkpoint, const Files& files) {
  return std::ranges::any_of(checkpoint.retired(),
                             [&files](const std::string& path) { return files.contains(path); });
}

// Returns those of the files with the fewest live chunks, as far as these fit in the budget.
std::vector<std::string> NearlyDead(std::vector<std::string> paths,
                                    const std::map<std::string, uint64_t>& live, uint64_t budget) {
  const auto live_bytes = [&](const std::string& path) -> uint64_t {
    return live.contains(path) ? live.at(path) : 0;
  };
  std::ranges::stable_sort(paths, {}, live_bytes);
  std::vector<std::string> chosen;
  uint64_t copied = 0;
  for (const std::string& path : paths) {
    copied += live_bytes(path);
    if (copied <= budget) {
      chosen.push_back(path);
    }
  }
  return chosen;
}

}  // namespace

// ---- Retiring ----

void Tidier::Prepare(const Retention& retention, bool may_free) {
  retention_ = retention;
  may_free_ = may_free;
}

bool Tidier::IsFreeing(const Contents& contents) const {
  const Files& files = archive_->catalog.files();
  return std::ranges::any_of(contents.batches, [&](const std::string& path) {
    return files.contains(path) && !DoomedBy(files.at(path), files, retention_).empty();
  });
}

// The result only guides the choice: the upload that follows walks the tree again.
Task<Result<Tidier::LiveBytes>> Tidier::CountLiveBytes(Lacking* lacking) {
  constexpr size_t kSampledChunks = 256;
  Journal* const journal = host_->shared.journal;
  LiveBytes live;
  std::map<std::string, std::vector<bool>> counted;  // files may share a chunk
  const VisitChunk count = [&](client::ChunkDrop chunk) -> Task<Result<Bytes>> {
    KVFS_CO_ASSIGN_OR_RETURN(const auto copies, archive_->catalog.Locate(AsBytes(chunk.id)));
    if (copies.is_reliable) {
      const Location& first = copies.all.front();
      std::vector<bool>& flags = counted[first.file()];
      flags.resize(std::max<size_t>(flags.size(), first.ordinal() + 1));
      live[first.file()] += flags[first.ordinal()] ? 0 : first.size();
      flags[first.ordinal()] = true;
    } else if (lacking->sample.insert(chunk.id).second) {
      ++lacking->count;
      if (lacking->sample.size() > kSampledChunks) {
        lacking->sample.erase(std::prev(lacking->sample.end()));
      }
    }
    if (chunk.ref.level == 0) {
      co_return Bytes();
    }
    Result<Bytes> node = journal->store()->Get(replication::ChunkDataKey(chunk.id));
    if (!node.ok()) {  // or all that has yet to arrive here would count as dead
      node = co_await archive_->reader.ReadChunk(Bytes(AsBytes(chunk.id)));
    }
    co_return node.ok() ? *node : Bytes();
  };
  const VisitFile visit = [&](client::ChunkRef file) -> Task<Status> {
    if (host_->shared.is_closing()) {
      co_return Status::Unavailable("the node is stopping");
    }
    KVFS_CO_ASSIGN_OR_RETURN(
        auto tops, journal->tree()->TopChunks(file, client::TreeRules::Kept::kUnlessDeleted));
    co_return co_await ForEachChunk(std::move(tops), journal->tree()->rules(), &count);
  };
  const Status walked = co_await ForEachFile(journal->store(), journal->tree()->rules(),
                                             host_->shared.scheduler, &visit);
  KVFS_CO_RETURN_IF_ERROR(walked);
  co_return live;
}

Task<Result<Tidier::Need>> Tidier::MeasureNeed() {
  Lacking lacking;
  KVFS_CO_ASSIGN_OR_RETURN(const LiveBytes live, co_await CountLiveBytes(&lacking));
  Need need;
  for (const uint64_t bytes : live | std::views::values) {
    need.live_bytes += bytes;
  }
  for (const replication::ChunkId& id : lacking.sample) {
    const Result<Bytes> data = host_->shared.journal->store()->Get(replication::ChunkDataKey(id));
    if (data.ok()) {  // else it cannot be uploaded either
      const Bytes frame = replication::Compress(*data, {}, replication::Effort::kLow);
      need.lacking_bytes +=
          std::min(frame.size(), data->size()) * lacking.count / lacking.sample.size();
    }
  }
  co_return need;
}

uint64_t Tidier::CopyBudget(Urge urge, uint64_t tree_bytes) const {
  constexpr uint64_t kLeastBytes = kReserveSlackBytes / 4;
  if (urge == Urge::kSparing || urge == Urge::kFull) {
    return kLeastBytes;
  }
  if (urge == Urge::kCompacting) {
    const uint64_t room = free_bytes_.value_or(0) / 16 * 15;  // the rest is for the packs' tails
    return std::max(kLeastBytes, room - std::min(room, tree_bytes + kReserveSlackBytes));
  }
  return free_bytes_.has_value() ? std::max(kLeastBytes, *free_bytes_ / 2) : UINT64_MAX;
}

Result<std::vector<std::string>> Tidier::ChooseRetired(const Contents& contents,
                                                       const LiveBytes& live, Urge urge) const {
  const Files& files = archive_->catalog.files();
  const Frontier applied = host_->shared.journal->extent().applied;
  KVFS_ASSIGN_OR_RETURN(const std::set<env::NodeId> users, archive_->keyring.Users());
  const std::set<std::string> listed = RetiredBefore(INT64_MAX, files, contents);
  const int64_t today = retention_.StartOfDay(archive_->NowMillis());
  std::vector<std::string> retired;
  for (const auto& [path, file] : files) {
    if (listed.contains(path) || file.is_torn()) {
      continue;
    }
    // The copy of a live chunk takes space beside the original until that goes. So a file from the
    // period of the kept states is retired only if little of it lives.
    const bool is_spared = urge != Urge::kCompacting && file.millis() > retention_.horizon_millis &&
                           file.millis() < today;
    const uint64_t live_bytes = live.contains(path) ? live.at(path) : 0;
    const bool is_sparse = live_bytes < file.size() / 4 * (is_spared ? 1 : 3);
    if (file.has_batch()) {
      const bool stays = is_spared && !is_sparse && IsReliable(file) && !IsCheckpoint(file.batch());
      if (!stays && CoversAll(applied, RecordsOf(file.batch()))) {
        retired.push_back(path);
      }
      continue;
    }
    // Such a pack may belong to an upload that is under way, or will go on.
    const auto latest = contents.latest.find(file.writer());
    const bool is_recent =
        file.writer() != host_->shared.self() && users.contains(file.writer()) &&
        (latest == contents.latest.end() || files.at(latest->second).millis() < file.millis());
    if (!IsReliable(file) || (is_sparse && !is_recent)) {
      retired.push_back(path);
    }
  }
  return retired;
}

Task<Result<bool>> Tidier::PlanCheckpoint(const Contents* contents, const Contents* held, Urge urge,
                                          pb::Upkeep* upkeep) {
  planned_.clear();
  has_planned_copies_ = false;
  const bool is_eager = urge != Urge::kUsual && urge != Urge::kSparing;
  const Files& files = archive_->catalog.files();
  const Journal* const journal = host_->shared.journal;
  KVFS_CO_ASSIGN_OR_RETURN(const bool has_records, StoresRecordsAfter(*journal, held->records));
  const bool is_needed = held->chain.empty() || !has_records;
  if (!may_free_) {
    co_return is_needed;
  }
  if (!is_needed && IsFreeing(*contents)) {  // another checkpoint would only wait too
    co_return false;
  }
  const uint64_t tree_bytes = is_needed ? 0 : TreeBytesOf(files.at(contents->chain[0]).batch());
  const bool is_long = IsLogTooLong(CountLaterBatches(*contents, files), tree_bytes);
  const int64_t now = archive_->NowMillis();
  const bool is_surveyed =
      now >= upkeep->survey_millis() && now - upkeep->survey_millis() < kDayMillis;
  if (!is_needed && !is_long && !is_eager && is_surveyed) {
    co_return false;
  }
  Lacking lacking;
  KVFS_CO_ASSIGN_OR_RETURN(LiveBytes live, co_await CountLiveBytes(&lacking));
  upkeep->set_survey_millis(now);
  KVFS_CO_ASSIGN_OR_RETURN(auto retired, ChooseRetired(*contents, live, urge));
  retired = NearlyDead(std::move(retired), live, CopyBudget(urge, tree_bytes));
  uint64_t all_live = 0;
  for (const uint64_t bytes : live | std::views::values) {
    all_live += bytes;
  }
  uint64_t gain = 0;
  bool has_unreliable = false;
  for (const std::string& path : retired) {
    gain += files.at(path).size() - std::min(files.at(path).size(), live[path]);
    has_unreliable |= !IsReliable(files.at(path));
  }
  // The gain includes the tree that is written anew, twice, and the padding of a few reports.
  const uint64_t least_gain =
      (96U << 10) + (is_eager ? 2 * tree_bytes : 6 * tree_bytes + all_live / 16);
  const bool is_tight = urge == Urge::kFull || urge == Urge::kCompacting;
  const bool is_due_anyway = !is_tight && (is_needed || is_long || has_unreliable);
  if (!is_due_anyway && gain < least_gain) {
    co_return false;
  }
  for (const std::string& path : retired) {
    if (!files.at(path).is_retired()) {
      planned_.push_back(path);
      has_planned_copies_ |= live[path] > 0;
      KVFS_CO_RETURN_IF_ERROR(archive_->catalog.MarkRetired(path));
    }
  }
  co_return true;
}

Status Tidier::CancelPlan() {
  const Files& files = archive_->catalog.files();
  // Perhaps only its twin has found no room.
  const std::set<std::string> listed = RetiredBefore(INT64_MAX, files, Summarize(files));
  for (const std::string& path : std::exchange(planned_, {})) {
    if (!listed.contains(path)) {
      KVFS_RETURN_IF_ERROR(archive_->catalog.UnmarkRetired(path));
    }
  }
  return Status::Ok();
}

Task<Status> Tidier::RenewReserve(const Contents* contents, bool may_grow) {
  if (contents->chain.empty() || IsFreeing(*contents)) {
    co_return Status::Ok();
  }
  uint64_t tree_bytes = 0;  // the tree has grown by no more than the later records
  for (const std::string& path : contents->chain) {
    tree_bytes += TreeBytesOf(archive_->catalog.files().at(path).batch());
  }
  // A large vault also keeps room for the live chunks of one pack, so that it can begin to compact.
  const uint64_t pack_bytes = host_->options.pack_bytes;
  const bool is_large = StoredBytes(archive_->catalog.files()) >= kLeastPacks * pack_bytes;
  co_return co_await KeepReserve(archive_, tree_bytes + (is_large ? pack_bytes / 4 * 3 : 0),
                                 may_grow);
}

// ---- Deleting ----

Result<std::set<env::NodeId>> Tidier::Awaited(const Contents& contents,
                                              const Retention& retention) const {
  const Files& files = archive_->catalog.files();
  const Frontier applied = host_->shared.journal->extent().applied;
  KVFS_ASSIGN_OR_RETURN(const std::set<env::NodeId> users, archive_->keyring.Users());
  std::set<env::NodeId> awaited;
  for (const std::string& path : contents.batches) {
    const pb::KnownFile& file = files.at(path);
    if (!HasRetiredFiles(file.batch(), files)) {
      continue;
    }
    std::set<env::NodeId> late = AwaitedFor(file.batch(), users, files, contents, applied);
    if (!std::ranges::includes(awaited, late) && !DoomedBy(file, files, retention).empty()) {
      awaited.merge(late);
    }
  }
  return awaited;
}

// A caching mount uploads nothing while its machine is off or asleep, so the date is no measure.
// And a machine uploads the chunks that it still needs only with its release.
Status Tidier::CountWaits(const Contents& contents, bool has_uploaded, pb::Upkeep* upkeep) {
  const Files& files = archive_->catalog.files();
  const Frontier applied = host_->shared.journal->extent().applied;
  KVFS_ASSIGN_OR_RETURN(const std::set<env::NodeId> users, archive_->keyring.Users());
  const int64_t now = host_->shared.Now();
  // The clock runs on during a suspend, but a machine that is awake visits every six hours.
  constexpr int64_t kLongestAwakeGapMicros = kDayMillis / 3 * 1000;
  const int64_t gap = now - std::exchange(counted_micros_, now).value_or(now);
  const int64_t passed = gap < kLongestAwakeGapMicros ? gap : 0;
  const auto before = upkeep->waited_micros();
  upkeep->clear_waited_micros();
  for (const std::string& path : contents.batches) {
    const pb::Batch& batch = files.at(path).batch();
    if (!HasRetiredFiles(batch, files) ||
        !AwaitedFor(batch, users, files, contents, applied).empty()) {
      continue;
    }
    if (before.contains(batch.id())) {
      (*upkeep->mutable_waited_micros())[batch.id()] = before.at(batch.id()) + passed;
    } else if (has_uploaded) {
      (*upkeep->mutable_waited_micros())[batch.id()] = 0;
    }
  }
  return Status::Ok();
}

Task<Status> Tidier::DeleteFiles(std::vector<std::string> paths) {
  for (const std::string& path : paths) {
    const Status deleted = co_await archive_->storage->Delete(path);
    KVFS_CO_RETURN_IF_ERROR(deleted);
    KVFS_CO_RETURN_IF_ERROR(archive_->catalog.Forget(path));
  }
  co_return Status::Ok();
}

Task<Status> Tidier::ReadBack(std::string checkpoint) {
  const pb::Batch batch = archive_->catalog.files().at(checkpoint).batch();
  archive_->reader.DropWindows();
  pb::Trailer trailer;
  KVFS_CO_ASSIGN_OR_RETURN(const bool has_trailer,
                           co_await archive_->catalog.ReadTrailer(checkpoint, &trailer));
  KVFS_CO_ASSIGN_OR_RETURN(const bool has_tree, co_await CanRead(checkpoint, batch.pages()));
  KVFS_CO_ASSIGN_OR_RETURN(const bool has_records, co_await CanRead(checkpoint, batch.replies()));
  if (!has_trailer || !has_tree || !has_records) {
    KVFS_CO_RETURN_IF_ERROR(archive_->catalog.MarkDamaged(checkpoint));
    co_return Status::Busy(checkpoint + " of the vault was altered");
  }
  co_return Status::Ok();
}

Task<Result<bool>> Tidier::DeleteRetiredBy(std::string checkpoint, const Contents* contents,
                                           Retention retention) {
  const Files& files = archive_->catalog.files();
  const pb::KnownFile file = files.at(checkpoint);
  // A new user writes its keys before it lists the log. So it has seen this checkpoint, or is seen
  // now.
  const Status read = co_await archive_->keyring.Read();
  KVFS_CO_RETURN_IF_ERROR(read);
  KVFS_CO_ASSIGN_OR_RETURN(const std::set<env::NodeId> users, archive_->keyring.Users());
  if (archive_->keyring.FindStranger().has_value() ||
      !AwaitedFor(file.batch(), users, files, *contents, host_->shared.journal->extent().applied)
           .empty()) {
    co_return false;
  }
  for (const std::string& path : contents->batches) {
    if (files.at(path).batch().id() == file.batch().id()) {
      const Status checked = co_await ReadBack(path);
      KVFS_CO_RETURN_IF_ERROR(checked);
    }
  }
  const Status deleted = co_await DeleteFiles(DoomedBy(file, files, retention));
  KVFS_CO_RETURN_IF_ERROR(deleted);
  KVFS_CO_RETURN_IF_ERROR(archive_->catalog.PruneIndex());
  co_return true;
}

Task<Status> Tidier::DeleteTorn() {
  std::vector<std::string> torn;
  for (const auto& [path, file] : archive_->catalog.files()) {
    // Never eagerly, because it may be another's upload.
    const bool is_old = archive_->NowMillis() - file.seen_millis() >= kDayMillis;
    if (file.is_torn() && is_old) {
      torn.push_back(path);
    }
  }
  return DeleteFiles(std::move(torn));
}

Task<Result<bool>> Tidier::DeleteRetired(const Contents* contents, Retention retention,
                                         bool is_eager, const pb::Upkeep* upkeep) {
  const Files& files = archive_->catalog.files();
  for (const std::string& path : contents->batches) {
    const auto waited = upkeep->waited_micros().find(files.at(path).batch().id());
    const bool has_waited = waited != upkeep->waited_micros().end() &&
                            (is_eager || waited->second >= kDayMillis * 1000);
    if (may_free_ && has_waited && !DoomedBy(files.at(path), files, retention).empty()) {
      co_return co_await DeleteRetiredBy(path, contents, retention);
    }
  }
  co_return false;
}

Retention Tidier::Shortened(const Contents& contents, bool is_eager) const {
  const Files& files = archive_->catalog.files();
  Retention shorter = retention_;
  for (const std::string& path : contents.batches) {
    const pb::KnownFile& file = files.at(path);
    if (!is_eager && file.millis() > archive_->NowMillis() - kProtectedMillis) {
      break;
    }
    if (!DoomedBy(file, files, Retention()).empty()) {
      shorter.horizon_millis = std::max(shorter.horizon_millis, file.millis());
      break;
    }
  }
  return shorter;
}

Task<Status> Tidier::DeleteStranded(const Contents* readable) {
  KVFS_CO_ASSIGN_OR_RETURN(const std::set<env::NodeId> users, archive_->keyring.Users());
  const Frontier applied = host_->shared.journal->extent().applied;
  std::vector<std::string> stranded;
  for (const auto& [path, file] : archive_->catalog.files()) {
    const Frontier records = RecordsOf(file.batch());
    if (may_free_ && file.has_batch() && !users.contains(file.writer()) &&
        !CoversAll(applied, records) && !CoversAll(readable->records, records)) {
      stranded.push_back(path);
    }
  }
  co_return co_await DeleteFiles(std::move(stranded));
}

// ---- Checking ----

Task<Result<bool>> Tidier::CanRead(std::string path,
                                   google::protobuf::RepeatedPtrField<pb::Item> items) {
  for (pb::Item& item : items) {
    item.set_file(item.file().empty() ? path : item.file());
    const Result<Bytes> read = co_await archive_->reader.Read(item);
    if (read.status().code() == Code::kCorruption) {
      co_return false;
    }
    KVFS_CO_RETURN_IF_ERROR(read.status());
  }
  co_return true;
}

Task<Status> Tidier::Check() {
  archive_->reader.DropWindows();
  std::vector<std::string> paths;
  for (const auto& [path, file] : archive_->catalog.files()) {
    if (IsReadable(file) && !file.is_damaged()) {  // an earlier state needs a retired one
      paths.push_back(path);
    }
  }
  for (const std::string& path : paths) {
    pb::Trailer trailer;
    const Result<bool> has_trailer = co_await archive_->catalog.ReadTrailer(path, &trailer);
    if (has_trailer.status().code() == Code::kNotFound &&
        archive_->catalog.files().at(path).is_retired()) {
      continue;  // another machine has just freed it
    }
    KVFS_CO_RETURN_IF_ERROR(has_trailer.status());
    if (!*has_trailer) {
      KVFS_CO_RETURN_IF_ERROR(archive_->catalog.MarkDamaged(path));
    }
    auto items = trailer.chunks();
    items.MergeFrom(trailer.batch().replies());
    items.MergeFrom(trailer.batch().pages());
    // The reader notes which file is damaged. The catalog knows of those that are gone.
    const Result<bool> read = co_await CanRead(path, std::move(items));
    if (read.status().code() != Code::kNotFound) {
      KVFS_CO_RETURN_IF_ERROR(read.status());
    }
  }
  co_return Status::Ok();
}

}  // namespace kvfs::journal::vault
