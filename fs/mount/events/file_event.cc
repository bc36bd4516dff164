#include "fs/mount/events/file_event.h"

#include <algorithm>
#include <set>
#include <utility>
#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/model/writers.h"

namespace kvfs::fs {
namespace {

// The items of one commit, by kind. Readers report the ones that do not decode.
struct CommitItems {
  std::vector<FileEvent> named;
  std::vector<EntryName> unnamed;
  std::vector<pb::Inode> records;
  std::set<Ino> written;
  std::set<Ino> made_directories;
  bool removes_directory = false;

  void Add(Ino home, ByteView ck, std::optional<ByteView> value) {
    const auto tag = static_cast<keys::Tag>(ck.front());
    const auto name = keys::ParseDentry(ck);
    if (!value.has_value()) {
      removes_directory |= tag == keys::Tag::kSelf;
      if (name.has_value()) {
        unnamed.push_back({home, Bytes(name->name)});
      }
    } else if (name.has_value()) {
      if (const auto entry = DecodeDentry(*value); entry.ok()) {
        named.push_back({.kind = FileEvent::Kind::kCreate,
                         .entry = {home, Bytes(name->name)},
                         .inode = {entry->ino(), entry->home()},
                         .is_directory = entry->ino() == entry->home()});
      }
    } else if (tag == keys::Tag::kSelf || tag == keys::Tag::kInode) {
      if (auto record = DecodeInode(*value); record.ok()) {
        records.push_back(std::move(*record));
      }
    } else if (tag == keys::Tag::kInline) {
      written.insert(keys::ParseOwner(ck).value_or(0));
    } else if (tag == keys::Tag::kAlive) {
      made_directories.insert(home);
    }
  }
};

void AddNameEvents(const CommitItems& items, std::vector<FileEvent>* events) {
  if (items.named.size() == 1 && items.unnamed.size() == 1) {
    FileEvent& move = events->emplace_back(items.named[0]);
    move.kind = FileEvent::Kind::kMove;
    move.to = std::exchange(move.entry, items.unnamed[0]);
    return;
  }
  for (const EntryName& entry : items.unnamed) {
    events->push_back({.kind = FileEvent::Kind::kDelete,
                       .entry = entry,
                       .is_directory = items.removes_directory});
  }
  for (const FileEvent& create : items.named) {
    events->emplace_back(create).is_new = items.made_directories.contains(create.inode.ino);
  }
}

void AddInodeEvents(const CommitItems& items, std::vector<FileEvent>* events) {
  const bool changes_names = !items.named.empty() || !items.unnamed.empty();
  for (const pb::Inode& record : items.records) {
    const bool is_written = S_ISREG(record.mode()) && items.written.contains(record.ino()) &&
                            (record.size() > 0 || !changes_names);
    const bool was_only_read = record.atime().set_at() > record.ctime().set_at();
    if (!is_written && (changes_names || was_only_read)) {
      continue;
    }
    if (record.ino() == record.home()) {
      events->push_back(DirectoryEvent(record.ino()));
    } else if (record.nlink() > 0) {
      events->push_back(
          {.kind = is_written ? FileEvent::Kind::kWrite : FileEvent::Kind::kAttributes,
           .entry = {record.sole_link().parent(), record.sole_link().name()},
           .inode = {record.ino(), record.home()}});
    }
  }
}

// A close that has nothing left to write changes only its writer's item.
void AddCloseEvents(const client::Change& change, std::vector<FileEvent>* events) {
  for (size_t i = 0; i < change.values.size(); ++i) {
    const std::optional<writers::Writer> writer = writers::Parse(change.cks[i], change.values[i]);
    const auto is_its_write = [&](const FileEvent& event) {
      return event.kind == FileEvent::Kind::kWrite && event.inode == writer->file;
    };
    if (writer.has_value() && writer->stage == writers::Stage::kClosed &&
        std::ranges::none_of(*events, is_its_write)) {
      events->push_back({.kind = FileEvent::Kind::kWrite, .inode = writer->file});
    }
  }
}

}  // namespace

FileEvent DirectoryEvent(Ino directory) {
  return {.entry = {directory, "."}, .inode = {directory, directory}, .is_directory = true};
}

std::vector<FileEvent> EventsOf(const std::vector<client::Change>& commit) {
  std::vector<FileEvent> events;
  CommitItems items;
  for (const client::Change& change : commit) {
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
  for (const client::Change& change : commit) {
    if (change.pk == writers::Pk()) {
      AddCloseEvents(change, &events);
    }
  }
  return events;
}

}  // namespace kvfs::fs
