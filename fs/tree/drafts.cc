#include "fs/tree/drafts.h"

namespace kvfs::fs::derive {

void FinishDraft(Node* file, uint64_t writer, RecordDraft* record) {
  std::vector<pb::Fact> formers;
  std::vector<pb::Fact> annotations;
  for (const pb::Fact* content : ValuesOf(file->facts.own, pb::Fact::CONTENT)) {
    if (IsFormerFor(writer, file->facts, *content)) {
      formers.push_back(*content);
    } else if (writer != 0 && DraftWriterOf(file->facts, *content) == writer) {
      annotations.push_back(AnnotationOn(pb::Fact::FINISHED, *content));
    }
  }
  // The attributes get the draft's times. The mark keeps it from a deletion that has not seen it.
  if (const InodeView view = record->deriver().ViewOf(file);
      !annotations.empty() && view.is_alive && view.self.has_value()) {
    pb::Inode attributes = view.self->record;
    attributes.clear_orphan_due_millis();
    record->PutAttributes(file, attributes);
    pb::Fact mark = Register(pb::Fact::MARK);
    *mark.mutable_place() = view.claims.front().place();
    if (IsSameRecord(mark.place().named_by(), record->stamp())) {
      mark.mutable_place()->clear_named_by();
    }
    record->Put(file, std::move(mark));
  }
  for (pb::Fact& annotation : annotations) {
    record->Put(file, std::move(annotation));
  }
  for (pb::Fact& former : formers) {
    record->Remove(file, std::move(former));
  }
}

}  // namespace kvfs::fs::derive
