#include "fs/tree/retraction.h"

#include <vector>

namespace kvfs::fs::derive {
namespace {

// Returns copies, because a draft changes the facts.
std::vector<pb::Fact> ValuesWrittenBy(const pb::Stamp& record, const InodeFacts& inode) {
  std::vector<pb::Fact> values;
  const auto add = [&](const Facts& part) {
    std::ranges::copy_if(part, std::back_inserter(values), [&](const pb::Fact& value) {
      return IsSameRecord(value.stamp(), record);
    });
  };
  add(inode.own);
  add(inode.xattrs);
  for (const auto& [link, part] : inode.links) {
    add(part);
  }
  return values;
}

// A directory always keeps a place, for the entries that may still be in it.
void RetractPlaceOfDirectory(Node* directory, pb::Fact value, RecordDraft* draft) {
  if (ValuesOf(directory->facts.own, pb::Fact::PLACE).size() > 1) {
    draft->Remove(directory, std::move(value));
  } else if (!value.place().is_removed()) {
    value.mutable_place()->set_is_removed(true);
    draft->Put(directory, std::move(value));
  }
}

void RetractValue(Node* node, pb::Fact value, bool was_forgotten, RecordDraft* draft) {
  switch (value.kind()) {
    case pb::Fact::PLACE:
      if (node->facts.is_directory()) {
        RetractPlaceOfDirectory(node, std::move(value), draft);
      } else {
        draft->Remove(node, std::move(value));
      }
      break;
    case pb::Fact::MARK:
      draft->Remove(node, std::move(value));
      break;
    case pb::Fact::CONTENT:
      draft->Spare(node, StampOf(value));
      break;
    case pb::Fact::MODE:
    case pb::Fact::XATTR:
      if (!was_forgotten) {  // else they are the only ones
        draft->Remove(node, std::move(value));
      }
      break;
    default:  // Later values of the other registers win anyway.
      break;
  }
}

void DeleteRetracted(Node* file, RecordDraft* draft) {
  const std::optional<Subject>& shown = draft->deriver().ViewOf(file).self;
  if (!shown.has_value()) {
    return;
  }
  pb::Inode record = shown->record;
  draft->ScheduleReclaim(&record);
  draft->Kill(file);
  draft->PutAttributes(file, record);
}

void RetractInode(Node* node, const pb::Stamp& repeat, RecordDraft* draft) {
  const InodeFacts& inode = node->facts;
  const bool wanted_name = !inode.is_directory() && WantsName(inode);
  const bool was_forgotten = std::ranges::all_of(
      ValuesOf(inode.own, pb::Fact::ATTRIBUTES),
      [&](const pb::Fact* value) { return value->stamp().actor() == repeat.actor(); });
  for (pb::Fact& value : ValuesWrittenBy(repeat, inode)) {
    RetractValue(node, std::move(value), was_forgotten, draft);
  }
  if (wanted_name && !WantsName(inode)) {
    DeleteRetracted(node, draft);
  }
}

}  // namespace

void Retract(const pb::FactChanges& changes, const pb::Stamp& repeat, RecordDraft* draft) {
  for (const pb::FactChanges::OfInode& inode : changes.inodes()) {
    const InodeRef ref{.ino = inode.ino(), .home = inode.home()};
    if (ref == kNotesRef) {
      continue;
    }
    Node* const node = draft->workspace().Get(ref);
    for (const pb::FactChange& change : inode.changes()) {
      draft->workspace().LoadLink(node, change.fact().link());
    }
    RetractInode(node, repeat, draft);
  }
}

}  // namespace kvfs::fs::derive
