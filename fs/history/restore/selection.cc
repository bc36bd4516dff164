#include "fs/history/restore/selection.h"

namespace kvfs::fs::history {
namespace {

std::set<Bytes> FirstNamesBelow(const std::flat_set<Bytes>& paths, const Bytes& directory) {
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

Selection::Selection(const pb::UndoPlan& plan)
    : paths_(plan.paths().begin(), plan.paths().end()),
      moved_(plan.moved().begin(), plan.moved().end()),
      contested_(plan.contested().begin(), plan.contested().end()) {}

std::set<Bytes> Selection::NamesIn(const Bytes& directory) const {
  return FirstNamesBelow(paths_, directory);
}

std::set<Bytes> Selection::MovedNamesIn(const Bytes& directory) const {
  return FirstNamesBelow(moved_, directory);
}

}  // namespace kvfs::fs::history
