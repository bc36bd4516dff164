#include "fs/cache/pin_coverage.h"

#include "fs/model/keys.h"

namespace kvfs::fs {

Task<Result<InodeLinks>> ReadLocalLinks(client::ContentCache* cache, InodeRef ref, bool or_last) {
  constexpr uint32_t kMaxLinksSeen = 10'000;
  const client::ItemKey key = keys::RecordItem(ref);
  KVFS_CO_ASSIGN_OR_RETURN(auto page, co_await cache->ScanLocal(key.pk, key.ck, key.ck + '\0', 1));
  InodeLinks links;
  if (page.items.empty()) {
    co_return links;
  }
  links.emplace();
  KVFS_CO_ASSIGN_OR_RETURN(const pb::Inode record, DecodeInode(page.items[0].value()));
  if (record.has_sole_link()) {
    links->push_back(record.sole_link());
  } else if (record.nlink() > 0) {
    const Bytes prefix = keys::LinkPrefix(ref.ino);
    KVFS_CO_ASSIGN_OR_RETURN(
        page, co_await cache->ScanLocal(key.pk, prefix, keys::PrefixEnd(prefix), kMaxLinksSeen));
    for (const client::Item& item : page.items) {
      KVFS_CO_ASSIGN_OR_RETURN(links->emplace_back(), DecodeLink(item.value()));
    }
  } else if (or_last && record.has_last_link()) {
    links->push_back(record.last_link());
  }
  co_return links;
}

std::shared_ptr<const PinIndex> PinCoverage::index() const {
  const std::lock_guard lock(mutex_);
  return index_;
}

void PinCoverage::SetPins(pb::Pins pins) {
  auto next = std::make_shared<const PinIndex>(std::move(pins));
  const std::lock_guard lock(mutex_);
  index_ = std::move(next);
  directories_ = {};
  ++version_;
}

void PinCoverage::ForgetDirectories() {
  const std::lock_guard lock(mutex_);
  directories_ = {};
  ++version_;
}

Task<Result<std::optional<pb::Link>>> PinCoverage::PlaceOf(Ino directory) {
  const InodeRef ref{directory, directory};
  KVFS_CO_ASSIGN_OR_RETURN(const InodeLinks links, co_await read_links_(ref));
  std::optional<pb::Link> place;
  if (links.has_value() && !links->empty()) {
    place = links->front();
  }
  co_return place;
}

Task<Result<Bytes>> PinCoverage::PathOf(Ino directory) {
  Bytes path = "/";
  for (std::set<Ino> seen; directory != kRootIno;) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::optional<pb::Link> place, co_await PlaceOf(directory));
    if (!place.has_value() || !seen.insert(directory).second) {
      co_return Bytes();
    }
    path.insert(0, "/" + place->name());
    directory = place->parent();
  }
  co_return path;
}

Task<Result<bool>> PinCoverage::HasPin(Ino ino, const pb::Link* link) {
  const std::shared_ptr<const PinIndex> pins = index();
  if (pins->HasInode(ino) || pins->HasName(link->parent(), link->name())) {
    co_return true;
  }
  // A pin stays on a path whose directory is removed and made anew, but PinSet::Reconcile() gives
  // it the new directory only after that has arrived.
  const std::vector<const pb::Pin*> vacant = pins->VacantPinsNamed(link->name());
  if (vacant.empty()) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes path, co_await PathOf(link->parent()));
  for (const pb::Pin* const pin : vacant) {
    if (pin->directory() == path) {
      KVFS_CO_ASSIGN_OR_RETURN(const auto former_place, co_await PlaceOf(pin->parent()));
      if (!former_place.has_value()) {
        co_return true;
      }
    }
  }
  co_return false;
}

Task<Result<bool>> PinCoverage::CoversDirectory(Ino directory) {
  constexpr size_t kMaxRemembered = 65'536;
  std::set<Ino> path;  // an unresolved merge can leave a cycle
  std::optional<uint64_t> version;
  bool is_covered = false;
  while (!is_covered && path.insert(directory).second) {
    {
      const std::lock_guard lock(mutex_);
      version = version.value_or(version_);
      const auto known = directories_.find(directory);
      if (known != directories_.end() || directory == kRootIno) {
        is_covered = directory == kRootIno ? index_->HasInode(kRootIno) : known->second;
        break;
      }
    }
    KVFS_CO_ASSIGN_OR_RETURN(const std::optional<pb::Link> place, co_await PlaceOf(directory));
    if (!place.has_value()) {
      co_return false;
    }
    KVFS_CO_ASSIGN_OR_RETURN(is_covered, co_await HasPin(directory, &*place));
    directory = place->parent();
  }
  const std::lock_guard lock(mutex_);
  if (version == version_ && directories_.size() < kMaxRemembered) {
    for (const Ino below : path) {
      directories_[below] = is_covered;
    }
  }
  co_return is_covered;
}

Task<Result<bool>> PinCoverage::Covers(InodeRef ref) {
  if (index()->empty()) {
    co_return false;
  }
  InodeLinks links;
  if (ref.ino != ref.home) {
    KVFS_CO_ASSIGN_OR_RETURN(links, co_await read_links_(ref));
  }
  if (!links.has_value()) {
    co_return co_await CoversDirectory(ref.home);
  }
  for (const pb::Link& link : *links) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_inside, co_await CoversDirectory(link.parent()));
    KVFS_CO_ASSIGN_OR_RETURN(const bool has_pin, co_await HasPin(ref.ino, &link));
    if (is_inside || has_pin) {
      co_return true;
    }
  }
  co_return false;
}

}  // namespace kvfs::fs
