#include "kvcore/journal/vault/contents.h"

#include <algorithm>
#include <utility>

#include "kvcore/model/messages.h"

namespace kvfs::journal::vault {
namespace {

Frontier Lowered(const pb::Batch& batch, const CountList& behind) {
  Counts counts = replication::FromProto(batch.records());
  for (const replication::pb::BranchCount& one : behind) {
    counts[one.actor()] = one.count();
  }
  std::erase_if(counts, [](const auto& one) { return one.second == 0; });
  return counts;
}

void ListBehind(const Frontier& records, const Frontier& lower, CountList* behind) {
  for (const auto& [actor, last] : Ahead(records, lower)) {
    replication::pb::BranchCount* const one = behind->Add();
    one->set_actor(actor);
    one->set_count(CountOf(lower, actor));
  }
}

std::set<std::string> FilesWithMessagesOf(const pb::Batch& batch) {
  std::set<std::string> paths;
  for (const auto* const items : {&batch.replies(), &batch.pages()}) {
    for (const pb::Item& item : *items) {
      paths.insert(item.file());
    }
  }
  return paths;
}

std::vector<std::string> CountingBatches(const Files& files, bool takes_incomplete) {
  const auto is_sound = [&](const std::string& path) {
    const auto file = files.find(path);
    return file != files.end() && IsReadable(file->second) && !file->second.is_damaged();
  };
  const auto is_visible = [&](const std::string& path) {
    return files.contains(path) && IsReadable(files.at(path));
  };
  std::vector<std::string> readable;
  std::map<env::NodeId, int64_t> complete_until;
  for (const auto& [path, file] : files) {
    if (!file.has_batch() || !is_sound(path) ||
        !std::ranges::all_of(FilesWithMessagesOf(file.batch()), is_sound)) {
      continue;
    }
    readable.push_back(path);
    if (takes_incomplete || std::ranges::all_of(file.batch().packs(), is_visible)) {
      complete_until[file.writer()] = std::max(complete_until[file.writer()], file.millis());
    }
  }
  // The packs of an earlier batch may have been freed, or lost and uploaded again.
  std::erase_if(readable, [&](const std::string& path) {
    return files.at(path).millis() > complete_until[files.at(path).writer()];
  });
  std::ranges::stable_sort(readable, {},
                           [&](const std::string& path) { return files.at(path).millis(); });
  return readable;
}

// Extends a chain as far as the batches lead.
void Extend(const Files& files, Contents* contents) {
  for (bool has_grown = true; std::exchange(has_grown, false);) {
    for (const std::string& path : contents->batches) {
      const pb::Batch& batch = files.at(path).batch();
      const bool adds = std::ranges::any_of(batch.records(), [&](const auto& one) {
        return one.count() > CountOf(contents->records, one.actor());
      });
      if (adds && CoversAll(contents->records, BaseOf(batch))) {
        JoinInto(&contents->records, RecordsOf(batch));
        contents->chain.push_back(path);
        has_grown = true;
      }
    }
  }
}

}  // namespace

Frontier RecordsOf(const pb::Batch& batch) { return Lowered(batch, {}); }
Frontier BaseOf(const pb::Batch& batch) { return Lowered(batch, batch.base()); }
Frontier FloorOf(const pb::Batch& batch) { return Lowered(batch, batch.floor()); }

void SetFrontiers(const Frontier& records, const Frontier& base, const Frontier& floor,
                  pb::Batch* batch) {
  replication::ToProto(records.ToCounts(), batch->mutable_records());
  ListBehind(records, base, batch->mutable_base());
  ListBehind(records, floor, batch->mutable_floor());
}

Contents Summarize(const Files& files, bool takes_incomplete) {
  Contents best;
  best.batches = CountingBatches(files, takes_incomplete);
  for (const std::string& path : best.batches) {
    best.latest[files.at(path).writer()] = path;
  }
  for (const std::string& path : std::vector(best.batches)) {
    const pb::Batch& batch = files.at(path).batch();
    if (!IsCheckpoint(batch)) {
      continue;
    }
    Contents next{best.batches, {path}, RecordsOf(batch), best.latest};
    Extend(files, &next);
    if (Distance(next.records, best.records) >= Distance(best.records, next.records)) {
      best = std::move(next);
    }
  }
  return best;
}

std::vector<std::string> DoomedBy(const pb::Batch& checkpoint, const Files& files) {
  std::set<std::string> doomed;
  for (const std::string& path : checkpoint.retired()) {
    // A batch that was retired as void may have come to count.
    if (files.contains(path) &&
        CoversAll(RecordsOf(checkpoint), RecordsOf(files.at(path).batch()))) {
      doomed.insert(path);
    }
  }
  if (doomed.empty()) {
    return {};
  }
  for (const auto& [path, file] : files) {
    if (file.has_batch() && !doomed.contains(path)) {
      for (const std::string& needed : FilesWithMessagesOf(file.batch())) {
        doomed.erase(needed);
      }
    }
  }
  return {doomed.rbegin(), doomed.rend()};  // "packs" sorts after "log"
}

// What a user had when it released the files may name their chunks. Once this machine has those
// records, its own uploads see to that.
std::set<env::NodeId> AwaitedFor(const pb::Batch& checkpoint, const std::set<env::NodeId>& users,
                                 const Files& files, const Contents& contents,
                                 const Frontier& applied) {
  std::set<env::NodeId> awaited = users;
  for (const auto& [node, path] : contents.latest) {
    const pb::Batch& report = files.at(path).batch();
    if (std::ranges::contains(report.released(), checkpoint.id()) &&
        CoversAll(applied, RecordsOf(report))) {
      awaited.erase(node);
    }
  }
  return awaited;
}

}  // namespace kvfs::journal::vault
