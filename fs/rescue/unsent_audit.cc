#include "fs/rescue/unsent_audit.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "fs/model/keys.h"
#include "fs/model/records.pb.h"
#include "kvcore/base/coding.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/sync/rescued_records.h"
#include "kvcore/versioning/hybrid_clock.h"

namespace kvfs::fs {

// All these numbers only grow, so an old value that the damage uncovers does no harm.
void UnsentAudit::AddKey(ByteView key, ByteView value) {
  using journal::Table;
  const auto is_in = [key](Table table) { return key.starts_with(journal::TablePrefix(table)); };
  if (is_in(Table::kPeer) && key != journal::NumberKey(Table::kPeer, 0)) {  // that one has times
    if (const auto durable = replication::DecodeCounts(value); durable.ok()) {
      JoinInto(&elsewhere_, *durable);
    }
  } else if (is_in(Table::kFloor) || is_in(Table::kHead)) {
    const auto actor = journal::LastNumberOf(key);
    const auto numbers = journal::DecodePair(value);
    if (!actor.ok() || !numbers.ok()) {
      return;
    }
    if (is_in(Table::kFloor)) {
      Raise(&elsewhere_, *actor, numbers->second);
    } else {
      heads_[*actor] = std::max(heads_[*actor], numbers->first);
      head_order_ = std::max(head_order_, numbers->second);
    }
  } else if (is_in(Table::kUnsealed)) {
    AddCommit(key, value);
  } else if (is_in(Table::kHeldFile)) {
    AddHeldFile(key, value);
  }
}

void UnsentAudit::AddCommit(ByteView key, ByteView value) {
  Result<journal::pb::Record> commit = journal::ParseRecord(value);
  if (commit.ok()) {
    const journal::Dot seal = journal::DotOf(*commit);
    bursts_[seal][Bytes(key)] = std::move(*commit);
  }
}

void UnsentAudit::AddHeldFile(ByteView key, ByteView value) {
  if (Result<journal::pb::Record> row = journal::ParseRecord(value); row.ok()) {
    journal::pb::Record& latest = held_[Bytes(key)];
    if (row->order() > latest.order()) {
      latest = std::move(*row);
    }
  }
}

// Without a manifest, the tables also yield rows that a release has erased.
void UnsentAudit::ForgetReleased(const pb::FactChanges::OfInode& file, uint64_t order) {
  Bytes key = journal::NumberKey(journal::Table::kHeldFile, file.home());
  PutBigEndian64(&key, file.ino());
  if (const auto row = held_.find(key); row != held_.end() && row->second.order() < order) {
    held_.erase(row);
  }
}

std::optional<journal::pb::Record> UnsentAudit::FindRelease() const {
  if (held_.empty()) {
    return std::nullopt;
  }
  journal::pb::Record record = held_.begin()->second;
  journal::Counts deps = heads_;
  record.set_counter(deps[record.actor()] + 1);
  record.set_order(head_order_ + 1);
  record.set_is_for_tree(true);
  deps.erase(record.actor());
  replication::ToProto(deps, record.mutable_deps());
  return record;
}

// Any record seals the burst first. After a restart another actor does that, so the order tells.
std::optional<journal::pb::Record> UnsentAudit::FindUnsealed() const {
  std::optional<journal::pb::Record> latest = FindRelease();
  uint64_t order = head_order_;
  for (const auto& [seal, commits] : bursts_) {
    const journal::pb::Record& last = commits.rbegin()->second;
    if (last.order() > order) {
      order = last.order();
      latest = last;
    }
  }
  if (!latest.has_value() || CountOf(elsewhere_, latest->actor()) >= latest->counter()) {
    return std::nullopt;
  }
  latest->clear_keys();
  latest->clear_puts();
  latest->clear_drops();
  latest->clear_put_stamp();
  return latest;
}

void UnsentAudit::AddLoggedRecord(const journal::pb::Record& record) {
  last_logged_ = journal::DotOf(record);
  batches_lost_at_end_ = 0;
}

void UnsentAudit::AddGap(const engine::LogGap& gap) {
  batches_lost_at_end_ += gap.batches;
  mentioned_.append_range(InodesMentionedIn(gap.bytes));
  // The gap may have released the held files, so they share the fate of the next record.
  for (auto& [key, row] : std::exchange(held_, {})) {
    const journal::Dot last = last_logged_.value_or(journal::DotOf(row));
    bursts_[{last.epoch, last.counter + 1}].emplace(key, std::move(row));
  }
}

void UnsentAudit::AddRecord(const journal::pb::Record& record) {
  Actor& actor = actors_[record.actor()];
  const uint64_t known = std::max(actor.last, CountOf(elsewhere_, record.actor()));
  if (record.counter() > known + 1) {
    AddLoss(record.actor(), known, record.counter() - known - 1);
  }
  actor.last = record.counter();
  actor.millis = versioning::MillisOf(record.time());
  const bool is_unsent = record.counter() > known;
  if (is_unsent) {  // a lost table may have had all that told of an earlier actor
    for (const replication::pb::BranchCount& earlier : record.deps()) {
      heads_[earlier.actor()] = std::max(heads_[earlier.actor()], earlier.count());
    }
  }
  for (const journal::pb::Reference& put : record.puts()) {
    if (is_unsent && put.is_new()) {
      findings_.new_chunks.emplace(journal::IdOf(put), put.ref().ino());
    }
  }
  for (const journal::pb::Reference& drop : record.drops()) {
    findings_.new_chunks.erase({journal::IdOf(drop), drop.ref().ino()});
  }
  pb::FactChanges facts;
  if (!facts.ParseFromString(record.facts())) {
    return;  // the new store reports that when it applies the record
  }
  for (const pb::FactChanges::OfInode& inode : facts.inodes()) {
    if (inode.ino() != inode.home()) {
      actor.recent.Add({.ino = inode.ino(), .home = inode.home()});
      FollowFile(inode, journal::RescuedKey(record));
      ForgetReleased(inode, record.order());
    }
  }
}

void UnsentAudit::FollowFile(const pb::FactChanges::OfInode& file, const Bytes& record_key) {
  bool loses_name = false;
  bool gets_name = false;
  for (const pb::FactChange& change : file.changes()) {
    const pb::Fact& fact = change.fact();
    if (fact.kind() == pb::Fact::PLACE) {
      (change.only_removes() ? loses_name : gets_name) = true;
    } else if (fact.kind() == pb::Fact::CONTENT && !change.only_removes()) {
      empty_.erase(file.ino());
      if (fact.record().size() == 0) {
        empty_.try_emplace(file.ino());
      }
    }
  }
  if (loses_name && !gets_name) {
    empty_.erase(file.ino());
  }
  if (const auto empty = empty_.find(file.ino()); empty != empty_.end()) {
    empty->second.records.push_back(record_key);
  }
}

void UnsentAudit::AddLoss(uint64_t id, uint64_t after, uint64_t count) {
  const Actor& actor = actors_[id];
  if (findings_.lost_changes == 0) {
    findings_.lost_after_millis = actor.millis;
  }
  findings_.lost_changes += count;
  LostCommits lost{.count = count, .before = actor.recent, .mentioned = mentioned_};
  const std::ranges::subrange bursts(bursts_.upper_bound({id, after}),
                                     bursts_.upper_bound({id, after + count}));
  for (const auto& [seal, commits] : bursts) {
    for (const auto& [key, commit] : commits) {
      AddLostCommit(commit, &lost.before);
      lost.count = 1;  // the save that it belongs to may have taken all these records
    }
  }
  const auto is_empty = [this](InodeRef file) { return empty_.contains(file.ino); };
  for (const Ino file : FindUnfilled(lost, is_empty)) {
    empty_[file].is_unfilled = true;
  }
  for (const InodeRef file : mentioned_) {
    findings_.mentioned.insert(file.ino);
  }
}

void UnsentAudit::AddLostCommit(const journal::pb::Record& commit, RecentFiles* recent) {
  findings_.lost_commits.push_back(commit);
  for (const journal::pb::KeyChange& key : commit.keys()) {
    for (const journal::pb::ItemChange& item : key.items()) {
      const std::optional<InodeRef> file = InodeOfItem(key.pk(), item.ck());
      if (!file.has_value() || file->ino == file->home || item.erase()) {
        continue;
      }
      findings_.mentioned.insert(file->ino);
      recent->Add(*file);
      // If it creates or truncates the file, the commit with the bytes may be the unreadable one.
      pb::Inode record;
      const bool is_saved =
          item.ck() == keys::Inline(file->ino) ||
          (record.ParseFromString(item.value()) && record.size() == 0 && record.nlink() > 0);
      if (is_saved) {
        empty_[file->ino].is_unfilled = true;
      }
    }
  }
}

UnsentAudit::Findings UnsentAudit::Finish() {
  // A release that another machine has may be deleted here.
  std::erase_if(held_, [this](const auto& row) {
    return row.second.counter() < CountOf(elsewhere_, row.second.actor());
  });
  // Its record is lost like any other, unless the caller has made it.
  const std::optional<journal::Dot> unsealed = FindUnsealed().transform(journal::DotOf);
  if (unsealed.has_value()) {
    heads_[unsealed->epoch] = std::max(heads_[unsealed->epoch], unsealed->counter);
    bursts_[*unsealed].merge(held_);
  }
  for (const auto& [id, head] : heads_) {
    const uint64_t known = std::max(actors_[id].last, CountOf(elsewhere_, id));
    if (head > known) {
      AddLoss(id, known, head - known);
    }
  }
  // A record is lost together with its actor's head, so the numbers do not show a gap at the end.
  const journal::Dot last = last_logged_.value_or(journal::Dot());
  if (batches_lost_at_end_ > 0 && CountOf(elsewhere_, last.epoch) <= last.counter) {
    if (!unsealed.has_value()) {  // else the gap is part of that burst, or follows it
      const uint64_t saves = (batches_lost_at_end_ + 1) / 2;  // each is a commit and its seal
      AddLoss(last.epoch, last.counter, saves);
      findings_.lost_changes -= saves;
    }
    findings_.is_end_lost = true;
  }
  // The later records go too: they rename the file over its earlier version, or discard that.
  for (const auto& [ino, file] : empty_) {
    if (file.is_unfilled) {
      findings_.unfilled.insert(ino);
      findings_.withdrawn.insert_range(file.records);
    }
  }
  return std::move(findings_);
}

}  // namespace kvfs::fs
