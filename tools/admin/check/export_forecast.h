// ExportForecast: walks a tree ahead of its export, in the same order, and announces the files to
// the vault that has their chunks. Borrows both. Used by the export's thread.
#pragma once

#include <deque>
#include <set>
#include <vector>

#include "fs/offline/stored_tree.h"
#include "kvcore/journal/vault/read_ahead.h"

namespace kvfs::tools {

class ExportForecast {
 public:
  ExportForecast(fs::StoredTree* tree, fs::InodeRef top, journal::vault::ReadAhead* read_ahead)
      : tree_(tree), read_ahead_(read_ahead), unvisited_{top} {}

  // Returns the sum of the sizes of the files that are yet to come. It walks them all.
  uint64_t Measure() const;

  // Call it for each name of a file that the export comes to. The export may leave some out.
  void Reach(fs::Ino file);

 private:
  // Neither reports what it cannot read, because the export will.
  void AnnounceMore();
  std::vector<client::ChunkDrop> ChunksToRead(fs::InodeRef file);
  void EndFile();

  fs::StoredTree* const tree_;
  journal::vault::ReadAhead* const read_ahead_;
  std::vector<fs::InodeRef> unvisited_;  // the next one last
  std::set<fs::Ino> visited_;  // the directories, and the files with chunks and several names
  std::deque<fs::Ino> announced_;
  bool is_in_file_ = false;  // the export has reached the first announced file
};

}  // namespace kvfs::tools
