#include "fs/local/list_finder.h"

#include <cassert>
#include <ranges>

#include "fs/local/ignore_list.h"

namespace kvfs::fs {

std::optional<ListFinder::Known> ListFinder::Recall(Ino directory, uint64_t as_of) const {
  const std::lock_guard lock(mutex_);
  const auto found = known_.find(directory);
  return found != known_.end() && known_as_of_ == as_of ? std::optional(found->second)
                                                        : std::nullopt;
}

void ListFinder::Remember(Ino directory, const Known& known, uint64_t as_of) {
  constexpr size_t kMaxKnown = 16'384;
  const std::lock_guard lock(mutex_);
  if (as_of < known_as_of_) {
    return;
  }
  if (as_of > known_as_of_ || known_.size() == kMaxKnown) {
    known_ = {};
    known_as_of_ = as_of;
  }
  known_[directory] = known;
}

ListFinder::Places ListFinder::Remembered(Ino directory) const {
  return Recall(directory, epoch()).value_or(Known()).places;
}

Task<FsResult<std::optional<ListFinder::Place>>> ListFinder::LookIn(Ino directory, size_t depth) {
  const Bytes name(kIgnoreFileName);
  Place place{.directory = directory, .depth = depth, .shared = std::nullopt};
  if (const Ino shadow = shadows_->Find(directory); shadow != 0) {
    Vfs* const local = shadows_->vfs();
    const auto file = co_await HoldNode(local, local->Lookup(shadow, name));
    if (file.ok()) {
      co_return std::optional(place);
    }
    if (file.error() != Errno(ENOENT) && file.error() != Errno(ESTALE)) {
      co_return file.error();
    }
  }
  const auto file = co_await names_->Lookup({directory, directory}, name);
  if (!file.ok() && file.error() != Errno(ENOENT)) {
    co_return file.error();
  }
  if (!file.ok()) {
    co_return std::optional<Place>();
  }
  place.shared = file->ref;
  co_return std::optional(place);
}

Task<FsResult<ListFinder::Places>> ListFinder::Find(Ino directory) {
  // A walk that meets concurrent moves could go round for as long as they last.
  constexpr size_t kMaxDepth = 1'000'000;
  const uint64_t as_of = epoch();
  std::vector<Ino> unknown;  // from the directory upwards
  std::optional<Known> above = Recall(directory, as_of);
  for (Ino at = directory; !above.has_value(); above = Recall(at, as_of)) {
    unknown.push_back(at);
    if (at == kRootIno) {
      break;
    }
    const auto parent = co_await names_->ParentOf({at, at}, Freshness::kRecent);
    if (!parent.ok() && parent.error() != Errno(ENOENT)) {
      co_return parent.error();
    }
    // A directory that has been removed gets no new names, so any answer will do.
    at = parent.ok() && unknown.size() < kMaxDepth ? parent->ino : kRootIno;
  }
  for (const Ino at : unknown | std::views::reverse) {
    assert(above.has_value() == (at != kRootIno));
    Known known = above.has_value() ? Known{above->depth + 1, above->places}
                                    : Known{0, std::make_shared<std::vector<Place>>()};
    KVFS_CO_ASSIGN_OR_RETURN(const std::optional<Place> place, co_await LookIn(at, known.depth));
    if (place.has_value()) {
      auto places = std::make_shared<std::vector<Place>>(*known.places);
      places->push_back(*place);
      known.places = std::move(places);
    }
    Remember(at, known, as_of);
    above = std::move(known);
  }
  co_return above->places;
}

}  // namespace kvfs::fs
