// Facts: the multi-value registers of one inode. A write replaces exactly the values that it names,
// so concurrent records commute (doc/design/local-first.md). Pure.
#pragma once

#include <map>
#include <vector>

#include "fs/model/conflict.h"
#include "fs/tree/facts.pb.h"

namespace kvfs::fs::derive {

using Kind = pb::Fact::Kind;
// Sorted by register, and within one the latest first.
using Facts = google::protobuf::RepeatedPtrField<pb::Fact>;

struct InodeFacts {
  InodeRef ref;
  Facts own;
  Facts xattrs;
  // The places of a file, by link. Of a file with many links, some may be left out, but never the
  // first.
  std::map<uint64_t, Facts> links;
  uint64_t viewer = 0;  // the node that derives its tree from them

  bool is_directory() const { return ref.ino == ref.home; }
};

// The inode to which the notes of conflicts belong.
inline constexpr InodeRef kNotesRef{.ino = 0, .home = 1};
// The directory for what has no place left. It shows only while it is needed.
inline constexpr Ino kLostAndFoundIno = kCopyInoBit;

inline InodeRef DirectoryRef(Ino ino) { return {.ino = ino, .home = ino}; }

bool IsAnnotation(Kind kind);

VersionStamp FromProto(const pb::Stamp& stamp);
pb::Stamp ToProto(const VersionStamp& stamp);
inline VersionStamp StampOf(const pb::Fact& value) { return FromProto(value.stamp()); }
// Says that a copy or loser is the version `stamp`, which has lost to the inode `winner`.
pb::ConflictOrigin OriginOf(Ino winner, const VersionStamp& stamp);
// Ignores the times, which records leave out.
bool IsSameRecord(const pb::Stamp& a, const pb::Stamp& b);

// Returns a fact that names a register, and has no value yet.
pb::Fact Register(Kind kind, uint64_t link = 0, ByteView key = {});
// Returns the register in which `target` has an annotation of that kind.
pb::Fact AnnotationOn(Kind kind, const pb::Fact& target);

// The latest first. The pointers are valid until `facts` changes.
std::vector<const pb::Fact*> ValuesOf(const Facts& facts, Kind kind, ByteView key = {});
// These three return null if there is none.
const pb::Fact* Latest(const Facts& facts, Kind kind, ByteView key = {});
const pb::Fact* FindValue(const Facts& facts, Kind kind, const pb::Stamp& stamp);
const pb::Fact* FindAnnotation(const Facts& facts, Kind kind, const pb::Fact& target);
// Whether a file has a place or a mark.
bool WantsName(const InodeFacts& file);
// Returns the node that has yet to finish the content, or 0.
uint64_t DraftWriterOf(const InodeFacts& file, const pb::Fact& content);
// Whether a draft of the node `writer` stands in the content's place.
bool IsFormerFor(uint64_t writer, const InodeFacts& file, const pb::Fact& content);

// Returns the part of `inode` that holds the register, which may be a new link.
Facts* PartFor(const pb::Fact& fact, InodeFacts* inode);
// Applies one change of the record `stamp`. Annotations go with their values.
void ApplyChange(const pb::FactChange& change, const pb::Stamp& stamp, Facts* part);

// Fails with kCorruption unless the changes are of a form that a translator could have written.
Status CheckChanges(const pb::FactChanges& changes);

}  // namespace kvfs::fs::derive
