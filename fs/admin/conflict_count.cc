#include "fs/admin/conflict_count.h"

#include <algorithm>
#include <set>

#include "fs/model/inode_store.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"

namespace kvfs::fs {
namespace {

bool EntryLeadsTo(const client::Item& entry, Ino ino) {
  return std::ranges::any_of(entry.siblings, [ino](const client::Sibling& sibling) {
    const auto dentry = DecodeDentry(sibling.value);
    return dentry.ok() && dentry->ino() == ino;
  });
}

// Where the tree is derived, two notes can name one copy. It counts for the first, as in the list.
// `counted` holds the names of the copies so far.
Task<FsResult<size_t>> CountOpenAmong(client::Client* client,
                                      const std::vector<client::Item>* notes,
                                      std::set<std::pair<Ino, Bytes>>* counted) {
  struct NotedCopy {
    size_t note = 0;
    Ino ino = 0;
    bool is_winner = false;
    std::pair<Ino, Bytes> name;
  };
  std::set<size_t> open;
  std::vector<NotedCopy> copies;
  std::vector<client::ItemKey> names;  // parallel to `copies`
  for (size_t i = 0; i < notes->size(); ++i) {
    pb::ConflictNote note;
    if (!note.ParseFromString((*notes)[i].value())) {
      co_return Errno(EIO);
    }
    const std::vector<int> versions = VersionsToSettle(note);
    if (versions.empty()) {
      open.insert(i);
    }
    for (const int version : versions) {
      const pb::Link& place = note.versions(version).place();
      const auto hash = keys::NameHash(client->info().name_hash_key, place.name());
      copies.push_back({.note = i,
                        .ino = note.versions(version).ino(),
                        .is_winner = version == 0,
                        .name = {place.parent(), place.name()}});
      names.push_back({keys::DirectoryPk(place.parent()), keys::Dentry(hash, place.name())});
    }
  }
  if (names.empty()) {
    co_return open.size();
  }
  const auto entries = co_await client->GetMany(std::move(names));
  if (!entries.ok()) {
    co_return ToErrno(entries.error());
  }
  for (size_t i = 0; i < copies.size(); ++i) {
    const auto& entry = (*entries)[i];
    if (entry.has_value() && EntryLeadsTo(*entry, copies[i].ino) &&
        (!client->derives_tree() || copies[i].is_winner ||
         counted->insert(copies[i].name).second)) {
      open.insert(copies[i].note);
    }
  }
  co_return open.size();
}

}  // namespace

std::vector<int> VersionsToSettle(const pb::ConflictNote& note) {
  const bool makes_copies = note.kind() == pb::ConflictNote::CONTENT ||
                            note.kind() == pb::ConflictNote::NAME ||
                            note.kind() == pb::ConflictNote::DIRECTORIES;
  std::vector<int> copies;
  for (int i = 1; makes_copies && i < note.versions_size(); ++i) {
    const pb::Link& file = note.versions(0).place();
    const pb::Link& copy = note.versions(i).place();
    if (copy.parent() != 0 && (copy.parent() != file.parent() || copy.name() != file.name())) {
      copies.push_back(i);
    }
  }
  if (!copies.empty() || note.versions().empty() || note.versions(0).place().parent() == 0) {
    return copies;
  }
  // Such a note names only the place that the directory did not get.
  const bool is_elsewhere =
      note.kind() == pb::ConflictNote::MOVED_TWICE && note.versions_size() == 1;
  return is_elsewhere ? std::vector<int>() : std::vector<int>{0};
}

Task<FsResult<size_t>> CountOpenConflicts(client::Client* client, size_t limit) {
  constexpr uint32_t kNotesPerBatch = 256;
  const Bytes prefix = keys::ConflictNotePrefix();
  ItemPages pages(client, keys::ConflictsPk(client->info().realm), prefix, keys::PrefixEnd(prefix),
                  kNotesPerBatch);
  size_t count = 0;
  std::set<std::pair<Ino, Bytes>> counted;
  while (pages.HasMore() && count < limit) {
    const auto notes = co_await pages.Next();
    if (!notes.ok()) {
      co_return notes.error();
    }
    const auto open = co_await CountOpenAmong(client, &*notes, &counted);
    if (!open.ok()) {
      co_return open.error();
    }
    count += *open;
  }
  co_return std::min(count, limit);
}

}  // namespace kvfs::fs
