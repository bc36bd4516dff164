#include "fs/tree/old_facts.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "fs/model/program_names.h"
#include "fs/tree/commit_items.h"
#include "fs/tree/file_chunks.h"
#include "fs/tree/render.h"
#include "fs/tree/subject.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::derive {
namespace {

using client::Sibling;
using keys::Tag;

// No record or transaction has a counter with this bit, so it makes a second stamp from a dot.
constexpr uint64_t kMadeUpCounter = uint64_t{1} << 63;

struct OldFact {
  InodeRef ref;
  pb::Fact fact;  // with its stamp
};
// By inode, register and dot. An annotation therefore follows its value.
using OldFacts = std::map<std::tuple<Ino, Kind, uint64_t, Bytes, client::Dot>, OldFact>;

VersionStamp StampOfValue(const Sibling& value) { return {.time = value.time, .dot = value.dot}; }

pb::Place PlaceOfLink(const pb::Link& link) {
  pb::Place place;
  place.set_parent(link.parent());
  place.set_name(link.name());
  place.set_link_id(link.link_id());
  return place;
}

// Collects the facts of some items.
class OldFactReader {
 public:
  explicit OldFactReader(const client::OldItems& items) : items_(items) {}

  // A file's record stands for its content too.
  Status Read(const client::ItemKey& key) {
    KVFS_ASSIGN_OR_RETURN(const std::vector<Sibling> values, items_(key));
    const Ino home = keys::HomeOfPk(key.pk).value_or(0);
    const auto tag = static_cast<Tag>(key.ck.front());
    if (tag == Tag::kInode) {
      return ReadFile({.ino = keys::ParseInode(key.ck).value_or(0), .home = home}, values);
    }
    for (const Sibling& value : values) {
      if (tag == Tag::kSelf || tag == Tag::kGrave) {
        AddDirectory(home, value);
      } else if (tag == Tag::kDentry) {
        AddEntry(home, key.ck, value);
      } else {
        AddOther(home, key, value);
      }
    }
    return Status::Ok();
  }

  OldFacts Take() { return std::move(facts_); }

 private:
  const pb::Fact* Add(InodeRef ref, pb::Fact fact, const VersionStamp& stamp) {
    pb::FactChanges changes;
    pb::FactChanges::OfInode* const inode = changes.add_inodes();
    inode->set_ino(ref.ino);
    inode->set_home(ref.home);
    pb::Fact* const checked = inode->add_changes()->mutable_fact();
    checked->Swap(&fact);
    if (!CheckChanges(changes).ok()) {
      return nullptr;
    }
    *checked->mutable_stamp() = ToProto(stamp);
    OldFact& added = facts_[{ref.ino, checked->kind(), checked->link(), checked->key(), stamp.dot}];
    added = {.ref = ref, .fact = std::move(*checked)};
    return &added.fact;
  }

  void AddPlace(InodeRef ref, pb::Fact fact, pb::Place place, const VersionStamp& stamp) {
    *fact.mutable_place() = std::move(place);
    Add(ref, std::move(fact), stamp);
  }

  void AddAttributes(InodeRef ref, const pb::Inode& record, const VersionStamp& stamp) {
    pb::Fact attributes = Register(pb::Fact::ATTRIBUTES);
    *attributes.mutable_record() = AttributesPart(record);
    Add(ref, std::move(attributes), stamp);
  }

  // Only an entry gives a directory a present place. Without one, it returns to the place in its
  // record if it has entries itself.
  void AddDirectory(Ino ino, const Sibling& value) {
    const Result<pb::Inode> record = DecodeInode(value.value);
    if (!record.ok()) {
      return;
    }
    VersionStamp stamp = StampOfValue(value);
    AddAttributes(DirectoryRef(ino), *record, stamp);
    pb::Place place = PlaceOfLink(record->sole_link());
    place.set_is_removed(true);
    place.set_moved_at(record->moved_at());
    if (record->last_link().parent() != 0) {  // in case its move is part of a cycle
      *place.add_former() = PlaceOfLink(record->last_link());
    }
    stamp.dot.counter |= kMadeUpCounter;
    AddPlace(DirectoryRef(ino), Register(pb::Fact::PLACE), std::move(place), stamp);
  }

  // A provisional entry only repeats its inode's record, whose mark or removed place says the same.
  void AddEntry(Ino directory, ByteView ck, const Sibling& value) {
    const auto parts = keys::ParseDentry(ck);
    const Result<pb::Dentry> entry = DecodeDentry(value.value);
    if (!parts.has_value() || !entry.ok() ||
        (entry->is_provisional() && entry->ino() != entry->home())) {
      return;
    }
    const InodeRef ref{.ino = entry->ino(), .home = entry->home()};
    pb::Place place;
    place.set_parent(directory);
    place.set_name(entry->claimed_name().empty() ? Bytes(parts->name) : entry->claimed_name());
    if (ref.ino == ref.home) {
      place.set_link_id(entry->link_id());
      place.set_moved_at(value.time);
      AddPlace(ref, Register(pb::Fact::PLACE), std::move(place), StampOfValue(value));
      return;
    }
    const uint64_t link = entry->link_id() != 0 ? entry->link_id() : DerivedLinkId(ref.ino, 0, {});
    AddPlace(ref, Register(pb::Fact::PLACE, link), std::move(place), StampOfValue(value));
  }

  void AddOther(Ino home, const client::ItemKey& key, const Sibling& value) {
    const auto tag = static_cast<Tag>(key.ck.front());
    InodeRef ref = DirectoryRef(home);
    VersionStamp stamp = StampOfValue(value);
    pb::Fact fact;
    if (key.pk == keys::ConflictsPk({})) {
      ref = kNotesRef;
      fact = Register(pb::Fact::NOTE, 0, key.ck);
      fact.set_value(value.value);
    } else if (tag == Tag::kXattr) {
      ref.ino = keys::ParseOwner(key.ck).value_or(0);
      fact = Register(pb::Fact::XATTR, 0, keys::ParseXattrName(key.ck).value_or(ByteView()));
      fact.set_value(value.value);
    } else if (pb::Quota limits; tag == Tag::kQuota && limits.ParseFromString(value.value)) {
      stamp.time = limits.limits_set_at();  // each change of the usage has written the item too
      fact = Register(pb::Fact::QUOTA);
      fact.set_value(RenderQuota(limits, 0, 0));
    } else if (const auto times = DecodeTimes(value.value); tag == Tag::kTimes && times.ok()) {
      fact = Register(pb::Fact::TIMES);
      *fact.mutable_record()->mutable_mtime() = times->mtime();
      *fact.mutable_record()->mutable_ctime() = times->ctime();
    } else {
      return;
    }
    Add(ref, std::move(fact), stamp);
  }

  Status ReadFile(InodeRef ref, const std::vector<Sibling>& values) {
    std::vector<RecordVersion> records;
    for (const Sibling& value : values) {
      if (Result<pb::Inode> record = DecodeInode(value.value); record.ok()) {
        records.push_back({.stamp = StampOfValue(value), .record = std::move(*record)});
      }
    }
    for (const RecordVersion& version : records) {
      AddAttributes(ref, version.record, version.stamp);
      if (version.record.nlink() > 0 && !WasOnlyRead(version, records)) {
        AddPlace(ref, Register(pb::Fact::MARK), PlaceOfMark(version.record), version.stamp);
      }
    }
    KVFS_ASSIGN_OR_RETURN(const std::vector<Sibling> contents,
                          items_({keys::DirectoryPk(ref.home), keys::Inline(ref.ino)}));
    bool has_content = false;
    for (const Sibling& value : contents) {
      const ContentVersion content{.stamp = StampOfValue(value), .value = value.value};
      if (const RecordVersion* const version = RecordOfContent(content, records)) {
        AddContent(ref, content, *version, records);
        has_content = true;
      }
    }
    for (size_t i = 0; i < records.size() && !has_content; ++i) {
      AddContent(ref, UnwrittenContent(records[i].record), records[i], records);
    }
    return Status::Ok();
  }

  // Where the file comes back if another machine has deleted all its names.
  static pb::Place PlaceOfMark(const pb::Inode& record) {
    if (record.has_sole_link() || record.has_last_link()) {
      return PlaceOfLink(record.has_sole_link() ? record.sole_link() : record.last_link());
    }
    pb::Place place;
    place.set_parent(record.home());
    place.set_name("#" + std::to_string(record.ino()));
    place.set_link_id(DerivedLinkId(record.ino(), 0, {}));
    return place;
  }

  // An empty file, or one that a standalone mount has written, has no item for its content. The
  // dot of its record would change with each chmod, so the stamp follows from the content.
  static ContentVersion UnwrittenContent(const pb::Inode& record) {
    const client::Dot dot{DecodeFixed64(ContentDigest(record, {}).data()), kMadeUpCounter};
    return {.stamp = {.time = record.btime().set_at(), .dot = dot}, .value = ContentMark(record)};
  }

  // Older writers did not note this, and deriving reads no chunk. SQLite maps whole regions.
  static bool LooksLikeWalIndex(const pb::Inode& record) {
    constexpr uint64_t kRegionBytes = 32U << 10;
    return HasRole(record.sole_link().name(), FileRole::kWalIndex) && record.size() > 0 &&
           record.size() % kRegionBytes == 0;
  }

  void AddContent(InodeRef ref, const ContentVersion& content, const RecordVersion& version,
                  const std::vector<RecordVersion>& records) {
    pb::Fact fact = Register(pb::Fact::CONTENT);
    *fact.mutable_record() = ContentPart(version.record);
    if (LooksLikeWalIndex(version.record)) {
      fact.mutable_record()->set_is_shared_memory(true);
    }
    fact.set_value(content.value.substr(ContentMark(version.record).size()));
    const pb::Fact* const added = Add(ref, std::move(fact), content.stamp);
    for (const RecordVersion& other : records) {
      if (added != nullptr && other.record.nlink() == 0 &&
          RevisionOf(other.record) == RevisionOf(version.record) &&
          RecordOfContent(content, {other}) != nullptr) {
        Add(ref, AnnotationOn(pb::Fact::SPARE, *added), other.stamp);
      }
    }
  }

  const client::OldItems& items_;
  OldFacts facts_;
};

Result<OldFacts> FactsOfItems(const std::set<ItemName>& names, const client::OldItems& items) {
  OldFactReader reader(items);
  for (const auto& [pk, ck] : names) {
    KVFS_RETURN_IF_ERROR(reader.Read({pk, ck}));
  }
  return reader.Take();
}

bool IsInTree(const OldFact& old, Workspace* workspace) {
  if (old.ref == kNotesRef) {
    return FindValue(*workspace->GetNote(old.fact.key()), pb::Fact::NOTE, old.fact.stamp());
  }
  Node* const node = workspace->Get(old.ref);
  workspace->LoadLink(node, old.fact.link());
  if (old.fact.link() != 0 && !node->facts.links.contains(old.fact.link())) {
    return false;
  }
  return std::ranges::any_of(
      ValuesOf(*PartFor(old.fact, &node->facts), old.fact.kind(), old.fact.key()),
      [&](const pb::Fact* value) { return IsSameRecord(value->stamp(), old.fact.stamp()); });
}

// No record has brought the chunks of these contents, so each live file gets a job that does.
void NoteLiveContents(const OldFacts& facts, Workspace* workspace) {
  for (const auto& [name, old] : facts) {
    if (old.fact.kind() == pb::Fact::CONTENT && HasChunks(old.fact.record()) &&
        Latest(workspace->Get(old.ref)->facts.own, pb::Fact::MARK) != nullptr) {
      workspace->NoteContents(old.ref, {});
    }
  }
}

}  // namespace

Status ImportOldItems(const std::vector<client::ItemKey>& changed, const client::OldItems& before,
                      const client::OldItems& after, Workspace* workspace, Deriver* deriver) {
  std::set<ItemName> names;
  for (const client::ItemKey& key : changed) {
    const bool is_content = static_cast<Tag>(key.ck.front()) == Tag::kInline;
    names.emplace(key.pk, is_content ? keys::Inode(keys::ParseOwner(key.ck).value_or(0)) : key.ck);
  }
  KVFS_ASSIGN_OR_RETURN(const OldFacts old_facts, FactsOfItems(names, before));
  KVFS_ASSIGN_OR_RETURN(const OldFacts new_facts, FactsOfItems(names, after));

  for (const auto& [name, old] : old_facts) {
    if (!new_facts.contains(name) && IsInTree(old, workspace)) {
      pb::FactChange removal;
      *removal.mutable_fact() = Register(old.fact.kind(), old.fact.link(), old.fact.key());
      *removal.add_replaces() = old.fact.stamp();
      removal.set_only_removes(true);
      deriver->Apply(old.ref, removal, old.fact.stamp());
    }
  }
  for (const auto& [name, now] : new_facts) {
    // What a record has replaced since must not come back, also if its value has changed.
    const auto old = old_facts.find(name);
    if (old == old_facts.end() ||
        (old->second.fact.SerializeAsString() != now.fact.SerializeAsString() &&
         IsInTree(now, workspace))) {
      pb::FactChange change;
      *change.mutable_fact() = now.fact;
      deriver->Apply(now.ref, change, now.fact.stamp());
    }
  }
  NoteLiveContents(new_facts, workspace);
  return Status::Ok();
}

}  // namespace kvfs::fs::derive
