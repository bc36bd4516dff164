#include "fs/history/moments/moment_log.h"

#include <algorithm>
#include <cassert>

#include "fs/history/moments/schedule.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::fs::moments {
namespace {

// Bounds the memory. A burst of more changes takes moments sooner.
constexpr size_t kMaxChangedItems = 32'768;
// After a crash, the time of the last change is known to within this.
constexpr int64_t kSaveStateMicros = 100'000;

template <typename Message>
Status ParseStored(ByteView stored, Message* message) {
  return message->ParseFromArray(stored.data(), static_cast<int>(stored.size()))
             ? Status::Ok()
             : Status::Corruption("the list of moments in the history is malformed");
}

bool WritesSetting(const Writes& writes) {
  const client::ItemKey setting = history::SettingItem();
  return std::ranges::any_of(writes, [&](const replication::StoreWrite& write) {
    return replication::SplitItemKey(write.key) ==
           std::pair<ByteView, ByteView>(setting.pk, setting.ck);
  });
}

}  // namespace

void AddUsage(const pb::MomentUsage& more, pb::MomentUsage* sum) {
  sum->set_versions(sum->versions() + more.versions());
  sum->set_bytes(sum->bytes() + more.bytes());
  sum->set_content_bytes(sum->content_bytes() + more.content_bytes());
}

// ---- The stored state ----

Status MomentLog::Load() {
  const std::lock_guard lock(mutex_);
  KVFS_ASSIGN_OR_RETURN(const auto state,
                        replication::StoreItems(host_->store).Read(PrefixOf(Table::kState)));
  KVFS_RETURN_IF_ERROR(ParseStored(state.value_or(Bytes()), &state_));
  const Bytes table = PrefixOf(Table::kMoment);
  const auto stored = host_->store->Scan(table, keys::PrefixEnd(table));
  for (; stored->Valid(); stored->Next()) {
    pb::Moment moment;
    KVFS_RETURN_IF_ERROR(ParseStored(stored->value(), &moment));
    moments_[moment.tag()] = moment;
  }
  KVFS_RETURN_IF_ERROR(stored->status());
  clock_.Resume(state_);
  keep_micros_ = state_.keep_micros();
  has_own_change_ = true;
  return ReadSettingLocked(/*is_switch=*/false);
}

void MomentLog::AddUnsaved(Writes* writes) {
  for (const int64_t tag : unsaved_) {
    const auto found = moments_.find(tag);
    writes->push_back(replication::WriteOf(
        NumberKey(Table::kMoment, tag),
        found != moments_.end() ? std::optional(found->second.SerializeAsString()) : std::nullopt));
  }
  state_.set_now(std::max(clock_.Now(), last_tag_));
  state_.set_wall_now(clock_.Wall());
  writes->push_back(replication::WriteOf(PrefixOf(Table::kState), state_.SerializeAsString()));
}

Status MomentLog::SaveLocked() {
  Writes writes;
  AddUnsaved(&writes);
  KVFS_RETURN_IF_ERROR(host_->store->Apply(std::move(writes), {}).status());
  unsaved_.clear();
  return Status::Ok();
}

Status MomentLog::Save() {
  const std::lock_guard lock(mutex_);
  if (moments_.empty()) {
    return Status::Ok();
  }
  unsaved_.insert(moments_.rbegin()->first);
  return SaveLocked();
}

Status MomentLog::ReadSetting() {
  const std::lock_guard lock(mutex_);
  return ReadSettingLocked(/*is_switch=*/false);
}

Status MomentLog::ReadSettingLocked(bool is_switch, bool is_own) {
  const client::ItemKey key = history::SettingItem();
  KVFS_ASSIGN_OR_RETURN(const auto value, rows_->Present(key.pk, key.ck));
  pb::HistorySetting setting;
  if (!value.has_value() || !setting.ParseFromString(*value)) {
    return Status::Ok();  // the store may be about to be converted; the mount reports damage
  }
  const int64_t keep_micros = setting.uses_moments() ? setting.keep_micros() : 0;
  // Otherwise a stolen laptop could delete the files and then their history.
  if (keep_micros < keep_micros_ && !is_own) {
    if (state_.held_until() == 0) {
      state_.set_held_until(clock_.Now() + keep_micros_);
      return SaveLocked();
    }
    if (clock_.Now() < state_.held_until()) {
      return Status::Ok();
    }
  }
  const bool was_held = state_.held_until() != 0;
  state_.clear_held_until();
  if (keep_micros == keep_micros_) {
    return was_held ? SaveLocked() : Status::Ok();
  }
  if (keep_micros == 0 || keep_micros_ == 0) {
    BeginAnew();
    state_.mutable_present()->set_is_first(is_switch && setting.has_entries());
  }
  keep_micros_ = keep_micros;
  state_.set_keep_micros(keep_micros);
  return SaveLocked();
}

// ---- Changes ----

// Whether the present state gets a moment before the change (doc/design/history.md).
bool MomentLog::IsDue(int64_t at, bool merges, bool ends_pause, const BatchSaver& saver) {
  // This machine's side of a conflict must stay available as a whole.
  if (merges) {
    return true;
  }
  // A state that has rested is probably a finished save.
  if (at - state_.present().since() >= kRestMicros) {
    return true;
  }
  // The same holds if it has rested on the machine that the change comes from.
  if (ends_pause) {
    return true;
  }
  // A tree that never rests needs moments too.
  if (at - moments_.rbegin()->first >= kBusyMicros) {
    return true;
  }
  // Otherwise one row would stand for the changes of two steps, and an undo would take back both.
  if (saver.ReplacesOthersValue(&handovers_)) {
    return true;
  }
  // Otherwise a log that is written without a pause would hide all other saves.
  return saver.ReplacesRestedValue();
}

bool MomentLog::BeginsStep(const replication::TreeChange& change) const {
  const auto is_new = [this](const Step& step) {
    return step.id != 0 && !recent_steps_.Has(step.id);
  };
  return is_new(change.step) ||
         std::ranges::any_of(change.shares, is_new, &replication::StepShare::step);
}

void MomentLog::NoteSteps(const replication::TreeChange& change, const BatchSaver& saver,
                          int64_t now) {
  const auto note = [&](const Step& step) {
    if (step.id != 0) {
      recent_steps_.NoteChange(step, change.author, made_at_, now);
    }
  };
  note(change.step);
  std::ranges::for_each(change.shares, note, &replication::StepShare::step);
  for (const DisplacedFile& file : saver.displaced()) {
    recent_steps_.NoteDisplaced(file);
  }
  if (saver.merges_steps() && !moments_.rbegin()->second.has_merged_steps()) {
    moments_.rbegin()->second.set_has_merged_steps(true);
    unsaved_.insert(moments_.rbegin()->first);
  }
}

pb::Moment& MomentLog::Take(int64_t at) {
  if (is_unfinished_ && !moments_.empty()) {  // the latest moment is the last state that was shown
    unsaved_.insert(moments_.rbegin()->first);
    return moments_.rbegin()->second;
  }
  if (!is_current_) {
    if (!moments_.empty()) {
      unsaved_.insert(moments_.rbegin()->first);  // its counts are final
    }
    pb::Moment moment = state_.present();
    // Rows of moments that are gone may still be there, so no tag is used twice.
    last_tag_ = std::max(clock_.Now(), last_tag_ + 1);
    moment.set_tag(last_tag_);
    moments_[moment.tag()] = moment;
    state_.mutable_present()->clear_is_first();
    changed_ = ChangedItems();
    is_current_ = knows_changes_ = true;
  }
  assert(!moments_.empty() && "the present can be current only as the latest moment");
  pb::Moment& latest = moments_.rbegin()->second;
  latest.set_until(at);
  unsaved_.insert(latest.tag());
  return latest;
}

Status MomentLog::ApplyOn(Writes writes, const replication::ApplyOptions& options,
                          const replication::TreeChange& change, Applied* applied) {
  const int64_t now = clock_.Now();
  const bool is_foreign = change.author != 0;
  // An own change counts from when it was made, but later than the states before it, so that each
  // of those has a time that names it.
  const int64_t at =
      std::max({is_foreign ? now : now - change.age_micros, state_.present().since() + 1,
                moments_.empty() ? 0 : moments_.rbegin()->second.until()});
  const int64_t wall_at = clock_.Wall() - (now - at);
  if (!change.continues) {
    made_at_ = clock_.Wall() - change.age_micros;
  }
  const bool ends_pause = is_foreign && pauses_.EndsPause(change.author, made_at_);
  const bool merges = is_foreign && has_own_change_ && at - foreign_at_ >= kRestMicros;
  BatchSaver saver(rows_, &changed_, &change, &writes, at, wall_at,
                   is_foreign ? pauses_.ResumedAt(change.author, made_at_) : 0);
  KVFS_RETURN_IF_ERROR(saver.Attribute());
  is_unfinished_ = change.continues;
  const bool is_due =
      is_current_ || !knows_changes_ || changed_.size() >= kMaxChangedItems ||
      change.is_unfinished ||
      (!change.follows_at_once && (IsDue(at, merges, ends_pause, saver) || BeginsStep(change)));
  // Within a burst, a guess saves reads. After one, it would let a background job end the pause.
  const bool is_in_burst = at - state_.present().since() < kBurstMicros;
  KVFS_ASSIGN_OR_RETURN(const bool is_visible, saver.Examine(is_due || !is_in_burst));
  if (is_visible || change.is_unfinished) {
    if (is_due && !change.continues) {
      Take(at).set_precedes_merge(merges);
      applied->has_grown = true;
    }
    is_current_ = false;
    state_.mutable_present()->set_since(at);
    state_.mutable_present()->set_wall_since(wall_at);
    has_own_change_ = !is_foreign;
    foreign_at_ = is_foreign ? at : foreign_at_;
  }
  // A long write is no pause, although only its end is visible.
  if (is_foreign && (is_visible || !change.new_chunks.empty())) {
    pauses_.NoteChange(change.author, made_at_);
  }
  if (!moments_.empty()) {
    KVFS_RETURN_IF_ERROR(saver.Save(moments_.rbegin()->first));
    const pb::MomentUsage added = saver.Finish(&writes);
    AddUsage(added, moments_.rbegin()->second.mutable_usage());
    applied->has_grown |= added.content_bytes() > 0;
  }
  if (is_visible) {
    NoteSteps(change, saver, now);
  }
  KVFS_RETURN_IF_ERROR(NoteOtherItems(&writes, change, applied));
  if (!unsaved_.empty() || (is_visible && now - state_.now() >= kSaveStateMicros)) {
    AddUnsaved(&writes);
  }
  KVFS_ASSIGN_OR_RETURN(applied->position, host_->store->Apply(std::move(writes), options));
  is_unfinished_ = change.is_unfinished;
  unsaved_.clear();
  return Status::Ok();
}

Status MomentLog::NoteOtherItems(Writes* writes, const replication::TreeChange& change,
                                 Applied* applied) {
  const bool is_foreign = change.author != 0;
  Writes purges;
  for (const replication::StoreWrite& write : *writes) {
    const auto [pk, ck] = replication::SplitItemKey(write.key);
    const bool is_purge = pk == history::IndexPk() && ck == history::PurgeKey();
    if (write.kind != replication::StoreWrite::Kind::kPut || moments_.empty() ||
        !(is_purge || (is_foreign && pk == keys::ConflictsPk({})))) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const auto item, replication::DecodeItem(ck, write.value));
    for (const client::Sibling& one :
         item.has_value() ? item->siblings : std::vector<client::Sibling>()) {
      if (pb::MomentPath path; is_purge && path.ParseFromString(one.value)) {
        path.set_until_tag(moments_.rbegin()->first);
        // Another machine's purge waits for one period, so that a stolen machine cannot erase what
        // it has deleted.
        path.set_held_until(change.is_foreign ? clock_.Now() + keep_micros_ : 0);
        purges.push_back(replication::WriteOf(RowKey(NumberKey(Table::kPurge, one.dot.epoch),
                                                     static_cast<int64_t>(one.dot.counter) + 1),
                                              path.SerializeAsString()));
        // What changes from now on needs rows that the purge leaves.
        is_current_ = knows_changes_ = false;
        applied->has_work = true;
      } else if (pb::ConflictNote note; !is_purge && note.ParseFromString(one.value)) {
        ProtectSides(note);
      }
    }
  }
  std::ranges::move(purges, std::back_inserter(*writes));
  return Status::Ok();
}

// A conflict list names this machine's side by the time of its version.
void MomentLog::ProtectSides(const pb::ConflictNote& note) {
  const std::vector<pb::Moment> all = ListLocked();
  for (const pb::ConflictNote::Version& version : note.versions()) {
    const int64_t wall_at = client::MillisOf(version.time()) * 1000;
    const size_t side = BeforeMerge(all, ChooseMoment(all, wall_at, clock_.Now(), clock_.Wall()));
    if (all[side].precedes_merge() && !all[side].is_protected()) {
      moments_[all[side].tag()].set_is_protected(true);
      unsaved_.insert(all[side].tag());
    }
  }
}

Result<MomentLog::Applied> MomentLog::Apply(Writes writes, const replication::ApplyOptions& options,
                                            const replication::TreeChange& change) {
  Applied applied{.has_work = WritesSetting(writes)};
  const bool writes_setting = applied.has_work;
  if (!is_on() && !writes_setting) {
    KVFS_ASSIGN_OR_RETURN(applied.position, host_->store->Apply(std::move(writes), options));
    return applied;
  }
  const std::lock_guard lock(mutex_);
  if (!is_on()) {
    KVFS_ASSIGN_OR_RETURN(applied.position, host_->store->Apply(std::move(writes), options));
  } else if (const Status done = ApplyOn(std::move(writes), options, change, &applied);
             !done.ok()) {
    is_current_ = knows_changes_ = false;  // `changed_` lists rows that were not written
    return done;
  }
  if (writes_setting) {  // the batch has happened, so its author must not get this error
    const Status read = ReadSettingLocked(/*is_switch=*/true, /*is_own=*/!change.is_foreign);
    env::Job(host_->jobs, kMomentsJob).Report(read, 0);
  }
  return applied;
}

Result<int64_t> MomentLog::Mark() {
  const std::lock_guard lock(mutex_);
  if (!is_on()) {
    return Status::NotFound("history is off");
  }
  pb::Moment& moment = Take(clock_.Now());
  moment.set_is_protected(true);
  // A whole millisecond is short to type. An earlier mark would do for this store, but the
  // machine-local files may have changed since.
  moment.set_wall_mark(std::max(moment.wall_mark(), (clock_.Wall() / 1000 + 1) * 1000));
  KVFS_RETURN_IF_ERROR(SaveLocked());
  return moment.wall_mark();
}

Result<int64_t> MomentLog::Protect(int64_t tag) {
  const std::lock_guard lock(mutex_);
  if (!is_on() || (tag != kPresent && !moments_.contains(tag))) {
    return Status::Unavailable("that moment has just left the history");
  }
  pb::Moment& moment = tag == kPresent ? Take(clock_.Now()) : moments_.at(tag);
  moment.set_is_protected(true);
  unsaved_.insert(moment.tag());
  KVFS_RETURN_IF_ERROR(SaveLocked());
  return moment.tag();
}

// ---- Reading ----

std::vector<pb::Moment> MomentLog::ListLocked() const {
  std::vector<pb::Moment> all;
  std::ranges::transform(moments_, std::back_inserter(all), [](auto& one) { return one.second; });
  pb::Moment& present = all.emplace_back(state_.present());
  present.set_tag(kPresent);
  present.set_until(clock_.Now());
  return all;
}

std::vector<pb::Moment> MomentLog::List() const {
  const std::lock_guard lock(mutex_);
  return ListLocked();
}

bool MomentLog::Has(int64_t tag) const {
  const std::lock_guard lock(mutex_);
  return tag == kPresent || moments_.contains(tag);
}

std::vector<pb::RecentStep> MomentLog::ListRecentSteps() const {
  const std::lock_guard lock(mutex_);
  return recent_steps_.List(clock_.Now());
}

pb::MomentUsage MomentLog::Usage() const {
  const std::lock_guard lock(mutex_);
  pb::MomentUsage sum;
  for (const auto& [tag, moment] : moments_) {
    AddUsage(moment.usage(), &sum);
  }
  return sum;
}

uint64_t MomentLog::garbage_bytes() const {
  const std::lock_guard lock(mutex_);
  return state_.garbage_bytes();
}

// ---- Freeing ----

void MomentLog::DropLocked(const std::vector<int64_t>& tags) {
  for (const int64_t tag : tags) {
    const auto found = moments_.find(tag);
    // Protection keeps a moment from being thinned, but the oldest still goes by age or for space.
    if (found == moments_.end() || (found != moments_.begin() && found->second.is_protected())) {
      continue;
    }
    assert((found == moments_.begin() || std::next(found) != moments_.end()) &&
           "new rows need the latest moment while there is an earlier one");
    state_.set_garbage_bytes(state_.garbage_bytes() + found->second.usage().bytes() + 1);
    if (found != moments_.begin()) {  // which may see its rows, until the sweep knows
      AddUsage(found->second.usage(), std::prev(found)->second.mutable_usage());
      std::prev(found)->second.set_has_merged_steps(true);
      unsaved_.insert(std::prev(found)->first);
    }
    moments_.erase(found);
    unsaved_.insert(tag);
  }
  if (moments_.empty()) {
    changed_ = ChangedItems();
    is_current_ = knows_changes_ = false;
  }
}

Status MomentLog::Drop(const std::vector<int64_t>& tags) {
  const std::lock_guard lock(mutex_);
  DropLocked(tags);
  return unsaved_.empty() ? Status::Ok() : SaveLocked();
}

void MomentLog::BeginAnew() {
  while (!moments_.empty()) {
    DropLocked({moments_.begin()->first});
  }
  state_.clear_present();
  state_.mutable_present()->set_since(clock_.Now());
  state_.mutable_present()->set_wall_since(clock_.Wall());
}

Status MomentLog::DropAll() {
  const std::lock_guard lock(mutex_);
  BeginAnew();
  return is_on() ? SaveLocked() : Status::Ok();
}

void MomentLog::NoteErased() {
  const std::lock_guard lock(mutex_);
  state_.set_garbage_bytes(state_.garbage_bytes() + 1);
  is_current_ = knows_changes_ = false;  // `changed_` may list those rows
}

Status MomentLog::NoteSwept(const std::vector<pb::Moment>& before, uint64_t garbage_bytes,
                            const std::map<int64_t, pb::MomentUsage>& found) {
  const std::lock_guard lock(mutex_);
  for (const pb::Moment& old : before) {
    const auto moment = moments_.find(old.tag());
    if (moment == moments_.end()) {
      continue;
    }
    const pb::MomentUsage& now = moment->second.usage();
    pb::MomentUsage usage = found.contains(old.tag()) ? found.at(old.tag()) : pb::MomentUsage();
    usage.set_versions(usage.versions() + now.versions() - old.usage().versions());
    usage.set_bytes(usage.bytes() + now.bytes() - old.usage().bytes());
    usage.set_content_bytes(usage.content_bytes() + now.content_bytes() -
                            old.usage().content_bytes());
    if (usage.SerializeAsString() != now.SerializeAsString()) {
      *moment->second.mutable_usage() = usage;
      unsaved_.insert(old.tag());
    }
  }
  state_.set_garbage_bytes(state_.garbage_bytes() - garbage_bytes);
  return SaveLocked();
}

Status MomentLog::Release(const client::ChunkId& id) {
  const std::lock_guard lock(mutex_);  // so that no batch holds the chunk again meanwhile
  bool is_needed = false;
  const auto look = [&is_needed](ByteView /*subject*/, const std::vector<Row>& rows) {
    is_needed = std::ranges::any_of(rows, [](const Row& row) { return row.saved.has_value(); });
    return !is_needed;
  };
  const Bytes subjects = ChunkKey(Table::kChunk, id);
  KVFS_RETURN_IF_ERROR(rows_->Visit(subjects, keys::PrefixEnd(subjects), look).status());
  Writes writes{replication::WriteOf(ChunkKey(Table::kRelease, id), std::nullopt)};
  if (!is_needed) {
    const Bytes hold = replication::ChunkHoldKey(id);
    writes.push_back(replication::WriteOf(hold, std::nullopt));
    const auto references = host_->store->Scan(hold + '\0', replication::ChunkRefRange(id).second);
    KVFS_RETURN_IF_ERROR(references->status());
    if (!references->Valid()) {
      replication::StoreWrite& data = writes.emplace_back();
      data.kind = replication::StoreWrite::Kind::kDeleteLarge;
      data.key = replication::ChunkDataKey(id);
    }
  }
  return host_->store->Apply(std::move(writes), {}).status();
}

}  // namespace kvfs::fs::moments
