// Recognises the changes that programs make by themselves, and that nobody means by "undo". These
// read content. What cannot be read counts as a real change.
#pragma once

#include <cstdint>

#include "fs/history/moments/moments.pb.h"
#include "fs/history/restore/parts.h"

namespace kvfs::fs::history {

enum class MinorChange : uint8_t {
  kNone,
  kRefreshedIndex,
  kUnchangedSave,
  kSessionFile,
  kAppendedLines,
  kNewLocalFiles,  // which no undo removes
};

// A file, and the client through which it is read.
struct FileVersion {
  client::Client* items = nullptr;
  LoadedInode inode{};
};

// Whether `after` is `before` with text at its end. A null `before` is empty.
Task<bool> HasOnlyAppendedText(const Parts* parts, const FileVersion* before,
                               const FileVersion* after);
// Returns kRefreshedIndex or kUnchangedSave if both versions of the file `path` mean the same.
Task<MinorChange> CompareMeaning(const Parts* parts, Bytes path, const FileVersion* before,
                                 const FileVersion* after);
// Returns the kind of one of the step's changes, unless any is a real change. To a file at
// `named`, lines and locks are real changes.
Task<MinorChange> ClassifyStep(const Parts* parts, const pb::StepSummary* step, Bytes named);

}  // namespace kvfs::fs::history
