#include "fs/mount/coherence/foreign_changes.h"

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"

namespace kvfs::fs {
namespace {

void Understand(Ino home, ByteView ck, bool is_from_journal, ForeignChanges* meaning) {
  if (ck.empty()) {
    return;
  }
  if (ck == keys::Self()) {
    meaning->records.push_back({.ino = home, .home = home});
  } else if (static_cast<keys::Tag>(ck.front()) == keys::Tag::kInode) {
    meaning->records.push_back({.ino = keys::ParseOwner(ck).value_or(home), .home = home});
  }
  switch (static_cast<keys::Tag>(ck.front())) {
    case keys::Tag::kSelf:
    case keys::Tag::kTimes:
      meaning->attributes.insert(home);
      break;
    case keys::Tag::kDentry:
      if (const auto parts = keys::ParseDentry(ck)) {
        meaning->names.emplace(home, Bytes(parts->name));
      }
      break;
    case keys::Tag::kInode:  // one that says where the content is, too
    case keys::Tag::kInline:
    case keys::Tag::kBlock:
      if (const auto ino = keys::ParseOwner(ck)) {
        meaning->contents.insert(*ino);
      }
      break;
    case keys::Tag::kLink:
    case keys::Tag::kXattr:
      if (const auto ino = keys::ParseOwner(ck)) {
        meaning->attributes.insert(*ino);
      }
      break;
    case keys::Tag::kHistorySetting:
      meaning->history_setting = true;
      break;
    case keys::Tag::kLock:
      if (const auto ino = keys::ParseOwner(ck)) {
        meaning->locks[*ino] = {.ino = *ino, .home = home};
        if (is_from_journal) {
          meaning->offline_locks.insert(*ino);
        }
      }
      break;
    default:
      break;
  }
}

}  // namespace

ForeignChanges Understand(const std::vector<client::Change>& changes) {
  ForeignChanges meaning;
  for (const client::Change& change : changes) {
    if (change.pk.empty()) {
      meaning.everything = true;
      continue;
    }
    const auto home = keys::HomeOfPk(change.pk);
    if (!home) {
      continue;
    }
    if (change.cks.empty()) {
      meaning.homes.insert(*home);
      meaning.records.push_back({.ino = *home, .home = *home});
    }
    for (const Bytes& ck : change.cks) {
      Understand(*home, ck, change.is_from_journal, &meaning);
    }
    for (size_t i = 0; i < change.values.size(); ++i) {
      if (change.cks[i].starts_with(static_cast<char>(keys::Tag::kHeir))) {
        std::optional<Ino>& heir = meaning.heirs[*home];
        heir = change.values[i].has_value() ? keys::ParseOwner(change.cks[i]) : heir;
      }
    }
  }
  for (const Ino ino : meaning.contents) {
    meaning.attributes.erase(ino);
  }
  return meaning;
}

std::map<Ino, EntryName> PlacesOfUnits(const std::vector<client::Change>& changes) {
  std::map<Ino, EntryName> places;
  for (const client::Change& change : changes) {
    for (size_t i = 0; i < change.values.size(); ++i) {
      if (change.cks[i] != keys::Self() || !change.values[i].has_value()) {
        continue;
      }
      const Result<pb::Inode> record = DecodeInode(*change.values[i]);
      if (record.ok() && record->has_unit()) {
        places[record->ino()] = {record->sole_link().parent(), record->sole_link().name()};
      }
    }
  }
  return places;
}

}  // namespace kvfs::fs
