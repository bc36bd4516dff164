// Selection: the paths to which an undo confines a rewind. Pure.
#pragma once

#include <flat_set>
#include <map>
#include <set>

#include "fs/history/moments/moments.pb.h"
#include "fs/model/types.h"
#include "kvcore/base/bytes.h"

namespace kvfs::fs::history {

class Selection {
 public:
  using Obstacle = pb::UndoPlan::Obstacle;

  explicit Selection(const pb::UndoPlan& plan);

  bool Has(const Bytes& path) const { return paths_.contains(path); }
  bool WasMoved(const Bytes& path) const { return moved_.contains(path); }
  // Whether the step has moved that directory away from a selected path.
  bool IsMoved(Ino directory) const { return moved_directories_.contains(directory); }
  // Whether the step has changed only the attributes of that directory.
  bool KeepsName(const Bytes& path) const { return kept_names_.contains(path); }
  Obstacle ObstacleAt(const Bytes& path) const;
  // Leaves all that is below the directory as it is.
  void Contest(const Bytes& directory);

  // Returns the names in a directory that are selected, or lead to a path that is. The root is
  // empty.
  std::set<Bytes> NamesIn(const Bytes& directory) const;
  // The same for the paths from which a directory was moved away.
  std::set<Bytes> MovedNamesIn(const Bytes& directory) const;
  // Whether anything below the directory existed before the step.
  bool RestoresBelow(const Bytes& directory) const;
  // Returns the directory that the step knew and that belongs at this path, or 0. Of several, that
  // is `present` if the step knew it.
  Ino DirectoryAt(const Bytes& path, Ino present) const;

 private:
  std::flat_set<Bytes> paths_;
  std::flat_set<Bytes> earlier_;  // those that existed before the step
  std::set<Bytes> moved_;
  std::set<Ino> moved_directories_;
  std::set<Bytes> kept_names_;
  std::map<Bytes, Obstacle> obstacles_;
  std::multimap<Bytes, Ino> directories_;
};

}  // namespace kvfs::fs::history
