#include "fs/history/restore/selection.h"

#include <utility>
#include <vector>

namespace kvfs::fs::history {
namespace {

template <typename Paths>
std::set<Bytes> FirstNamesBelow(const Paths& paths, const Bytes& directory) {
  const Bytes prefix = directory + "/";
  std::set<Bytes> names;
  for (auto path = paths.lower_bound(prefix); path != paths.end() && path->starts_with(prefix);) {
    const size_t slash = path->find('/', prefix.size());
    names.emplace_hint(names.end(), ByteView(*path).substr(0, slash).substr(prefix.size()));
    if (slash == Bytes::npos) {
      ++path;
    } else {
      constexpr char kAfterSlash = '/' + 1;
      path = paths.lower_bound(path->substr(0, slash) + kAfterSlash);
    }
  }
  return names;
}

}  // namespace

Selection::Selection(const pb::UndoPlan& plan) {
  std::vector<Bytes> all;
  std::vector<Bytes> earlier;
  for (const pb::UndoPlan::Path& one : plan.paths()) {
    all.push_back(one.path());
    if (!one.is_new()) {
      earlier.push_back(one.path());
    }
    if (one.moved() != 0) {
      moved_.insert(one.path());
      moved_directories_.insert(one.moved());
    }
    if (one.keeps_name()) {
      kept_names_.insert(one.path());
    }
    if (one.obstacle() != pb::UndoPlan::NONE) {
      obstacles_[one.path()] = one.obstacle();
    }
  }
  paths_ = std::flat_set<Bytes>(std::move(all));
  earlier_ = std::flat_set<Bytes>(std::move(earlier));
  for (const pb::UndoPlan::Directory& directory : plan.directories()) {
    directories_.emplace(directory.path(), directory.ino());
  }
}

Selection::Obstacle Selection::ObstacleAt(const Bytes& path) const {
  const auto found = obstacles_.find(path);
  return found != obstacles_.end() ? found->second : pb::UndoPlan::NONE;
}

void Selection::Contest(const Bytes& directory) {
  const Bytes prefix = directory + "/";
  for (auto path = paths_.lower_bound(prefix); path != paths_.end() && path->starts_with(prefix);
       ++path) {
    obstacles_.try_emplace(*path, pb::UndoPlan::OTHER_CHANGES);
    moved_.erase(*path);
  }
}

bool Selection::RestoresBelow(const Bytes& directory) const {
  const auto next = earlier_.lower_bound(directory + "/");
  return next != earlier_.end() && next->starts_with(directory + "/");
}

Ino Selection::DirectoryAt(const Bytes& path, Ino present) const {
  Ino found = 0;
  for (auto [one, end] = directories_.equal_range(path); one != end; ++one) {
    if (one->second == present) {
      return present;
    }
    found = one->second;
  }
  return found;
}

std::set<Bytes> Selection::NamesIn(const Bytes& directory) const {
  return FirstNamesBelow(paths_, directory);
}

std::set<Bytes> Selection::MovedNamesIn(const Bytes& directory) const {
  return FirstNamesBelow(moved_, directory);
}

}  // namespace kvfs::fs::history
