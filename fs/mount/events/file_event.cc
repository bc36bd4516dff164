#include "fs/mount/events/file_event.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/model/writers.h"

namespace kvfs::fs {
namespace {

using EventKind = FileEvent::Kind;

// Changes of one inode that lie further apart than this are not in one record.
constexpr int64_t kMaxRecordSpanMillis = 1000;

EntryName EntryOfLink(const pb::Link& link) { return {link.parent(), link.name()}; }

// The items of one record, by kind. Readers report the ones that do not decode.
struct RecordItems {
  std::vector<FileEvent> named;
  std::vector<EntryName> unnamed;
  std::vector<pb::Inode> inodes;
  std::map<Ino, EntryName> tombstones;  // the name that each directory had
  std::set<Ino> made_directories;
  std::set<Ino> removed_directories;
  std::set<Ino> with_changed_entries;
  std::set<Ino> renamed;  // inodes that have got a name, or lost one of several
  std::set<Ino> written;
  std::set<Ino> with_changed_xattrs;

  void Add(Ino home, ByteView ck, std::optional<ByteView> value) {
    const auto tag = static_cast<keys::Tag>(ck.front());
    if (const auto name = keys::ParseDentry(ck)) {
      AddEntry({home, Bytes(name->name)}, value);
    } else if (tag == keys::Tag::kInline) {  // a truncation erases it
      written.insert(keys::ParseOwner(ck).value_or(0));
    } else if (tag == keys::Tag::kLink) {
      renamed.insert(keys::ParseOwner(ck).value_or(0));
    } else if (tag == keys::Tag::kXattr) {
      with_changed_xattrs.insert(keys::ParseOwner(ck).value_or(0));
    } else if (!value.has_value()) {
      if (tag == keys::Tag::kSelf) {
        removed_directories.insert(home);
      }
    } else if (tag == keys::Tag::kSelf || tag == keys::Tag::kInode) {
      if (auto inode = DecodeInode(*value); inode.ok()) {
        inodes.push_back(std::move(*inode));
      }
    } else if (tag == keys::Tag::kGrave) {
      if (const auto tombstone = DecodeInode(*value); tombstone.ok()) {
        tombstones[home] = EntryOfLink(tombstone->sole_link());
      }
    } else if (tag == keys::Tag::kAlive) {
      made_directories.insert(home);
    }
  }

  void AddEntry(EntryName entry, std::optional<ByteView> value) {
    with_changed_entries.insert(entry.parent);
    if (!value.has_value()) {
      unnamed.push_back(std::move(entry));
    } else if (const auto holder = DecodeDentry(*value); holder.ok()) {
      renamed.insert(holder->ino());
      named.push_back({.kind = EventKind::kCreate,
                       .entry = std::move(entry),
                       .inode = {holder->ino(), holder->home()},
                       .is_directory = holder->ino() == holder->home()});
    }
  }
};

// Returns the last name of each inode that the record deletes, and whether it was a directory.
std::map<EntryName, bool> NamesOfDeleted(const RecordItems& items) {
  std::map<EntryName, bool> names;
  for (const pb::Inode& inode : items.inodes) {
    if (inode.nlink() == 0 && inode.has_last_link()) {
      names[EntryOfLink(inode.last_link())] = false;
    }
  }
  for (const auto& [directory, name] : items.tombstones) {
    if (items.removed_directories.contains(directory)) {
      names[name] = true;
    }
  }
  return names;
}

// Returns the name that a rename has vacated. A rename has a record of its own, which sets one
// entry and erases one that no deletion explains.
std::optional<EntryName> SourceOfMove(const RecordItems& items,
                                      const std::map<EntryName, bool>& deleted) {
  if (items.named.size() != 1 || items.unnamed.size() != 1 || deleted.contains(items.unnamed[0]) ||
      items.made_directories.contains(items.named[0].inode.ino)) {
    return std::nullopt;
  }
  return items.unnamed[0];
}

// Sorts by how many of the directories in `places` lie above each event's entry.
template <typename Compare>
void SortByDepth(const std::map<Ino, EntryName>& places, Compare compare,
                 std::vector<FileEvent>* events) {
  std::map<Ino, size_t> depths;  // by parent
  for (const FileEvent& event : *events) {
    const auto [depth, is_new] = depths.try_emplace(event.entry.parent, 0);
    // The limit ends a cycle, which concurrent moves can leave among tombstones.
    for (auto above = places.find(event.entry.parent);
         is_new && above != places.end() && depth->second < places.size();
         above = places.find(above->second.parent)) {
      ++depth->second;
    }
  }
  std::ranges::stable_sort(*events, compare,
                           [&](const FileEvent& event) { return depths.at(event.entry.parent); });
}

// Returns them children first.
std::vector<FileEvent> DeletionsOf(const RecordItems& items,
                                   const std::map<EntryName, bool>& deleted) {
  std::vector<FileEvent> events;
  for (const EntryName& entry : items.unnamed) {
    // A merge or the removal of one link among several can erase an entry and delete no inode.
    const auto found = deleted.find(entry);
    const bool is_directory =
        found != deleted.end() ? found->second : !items.removed_directories.empty();
    events.push_back({.kind = EventKind::kDelete, .entry = entry, .is_directory = is_directory});
  }
  // Only a deletion tells the watchers of a replaced inode that its name leads elsewhere now.
  for (const FileEvent& create : items.named) {
    if (const auto found = deleted.find(create.entry); found != deleted.end()) {
      events.push_back(
          {.kind = EventKind::kDelete, .entry = create.entry, .is_directory = found->second});
    }
  }
  SortByDepth(items.tombstones, std::greater<>(), &events);
  return events;
}

// Returns them parents first.
std::vector<FileEvent> CreationsOf(const RecordItems& items) {
  std::vector<FileEvent> events = items.named;
  std::map<Ino, EntryName> places;
  for (FileEvent& create : events) {
    create.is_new = items.made_directories.contains(create.inode.ino);
    if (create.is_directory) {
      places[create.inode.ino] = create.entry;
    }
  }
  SortByDepth(places, std::less<>(), &events);
  return events;
}

void AddNameEvents(const RecordItems& items, std::vector<FileEvent>* events) {
  const std::map<EntryName, bool> deleted = NamesOfDeleted(items);
  if (std::optional<EntryName> source = SourceOfMove(items, deleted)) {
    FileEvent& move = events->emplace_back(items.named[0]);
    move.kind = EventKind::kMove;
    move.to = std::exchange(move.entry, std::move(*source));
    return;
  }
  events->append_range(DeletionsOf(items, deleted));
  events->append_range(CreationsOf(items));
}

// Whether a record with a change at `later` can also hold the one at `earlier`.
bool MayShareRecord(client::HybridTime earlier, client::HybridTime later) {
  return client::MillisOf(later) <= client::MillisOf(earlier) + kMaxRecordSpanMillis;
}

// A record has only the new values, so the inode's times must tell what has changed.
bool HasChangedAttributes(const RecordItems& items, const pb::Inode& inode, bool is_written) {
  if (items.renamed.contains(inode.ino())) {
    return false;  // the event of its name makes a watcher look
  }
  if (items.with_changed_xattrs.contains(inode.ino())) {
    return true;
  }
  if (is_written) {
    const bool was_set_after_creation = inode.owner_set_at() != inode.btime().set_at();
    return was_set_after_creation && MayShareRecord(inode.owner_set_at(), inode.ctime().set_at());
  }
  const bool counts_subdirectories = items.with_changed_entries.contains(inode.ino());
  const bool was_only_read = !MayShareRecord(inode.ctime().set_at(), inode.atime().set_at());
  return !counts_subdirectories && !was_only_read;
}

void AddInodeEvents(const RecordItems& items, std::vector<FileEvent>* events) {
  for (const pb::Inode& inode : items.inodes) {
    if (inode.ino() == inode.home()) {
      if (HasChangedAttributes(items, inode, /*is_written=*/false)) {
        events->push_back(DirectoryEvent(inode.ino()));
      }
      continue;
    }
    if (inode.nlink() == 0) {
      continue;
    }
    const auto add = [&](EventKind kind) {
      events->push_back({.kind = kind,
                         .entry = EntryOfLink(inode.sole_link()),
                         .inode = {inode.ino(), inode.home()}});
    };
    const bool is_written = S_ISREG(inode.mode()) && items.written.contains(inode.ino()) &&
                            (inode.size() > 0 || !items.renamed.contains(inode.ino()));
    if (is_written) {
      add(EventKind::kWrite);
    }
    if (HasChangedAttributes(items, inode, is_written)) {
      add(EventKind::kAttributes);
    }
  }
}

// A close that has nothing left to write changes only its writer's item.
void AddCloseEvents(const client::Change& change, std::vector<FileEvent>* events) {
  std::set<Ino> written;
  for (const FileEvent& event : *events) {
    if (event.kind == EventKind::kWrite) {
      written.insert(event.inode.ino);
    }
  }
  for (size_t i = 0; i < change.values.size(); ++i) {
    const std::optional<writers::Writer> writer = writers::Parse(change.cks[i], change.values[i]);
    if (writer.has_value() && writer->stage == writers::Stage::kClosed &&
        written.insert(writer->file.ino).second) {
      events->push_back({.kind = EventKind::kWrite, .inode = writer->file});
    }
  }
}

}  // namespace

FileEvent DirectoryEvent(Ino directory) {
  return {.entry = {directory, "."}, .inode = {directory, directory}, .is_directory = true};
}

std::vector<FileEvent> EventsOf(const std::vector<client::Change>& changes) {
  std::vector<FileEvent> events;
  RecordItems items;
  for (const client::Change& change : changes) {
    const std::optional<Ino> home = change.pk.empty() ? kRootIno : keys::HomeOfPk(change.pk);
    if (home.has_value() && change.values.empty()) {
      events.push_back(DirectoryEvent(*home));
    }
    for (size_t i = 0; home.has_value() && i < change.values.size(); ++i) {
      items.Add(*home, change.cks[i], change.values[i]);
    }
  }
  AddNameEvents(items, &events);
  AddInodeEvents(items, &events);
  for (const client::Change& change : changes) {
    if (change.pk == writers::Pk()) {
      AddCloseEvents(change, &events);
    }
  }
  return events;
}

}  // namespace kvfs::fs
