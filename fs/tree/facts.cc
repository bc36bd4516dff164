#include "fs/tree/facts.h"

#include <algorithm>
#include <set>

#include "fs/model/inode_store.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/model/xattr_names.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::derive {
namespace {

Bytes TargetKey(const pb::Fact& target) {
  Bytes key(1, static_cast<char>(target.kind()));
  PutFixed64(&key, target.stamp().actor());
  PutVarint64(&key, target.stamp().counter());
  return key;
}

template <typename Predicate>
void EraseFacts(Facts* facts, Predicate goes) {
  facts->erase(std::remove_if(facts->begin(), facts->end(), goes), facts->end());
}

void EraseStrayAnnotations(Facts* part) {
  if (std::ranges::none_of(*part, IsAnnotation, &pb::Fact::kind)) {
    return;
  }
  std::set<Bytes> targets;
  for (const pb::Fact& fact : *part) {
    targets.insert(TargetKey(fact));
  }
  EraseFacts(part, [&](const pb::Fact& fact) {
    return IsAnnotation(fact.kind()) && !targets.contains(fact.key());
  });
}

bool IsValidPlace(const pb::Place& place) {
  return place.parent() != 0 && CheckName(place.name()).ok() &&
         std::ranges::all_of(place.former(), IsValidPlace);
}

bool IsValidRegister(InodeRef ref, const pb::Fact& fact) {
  const bool is_directory = ref.ino == ref.home;
  if ((ref == kNotesRef) != (fact.kind() == pb::Fact::NOTE) ||
      !pb::Fact::Kind_IsValid(fact.kind())) {
    return false;
  }
  switch (fact.kind()) {
    case pb::Fact::PLACE:
      return fact.key().empty() && is_directory == (fact.link() == 0) && ref.ino != kRootIno;
    case pb::Fact::PIN:
      return !is_directory || fact.link() == 0;
    case pb::Fact::XATTR:
      return fact.link() == 0 && ClassifyXattr(fact.key()).ok();
    case pb::Fact::NOTE:
    case pb::Fact::SPARE:
    case pb::Fact::LINEAGE:
    case pb::Fact::FORMER:
    case pb::Fact::FINISHED:
      return fact.link() == 0 && !fact.key().empty();
    default:
      return fact.link() == 0 && fact.key().empty();
  }
}

bool IsValidValue(InodeRef ref, const pb::Fact& fact) {
  const bool is_directory = ref.ino == ref.home;
  if (fact.record().ByteSizeLong() > kMaxRecordBytes) {
    return false;
  }
  if (fact.kind() == pb::Fact::ATTRIBUTES) {
    return S_ISDIR(fact.record().mode()) == is_directory;
  }
  const bool has_place = fact.kind() == pb::Fact::PLACE || fact.kind() == pb::Fact::PIN ||
                         (fact.kind() == pb::Fact::MARK && !is_directory);
  return !has_place || IsValidPlace(fact.place());
}

}  // namespace

bool IsAnnotation(Kind kind) { return kind >= pb::Fact::PIN && kind <= pb::Fact::FINISHED; }

VersionStamp FromProto(const pb::Stamp& stamp) {
  return {.time = stamp.time(), .dot = {stamp.actor(), stamp.counter()}};
}

pb::Stamp ToProto(const VersionStamp& stamp) {
  pb::Stamp message;
  message.set_actor(stamp.dot.epoch);
  message.set_counter(stamp.dot.counter);
  message.set_time(stamp.time);
  return message;
}

pb::ConflictOrigin OriginOf(Ino winner, const VersionStamp& stamp) {
  pb::ConflictOrigin origin;
  origin.set_ino(winner);
  origin.set_dot_epoch(stamp.dot.epoch);
  origin.set_dot_counter(stamp.dot.counter);
  origin.set_time(stamp.time);
  return origin;
}

bool IsSameRecord(const pb::Stamp& a, const pb::Stamp& b) {
  return a.actor() == b.actor() && a.counter() == b.counter();
}

pb::Fact Register(Kind kind, uint64_t link, ByteView key) {
  pb::Fact fact;
  fact.set_kind(kind);
  fact.set_link(link);
  fact.set_key(Bytes(key));
  return fact;
}

pb::Fact AnnotationOn(Kind kind, const pb::Fact& target) {
  return Register(kind, target.link(), TargetKey(target));
}

std::vector<const pb::Fact*> ValuesOf(const Facts& facts, Kind kind, ByteView key) {
  std::vector<const pb::Fact*> values;
  for (const pb::Fact& fact : facts) {
    if (fact.kind() == kind && fact.key() == key) {
      values.push_back(&fact);
    }
  }
  return values;
}

const pb::Fact* Latest(const Facts& facts, Kind kind, ByteView key) {
  const auto found = std::ranges::find_if(
      facts, [&](const pb::Fact& fact) { return fact.kind() == kind && fact.key() == key; });
  return found == facts.end() ? nullptr : &*found;
}

const pb::Fact* FindValue(const Facts& facts, Kind kind, const pb::Stamp& stamp) {
  const auto found = std::ranges::find_if(facts, [&](const pb::Fact& fact) {
    return fact.kind() == kind && IsSameRecord(fact.stamp(), stamp);
  });
  return found == facts.end() ? nullptr : &*found;
}

const pb::Fact* FindAnnotation(const Facts& facts, Kind kind, const pb::Fact& target) {
  return Latest(facts, kind, TargetKey(target));
}

bool WantsName(const InodeFacts& file) {
  return !file.links.empty() || Latest(file.own, pb::Fact::MARK) != nullptr;
}

uint64_t DraftWriterOf(const InodeFacts& file, const pb::Fact& content) {
  const bool is_draft =
      content.writer() != 0 && FindAnnotation(file.own, pb::Fact::FINISHED, content) == nullptr;
  return is_draft ? content.writer() : 0;
}

bool IsFormerFor(uint64_t writer, const InodeFacts& file, const pb::Fact& content) {
  const auto by_writer = [&](const pb::Fact& fact) {
    return fact.kind() == pb::Fact::FORMER && fact.writer() == writer &&
           fact.key() == TargetKey(content);
  };
  return std::ranges::any_of(file.own, by_writer);
}

Facts* PartFor(const pb::Fact& fact, InodeFacts* inode) {
  if (fact.link() != 0) {
    return &inode->links[fact.link()];
  }
  return fact.kind() == pb::Fact::XATTR ? &inode->xattrs : &inode->own;
}

void ApplyChange(const pb::FactChange& change, const pb::Stamp& stamp, Facts* part) {
  const pb::Fact& written = change.fact();
  EraseFacts(part, [&](const pb::Fact& old) {
    const auto is_old = [&](const pb::Stamp& other) { return IsSameRecord(old.stamp(), other); };
    // A record has at most one value in each register, so its stamp names the value.
    return old.kind() == written.kind() && old.key() == written.key() &&
           (std::ranges::any_of(change.replaces(), is_old) ||
            (!change.only_removes() && is_old(stamp)));
  });
  if (!change.only_removes()) {
    pb::Fact* const added = part->Add();
    *added = written;
    *added->mutable_stamp() = stamp;
  }
  EraseStrayAnnotations(part);
  // By register, and the latest sibling first, so that the order of arrival leaves no trace.
  std::sort(part->pointer_begin(), part->pointer_end(), [](const pb::Fact* a, const pb::Fact* b) {
    if (a->kind() != b->kind()) {
      return a->kind() < b->kind();
    }
    if (a->key() != b->key()) {
      return a->key() < b->key();
    }
    return StampOf(*b) < StampOf(*a);
  });
}

Status CheckChanges(const pb::FactChanges& changes) {
  for (const pb::FactChanges::OfInode& inode : changes.inodes()) {
    const InodeRef ref{.ino = inode.ino(), .home = inode.home()};
    for (const pb::FactChange& change : inode.changes()) {
      if (ref.home == 0 || (ref.ino == 0 && ref != kNotesRef) ||
          !IsValidRegister(ref, change.fact()) ||
          !(change.only_removes() || IsValidValue(ref, change.fact()))) {
        return Status::Corruption("a record has a malformed fact of inode " +
                                  std::to_string(ref.ino));
      }
    }
  }
  return Status::Ok();
}

}  // namespace kvfs::fs::derive
