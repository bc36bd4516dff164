// FolderHistory: the history of a folder as programs see it, which has shared and machine-local
// files. Its calls are as in History. Borrows its arguments. Thread-safe.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "fs/history/restore/history.h"
#include "fs/local/local_history.h"

namespace kvfs::fs {

class FolderHistory {
 public:
  using History = history::History;

  // `local` is null unless the mount is local-first.
  FolderHistory(History* shared, LocalHistory* local) : shared_(shared), local_(local) {}

  Task<Errno> SetPeriod(int64_t keep_micros);
  Task<FsResult<history::Usage>> Measure();
  Task<FsResult<History::Listing>> List(Bytes path, Credentials reader, size_t limit);
  Task<FsResult<uint64_t>> Purge(Bytes path, Credentials reader);
  Task<FsResult<History::Piece>> Read(const history::RewindRequest* request, uint64_t offset);
  Task<Errno> Browse(const history::RewindRequest* request, const history::NameRange* range,
                     history::PastEntries* entries);
  Task<Errno> Rewind(const history::RewindRequest* request, History::Rewound* outcome);

  struct Location {
    History::Location top{};
    bool is_local = false;
    int64_t local_tag = 0;  // of the local files below a shared directory; 0: there are none
  };
  Task<FsResult<Location>> Locate(const history::RewindRequest* request);

  // ---- Steps (folder_undo.cc)

  struct Steps {
    std::vector<pb::StepSummary> newest{};  // the one that began last first
    bool has_more = false;
  };
  Task<FsResult<Steps>> ListSteps(Bytes path, Credentials reader, uint32_t limit,
                                  StepId only_step = 0);

  struct Choice {
    StepId step = 0;  // 0: there is none
    std::vector<std::pair<pb::StepSummary, history::MinorChange>> passed_over{};
  };
  // Chooses the step that began last, among those that are neither undone, nor an undo, nor minor.
  Task<FsResult<Choice>> ChooseStep(Bytes path, Credentials reader);
  // Its own changes belong to the caller's step, which it marks as the undo of `step`.
  Task<Errno> Undo(history::RewindRequest request, StepId step, History::Rewound* outcome);

 private:
  struct StoreSteps {
    std::vector<pb::StepSummary> shared{};
    std::vector<pb::StepSummary> local{};  // with the paths of that store
    Steps merged{};
  };

  Task<Errno> RewindLocal(const history::RewindRequest* request, History::Rewound* outcome);
  Task<FsResult<StoreSteps>> LoadSteps(Bytes path, Credentials reader, uint32_t limit,
                                       StepId only_step);
  Task<history::MinorChange> Classify(const StoreSteps* steps, StepId id, Bytes path);
  Task<Errno> UndoInBothStores(history::RewindRequest request, StepId step,
                               History::Rewound* outcome);
  // Whether undos of single paths have left a part of the step that can still be undone.
  Task<bool> IsUndoneInPart(const pb::StepSummary* step, const Steps* all,
                            history::RewindRequest request);
  // These follow the undo of the shared files. `returned` are the directories that are back.
  Task<Errno> RestoreLocalOfRemoved(history::RewindRequest request,
                                    const std::vector<Bytes>* returned,
                                    const pb::StepSummary* removed);
  Task<Errno> RestoreLocalBelow(history::RewindRequest request, const std::vector<Bytes>* returned,
                                const pb::StepSummary* step);
  Task<Errno> RestoreMovedFromElsewhere(history::RewindRequest request, StepId step);

  History* const shared_;
  LocalHistory* const local_;
};

}  // namespace kvfs::fs
