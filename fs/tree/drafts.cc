#include "fs/tree/drafts.h"

namespace kvfs::fs::derive {
namespace {

const pb::Fact* ShownContent(Node* file, RecordDraft* record) {
  const std::optional<Subject>& shown = record->deriver().ViewOf(file).self;
  return shown.has_value() ? FindValue(file->facts.own, pb::Fact::CONTENT, ToProto(shown->stamp))
                           : nullptr;
}

bool IsOwnDraft(const InodeFacts& file, const pb::Fact* content) {
  return content != nullptr && file.viewer != 0 && DraftWriterOf(file, *content) == file.viewer;
}

}  // namespace

bool WritesDraft(Node* file, std::optional<writers::Stage> stage, RecordDraft* record) {
  return stage.has_value() ? stage == writers::Stage::kDraft
                           : IsOwnDraft(file->facts, ShownContent(file, record));
}

bool KeepAsFormer(Node* file, RecordDraft* record) {
  const pb::Fact* const shown = ShownContent(file, record);
  if (shown == nullptr || IsOwnDraft(file->facts, shown)) {
    return false;
  }
  pb::Fact former = AnnotationOn(pb::Fact::FORMER, *shown);
  former.set_writer(file->facts.viewer);
  record->Replace(file, std::move(former), {});  // another machine may have a draft too
  return true;
}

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
