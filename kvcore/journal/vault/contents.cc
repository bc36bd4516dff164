#include "kvcore/journal/vault/contents.h"

#include <algorithm>
#include <ranges>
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

void KeepTwins(const Files& files, std::vector<std::string>* batches) {
  std::map<uint64_t, int> copies;
  for (const std::string& path : *batches) {
    ++copies[files.at(path).batch().id()];
  }
  std::erase_if(*batches,
                [&](const std::string& path) { return copies[files.at(path).batch().id()] < 2; });
}

std::vector<std::string> CountingBatches(const Files& files, const Selection& selection) {
  const bool is_lenient = selection.rule == Selection::Rule::kReadable;
  const auto is_usable = [&](const std::string& path) {
    const auto file = files.find(path);
    return file != files.end() && IsReadable(file->second) &&
           (is_lenient || !file->second.is_damaged());
  };
  const auto is_visible = [&](const std::string& path) {
    return files.contains(path) && IsReadable(files.at(path));
  };
  std::vector<std::pair<int64_t, std::string>> readable;  // with the time
  std::map<env::NodeId, int64_t> complete_until;
  for (const auto& [path, file] : files) {
    if (!file.has_batch() || file.millis() > selection.until_millis ||
        selection.left_out.contains(path) || !is_usable(path) ||
        !std::ranges::all_of(FilesWithMessagesOf(file.batch()), is_usable)) {
      continue;
    }
    readable.emplace_back(file.millis(), path);
    if (is_lenient || std::ranges::all_of(file.batch().packs(), is_visible)) {
      complete_until[file.writer()] = std::max(complete_until[file.writer()], file.millis());
    }
  }
  std::ranges::sort(readable);
  std::vector<std::string> batches;
  for (auto& [millis, path] : readable) {
    // The packs of an earlier batch may have been freed, or lost and uploaded again.
    if (millis <= complete_until[files.at(path).writer()]) {
      batches.push_back(std::move(path));
    }
  }
  if (selection.rule == Selection::Rule::kTwice) {
    KeepTwins(files, &batches);
  }
  return batches;
}

bool AddsTo(const Frontier& records, const pb::Batch& batch) {
  return std::ranges::any_of(batch.records(), [&](const auto& one) {
    return one.count() > CountOf(records, one.actor());
  });
}

// Extends a chain as far as the batches lead.
void Extend(const Files& files, const std::vector<std::string>& batches,
            std::vector<std::string>* chain, Frontier* records) {
  for (bool has_grown = true; std::exchange(has_grown, false);) {
    for (const std::string& path : batches) {
      const pb::Batch& batch = files.at(path).batch();
      if (AddsTo(*records, batch) && CoversAll(*records, BaseOf(batch))) {
        JoinInto(records, RecordsOf(batch));
        chain->push_back(path);
        has_grown = true;
      }
    }
  }
}

}  // namespace

uint64_t StoredBytes(const Files& files) {
  uint64_t bytes = 0;
  for (const pb::KnownFile& file : files | std::views::values) {
    bytes += file.size();
  }
  return bytes;
}

Frontier RecordsOf(const pb::Batch& batch) { return Lowered(batch, {}); }
Frontier BaseOf(const pb::Batch& batch) { return Lowered(batch, batch.base()); }
Frontier FloorOf(const pb::Batch& batch) { return Lowered(batch, batch.floor()); }

void SetFrontiers(const Frontier& records, const Frontier& base, const Frontier& floor,
                  pb::Batch* batch) {
  replication::ToProto(records.ToCounts(), batch->mutable_records());
  ListBehind(records, base, batch->mutable_base());
  ListBehind(records, floor, batch->mutable_floor());
}

Contents Summarize(const Files& files, const Selection& selection) {
  Contents best;
  best.batches = CountingBatches(files, selection);
  for (const std::string& path : best.batches) {
    best.latest[files.at(path).writer()] = path;
  }
  const auto adds = [&](const std::string& path) {
    return AddsTo(best.records, files.at(path).batch());
  };
  // The latest checkpoint usually leads to all records, however many earlier ones are kept.
  for (const std::string& path : best.batches | std::views::reverse) {
    const pb::Batch& batch = files.at(path).batch();
    if (!IsCheckpoint(batch)) {
      continue;
    }
    std::vector<std::string> chain{path};
    Frontier records = RecordsOf(batch);
    Extend(files, best.batches, &chain, &records);
    if (best.chain.empty() || Distance(records, best.records) > Distance(best.records, records)) {
      best.chain = std::move(chain);
      best.records = std::move(records);
    }
    if (std::ranges::none_of(best.batches, adds)) {
      break;
    }
  }
  return best;
}

std::vector<std::string> BatchesAfter(const Frontier& applied, const Files& files,
                                      const Contents& contents) {
  std::vector<std::string> batches;
  Frontier records = applied;
  Extend(files, contents.batches, &batches, &records);
  return batches;
}

bool IsReplaced(const std::string& path, const pb::Batch& batch, const Files& files,
                const Contents& contents) {
  return std::ranges::any_of(contents.batches, [&](const std::string& later) {
    const pb::Batch& report = files.at(later).batch();
    return (std::ranges::contains(report.damaged(), path) ||
            std::ranges::contains(report.retired(), path)) &&
           CoversAll(RecordsOf(report), RecordsOf(batch));
  });
}

std::set<std::string> RetiredBefore(int64_t millis, const Files& files, const Contents& contents) {
  std::set<std::string> retired;
  for (const std::string& path : contents.batches) {
    if (const pb::KnownFile& file = files.at(path); file.millis() < millis) {
      retired.insert_range(file.batch().retired());
    }
  }
  return retired;
}

std::vector<std::string> DoomedBy(const pb::KnownFile& checkpoint, const Files& files,
                                  const Retention& retention) {
  std::set<std::string> doomed;
  for (const std::string& path : checkpoint.batch().retired()) {
    const auto found = files.find(path);
    if (found == files.end()) {
      continue;
    }
    const pb::KnownFile& file = found->second;
    const bool is_needed = IsReadable(file) && retention.Needs(file.millis(), checkpoint.millis());
    // A batch that was retired as void may have come to count.
    if (!is_needed && CoversAll(RecordsOf(checkpoint.batch()), RecordsOf(file.batch()))) {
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
