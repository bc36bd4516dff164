#include "kvcore/journal/content/unshared_chunks.h"

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record.h"
#include "kvcore/journal/log/record_cursor.h"

namespace kvfs::journal {
namespace {

// About 25 MB of memory, for 16 GiB of live content. References that are forgotten wait as usual.
constexpr size_t kMaxCreated = 131'072;
constexpr size_t kDropsPerCall = 4096;

}  // namespace

Result<std::vector<UnsharedChunks::Drop>> UnsharedChunks::Next() {
  const Journal& journal = *shared_.journal;
  std::vector<Drop> drops;
  if (!IsStillAlone()) {
    alone_since_ = shared_.progress->AloneSince();
    last_read_ = journal.own_records();
    created_.clear();
    return drops;
  }
  // A peer that finds a chunk gone waits for the records that are durable here (RecordStash).
  const uint64_t durable = CountOf(shared_.progress->Own(Stage::kDurable), journal.actor());
  for (; last_read_ < durable && drops.size() < kDropsPerCall; ++last_read_) {
    const Dot dot{journal.actor(), last_read_ + 1};
    KVFS_ASSIGN_OR_RETURN(const pb::Record record, ReadRecord(journal.store(), dot));
    for (const pb::Reference& drop : record.drops()) {
      if (auto found = created_.extract(ReferenceKey(Table::kDrop, IdOf(drop), RefOf(drop)))) {
        drops.push_back({std::move(found.value()), dot});
      }
    }
    for (const pb::Reference& put : record.puts()) {
      if (put.is_new()) {  // else the reference may be older, as in the contents X, Y, X
        created_.insert(ReferenceKey(Table::kDrop, IdOf(put), RefOf(put)));
      }
    }
    while (created_.size() > kMaxCreated) {
      created_.erase(created_.begin());
    }
  }
  return drops;
}

}  // namespace kvfs::journal
