#include "fs/history/moments/batch_saver.h"

#include <algorithm>
#include <cassert>
#include <functional>
#include <string>

#include "fs/history/moments/schedule.h"
#include "fs/model/posix.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::fs::moments {
namespace {

using Cause = pb::HistoryEntry;
using WriteKind = replication::StoreWrite::Kind;

Result<std::optional<Bytes>> NewValue(ByteView stored) {
  std::optional<client::Item> item;
  if (!stored.empty()) {
    KVFS_ASSIGN_OR_RETURN(item, replication::DecodeItem({}, stored));
  }
  return item.has_value() ? std::optional(item->value()) : std::nullopt;
}

// A damaged record counts as none, so that it can still be removed.
std::optional<pb::Inode> IfShown(const std::optional<Bytes>& value) {
  Result<pb::Inode> record = DecodeInode(value.value_or(Bytes()));
  return record.ok() && IsShown(*record) ? std::optional(std::move(*record)) : std::nullopt;
}

// Reading a file, sweeping its references or writing its WAL makes no new version.
Bytes WithoutBookkeeping(std::optional<pb::Inode> record) {
  if (!record.has_value()) {
    return {};
  }
  record->clear_atime();
  record->clear_gc_gen();
  record->clear_family();
  return record->SerializeAsString();
}

// All who work in a directory change its times and its record, so those tell no steps apart.
bool IsNameOrFile(const Subject& subject) {
  return subject.is_entry() || (subject.is_record() && subject.owner != subject.home);
}

Cause::Cause CauseBetween(const pb::Inode& before, const std::optional<pb::Inode>& after) {
  if (!after.has_value()) {
    return Cause::DELETED;
  }
  if (!HaveSameContent(before, *after)) {
    return after->size() < before.size() ? Cause::TRUNCATED : Cause::WRITTEN;
  }
  // A rename or a link sets ctime too, but its entries say more.
  const bool is_renamed = before.nlink() != after->nlink() ||
                          before.subdirectories() != after->subdirectories() ||
                          before.sole_link().name() != after->sole_link().name() ||
                          before.sole_link().parent() != after->sole_link().parent();
  return is_renamed || before.ctime().set_at() == after->ctime().set_at() ? Cause::NAMED
                                                                          : Cause::ATTRIBUTES;
}

}  // namespace

BatchSaver::BatchSaver(const Rows* rows, ChangedItems* changed,
                       const replication::TreeChange* change, const Writes* batch, int64_t at,
                       int64_t wall_at, int64_t resumed_at)
    : rows_(rows),
      changed_(changed),
      change_(*change),
      at_(at),
      wall_at_(wall_at),
      resumed_at_(resumed_at) {
  for (const replication::StoreWrite& write : *batch) {
    const auto [pk, ck] = replication::SplitItemKey(write.key);
    if (const std::optional<Subject> subject = SubjectOfItem(pk, ck)) {
      items_.insert_or_assign(
          ItemSubject(subject->home, ck),
          Item{*subject, write.kind == WriteKind::kPut ? ByteView(write.value) : ByteView()});
    } else if (write.kind != WriteKind::kPut && write.kind != WriteKind::kDelete) {
      chunk_data_[write.key] = write.kind != WriteKind::kDeleteLarge;
    }
  }
}

// ---- Examining ----

Result<Ino> BatchSaver::InodeOf(Item* item) const {
  if (!item->subject.is_entry()) {
    return item->subject.owner;
  }
  KVFS_ASSIGN_OR_RETURN(std::optional<Bytes> value, NewValue(item->stored));
  if (!value.has_value()) {
    KVFS_RETURN_IF_ERROR(ReadBefore(item));
    value = item->before;
  }
  const Result<pb::Dentry> entry = DecodeDentry(value.value_or(Bytes()));
  return entry.ok() ? entry->ino() : 0;
}

Status BatchSaver::Attribute() {
  for (auto& [subject, item] : items_) {
    if (!change_.shares.empty()) {
      KVFS_ASSIGN_OR_RETURN(const Ino ino, InodeOf(&item));
      for (const replication::StepShare& share : change_.shares) {
        if (!std::ranges::binary_search(share.inodes, ino)) {
          continue;
        }
        if (item.step == nullptr) {
          item.step = &share.step;
        } else {
          item.later_steps.push_back(&share.step);
        }
      }
    }
    item.step = item.step != nullptr ? item.step : &change_.step;
  }
  return Status::Ok();
}

bool BatchSaver::IsSameWork(const ChangedItem& changed, const Step& step) const {
  return changed.author == change_.author && changed.step == step.id &&
         (step.id != 0 || changed.resumed_at == resumed_at_);
}

bool BatchSaver::ReplacesRestedValue() const {
  return std::ranges::any_of(items_, [this](const auto& one) {
    const auto found = changed_->find(one.first);
    return found != changed_->end() && at_ - found->second.at >= kRestMicros;
  });
}

bool BatchSaver::ReplacesOthersValue(replication::Handovers* handovers) const {
  bool replaces = false;
  for (const auto& [subject, item] : items_) {
    const auto found = IsNameOrFile(item.subject) ? changed_->find(subject) : changed_->end();
    if (found == changed_->end()) {
      continue;
    }
    const ChangedItem& other = found->second;
    const StepId step = item.step->id;
    if (other.author != change_.author) {
      replaces = true;
    } else if (other.step != step) {
      replaces |= step == 0 || other.step == 0 ||
                  handovers->IsFirst(std::hash<Bytes>()(subject), other.step, step);
    }
  }
  return replaces;
}

Status BatchSaver::ReadBefore(Item* item) const {
  if (!std::exchange(item->is_read, true)) {
    KVFS_ASSIGN_OR_RETURN(item->before, rows_->At(item->subject.home, item->subject.ck, kPresent));
  }
  return Status::Ok();
}

Result<const BatchSaver::Owner*> BatchSaver::OwnerOf(InodeRef ref) {
  const auto [owner, is_new] = owners_.try_emplace(ref.ino);
  if (!is_new) {
    return &owner->second;
  }
  const auto written = items_.find(RecordSubject(ref));
  if (written == items_.end()) {
    KVFS_ASSIGN_OR_RETURN(owner->second.before, rows_->ShownRecord(ref, kPresent));
    owner->second.after = owner->second.before;
  } else {
    KVFS_RETURN_IF_ERROR(ReadBefore(&written->second));
    KVFS_ASSIGN_OR_RETURN(const auto after, NewValue(written->second.stored));
    owner->second = {IfShown(written->second.before), IfShown(after)};
  }
  return &owner->second;
}

Result<bool> BatchSaver::IsVisible(Item* item) {
  const Subject& subject = item->subject;
  KVFS_RETURN_IF_ERROR(ReadBefore(item));
  // A directory's own few items change only while it exists, or with that.
  if (subject.is_record() || subject.tag() > keys::Tag::kDentry) {
    KVFS_ASSIGN_OR_RETURN(const Owner* const owner, OwnerOf({subject.owner, subject.home}));
    if (!owner->is_shown()) {
      return false;
    }
    if (subject.is_record()) {
      return !owner->before.has_value() ||
             WithoutBookkeeping(owner->before) != WithoutBookkeeping(owner->after);
    }
  }
  KVFS_ASSIGN_OR_RETURN(const auto after, NewValue(item->stored));
  return after != item->before;
}

Result<bool> BatchSaver::Examine(bool is_exact) {
  bool is_visible = false;
  for (auto& [subject, item] : items_) {
    const auto changed = is_exact ? changed_->end() : changed_->find(subject);
    item.is_visible = changed != changed_->end() && IsSameWork(changed->second, *item.step);
    if (!item.is_visible) {
      KVFS_ASSIGN_OR_RETURN(item.is_visible, IsVisible(&item));
    }
    is_visible |= item.is_visible;
  }
  return is_visible;
}

// ---- Saving ----

pb::SavedItem BatchSaver::Saved(const Step& step) const {
  pb::SavedItem saved;
  if (step.id != 0) {
    saved.set_step(step.id);
    saved.set_program(std::string(step.program.text()));
    saved.set_undoes(step.undoes);
  }
  saved.set_wall_until(wall_at_);
  saved.set_author(change_.author);
  saved.set_resumed_at(resumed_at_);
  saved.set_cause(Cause::NAMED);
  return saved;
}

void BatchSaver::Put(Bytes key, const std::optional<pb::SavedItem>& saved) {
  Bytes value = saved.has_value() ? saved->SerializeAsString() : Bytes();
  usage_.set_bytes(usage_.bytes() + key.size() + value.size());
  added_[std::move(key)] = std::move(value);
}

bool BatchSaver::ChangesEntriesOf(Ino directory) const {
  const auto first = items_.lower_bound(ItemSubject(directory, keys::DentryPrefix()));
  return first != items_.end() && first->second.subject.home == directory &&
         first->second.subject.is_entry();
}

Result<Cause::Cause> BatchSaver::CauseOf(const Item& item) {
  assert(item.is_read && "Examine() reads each item that gets its first row");
  if (item.subject.is_record()) {
    const Owner& owner = owners_.at(item.subject.owner);
    const Cause::Cause cause = CauseBetween(*owner.before, owner.after);
    if (cause != Cause::ATTRIBUTES) {
      return cause;
    }
    // A directory's record also takes over the times of its entries when the mount notes a read.
    const bool notes_read = item.step->id == 0 && item.subject.owner == item.subject.home &&
                            owner.before->atime().set_at() != owner.after->atime().set_at();
    // One record can remove a subdirectory and make another, which changes only the times.
    const bool follows_entries = owner.before->owner_set_at() == owner.after->owner_set_at() &&
                                 (notes_read || ChangesEntriesOf(item.subject.owner));
    return follows_entries ? Cause::NAMED : cause;
  }
  const Result<pb::Dentry> entry =
      item.subject.is_entry() ? DecodeDentry(*item.before) : Status::NotFound("no entry");
  if (!entry.ok()) {
    return Cause::NAMED;
  }
  KVFS_ASSIGN_OR_RETURN(const Owner* const owner, OwnerOf({entry->ino(), entry->home()}));
  if (!owner->before.has_value()) {
    return Cause::NAMED;  // in a snapshot
  }
  const bool has_moved =
      owner->after.has_value() && owner->after->nlink() >= owner->before->nlink();
  if (has_moved) {
    return Cause::RENAMED;
  }
  return item.stored.empty() ? Cause::DELETED : Cause::REPLACED;
}

// Usually a moment parts such changes. But the states within a run of stashed records have none,
// and neither have those between steps that alternate.
Status BatchSaver::SaveIfLater(const Bytes& subject, const Step& step, int64_t tag) {
  constexpr int kMaxLaterSteps = 256;  // each rewrites the row
  ChangedItem& changed = changed_->at(subject);
  if (IsSameWork(changed, step)) {
    return Status::Ok();
  }
  Bytes key = RowKey(subject, tag);
  std::optional<Bytes> stored;
  if (const auto added = added_.find(key); added != added_.end()) {
    stored = added->second;
  } else {
    KVFS_ASSIGN_OR_RETURN(stored, replication::StoreItems(rows_->store()).Read(key));
  }
  pb::SavedItem saved;
  if (!stored.has_value() || !saved.ParseFromString(*stored)) {
    return Status::Ok();  // the row's readers report that, and the change must not fail for it
  }
  changed.has_later = true;
  if (step.id != 0 && std::ranges::contains(saved.later(), step.id, &pb::SavedItem::step)) {
    return Status::Ok();
  }
  if (saved.later_size() >= kMaxLaterSteps) {
    merges_steps_ = true;
    return Status::Ok();
  }
  saved.set_was_absent(changed.was_absent);
  *saved.add_later() = Saved(step);
  added_[std::move(key)] = saved.SerializeAsString();
  return Status::Ok();
}

Status BatchSaver::SaveFirst(const Bytes& subject, const Item& item, int64_t tag) {
  const Subject& what = item.subject;
  const Step step = what.is_entry() || what.is_record() ? *item.step : Step();
  const std::optional<pb::Inode>* const record =
      what.is_record() ? &owners_.at(what.owner).before : nullptr;
  const bool was_shown = record != nullptr ? record->has_value() : item.before.has_value();
  std::optional<pb::SavedItem> saved;
  if (was_shown) {
    KVFS_ASSIGN_OR_RETURN(const Cause::Cause cause, CauseOf(item));
    saved = Saved(step);
    saved->set_value(*item.before);
    saved->set_cause(cause);
    usage_.set_versions(usage_.versions() + (IsVersion(what, *saved) ? 1 : 0));
    const bool loses_content = cause != Cause::NAMED && cause != Cause::ATTRIBUTES;
    if (record != nullptr && S_ISREG((*record)->mode()) && loses_content) {
      displaced_.push_back({step.id, what.owner, history::BornAt(**record)});
    }
  } else if (what.is_entry()) {
    saved = Saved(step);
    saved->set_was_absent(true);
  }
  changed_->at(subject).was_absent = !was_shown;
  Put(RowKey(subject, tag), saved);
  return Status::Ok();
}

Status BatchSaver::SaveVisible(const Bytes& subject, const Item& item, int64_t tag) {
  assert(tag != kPresent && "a row belongs to a moment that was taken");
  const auto [changed, is_first] = changed_->try_emplace(subject);
  if (item.subject.is_record() && !changed->second.was_absent) {
    KVFS_ASSIGN_OR_RETURN(const auto after, NewValue(item.stored));
    if (!IfShown(after).has_value()) {  // its chunks are dropped later, but are history from now on
      KVFS_ASSIGN_OR_RETURN(const Owner* const owner,
                            OwnerOf({item.subject.owner, item.subject.home}));
      usage_.set_bytes(usage_.bytes() + owner->before.value_or(pb::Inode()).allocated_bytes());
    }
  }
  const auto note = [&](const Step& step) {
    changed->second.at = at_;
    changed->second.author = change_.author;
    changed->second.resumed_at = resumed_at_;
    changed->second.step = step.id;
  };
  // A moment needs only the value before the first change, so further changes cost no row.
  const bool tells_steps_apart = IsNameOrFile(item.subject);
  if (is_first) {
    KVFS_RETURN_IF_ERROR(SaveFirst(subject, item, tag));
  } else if (tells_steps_apart) {
    KVFS_RETURN_IF_ERROR(SaveIfLater(subject, *item.step, tag));
  }
  note(*item.step);
  for (const Step* const step : item.later_steps) {
    if (tells_steps_apart) {
      KVFS_RETURN_IF_ERROR(SaveIfLater(subject, *step, tag));
    }
    note(*step);
  }
  // If another step has deleted it, the row stays, so that its undo can name what it lacks.
  const bool has_come_and_gone = !is_first && changed->second.was_absent && item.stored.empty();
  if (has_come_and_gone && !changed->second.has_later) {
    added_[RowKey(subject, tag)] = std::nullopt;
    changed_->erase(changed);
  }
  return Status::Ok();
}

Result<int64_t> BatchSaver::LastShown(InodeRef ref) const {
  KVFS_ASSIGN_OR_RETURN(const std::vector<Row> rows, rows_->Of(RecordSubject(ref)));
  const auto last = std::ranges::find_if(rows.rbegin(), rows.rend(),
                                         [](const Row& row) { return row.saved.has_value(); });
  return last != rows.rend() ? last->tag : 0;
}

Result<bool> BatchSaver::SaveOnce(const Bytes& subject, int64_t tag,
                                  const std::optional<pb::SavedItem>& saved, bool is_erased) {
  KVFS_ASSIGN_OR_RETURN(const std::vector<Row> rows, rows_->Of(subject));
  if (tag > (rows.empty() ? 0 : rows.back().tag)) {
    Put(RowKey(subject, tag), saved);
    return true;
  }
  if (is_erased && !rows.empty() && !rows.back().saved.has_value()) {
    added_[RowKey(subject, rows.back().tag)] = std::nullopt;  // the present says the same
  }
  return false;
}

// Without this row, the chunk would seem to be needed by all earlier moments.
Status BatchSaver::SaveNewChunk(const client::ChunkDrop& chunk, int64_t tag) {
  const Bytes key = replication::ChunkDataKey(chunk.id);
  bool is_here = false;
  if (chunk_data_.contains(key)) {
    is_here = chunk_data_[key];
  } else {
    KVFS_ASSIGN_OR_RETURN(is_here, rows_->store()->Contains(key));
  }
  const Bytes subject = ChunkSubject(chunk.id, chunk.ref.ino);
  KVFS_ASSIGN_OR_RETURN(const std::vector<Row> rows, rows_->Of(subject));
  // It is new to its author, but this machine may have written the same.
  if (is_here && rows.empty()) {
    Put(RowKey(subject, tag), std::nullopt);
  }
  return Status::Ok();
}

Status BatchSaver::SaveDrop(const client::ChunkDrop& chunk, int64_t tag) {
  const Bytes key = replication::ChunkDataKey(chunk.id);
  const auto size = rows_->store()->SizeOf(key);
  if (!size.ok()) {
    return size.status().code() == Code::kNotFound ? Status::Ok() : size.status();
  }
  const InodeRef file{chunk.ref.ino, chunk.ref.home};
  KVFS_ASSIGN_OR_RETURN(const Owner* const owner, OwnerOf(file));
  if (!owner->is_shown()) {
    KVFS_ASSIGN_OR_RETURN(tag, LastShown(file));
  }
  pb::SavedItem saved = Saved();
  saved.set_chunk_bytes(size->raw_bytes);
  saved.set_chunk_level(chunk.ref.level);
  // The row of a new chunk stays, because one drop can be noted twice: by its record, and when the
  // file's content job releases the chunk.
  KVFS_ASSIGN_OR_RETURN(const bool is_saved, SaveOnce(ChunkSubject(chunk.id, file.ino), tag, saved,
                                                      /*is_erased=*/false));
  if (is_saved) {
    added_[replication::ChunkHoldKey(chunk.id)] = Bytes();
    chunk_data_[key] = true;
    usage_.set_bytes(usage_.bytes() + (owner->after.has_value() ? size->raw_bytes : 0));
    usage_.set_content_bytes(usage_.content_bytes() + (chunk.ref.level == 0 ? size->raw_bytes : 0));
  }
  return Status::Ok();
}

Status BatchSaver::Save(int64_t tag) {
  for (auto& [subject, item] : items_) {
    const auto owner = owners_.find(item.subject.owner);
    if (item.is_visible) {
      KVFS_RETURN_IF_ERROR(SaveVisible(subject, item, tag));
    } else if (owner != owners_.end() && !owner->second.is_shown()) {
      // A deleted file is taken apart later. Only the moments at which it had a name need that.
      const InodeRef file{item.subject.owner, item.subject.home};
      int64_t last = 0;
      if (!item.subject.is_record()) {
        KVFS_ASSIGN_OR_RETURN(last, LastShown(file));
      }
      std::optional<pb::SavedItem> saved;
      if (item.before.has_value()) {
        saved = Saved();
        saved->set_value(*item.before);
      }
      KVFS_RETURN_IF_ERROR(SaveOnce(subject, last, saved, item.stored.empty()).status());
    }
  }
  for (const client::ChunkDrop& chunk : change_.new_chunks) {
    KVFS_RETURN_IF_ERROR(SaveNewChunk(chunk, tag));
  }
  for (const client::ChunkDrop& chunk : change_.drops) {
    KVFS_RETURN_IF_ERROR(SaveDrop(chunk, tag));
  }
  return Status::Ok();
}

pb::MomentUsage BatchSaver::Finish(Writes* batch) {
  items_.clear();  // they point into the batch
  // The batch must not delete the data of a chunk that has just got a hold.
  std::erase_if(*batch, [this](const replication::StoreWrite& write) {
    return write.kind == WriteKind::kDeleteLarge && chunk_data_[write.key];
  });
  for (auto& [key, value] : added_) {
    batch->push_back(replication::WriteOf(key, std::move(value)));
  }
  return usage_;
}

}  // namespace kvfs::fs::moments
