#include "fs/vfs/cache/pin_set.h"

#include "fs/meta/model/keys.h"

namespace kvfs::fs {

Status PinSet::Load() {
  KVFS_ASSIGN_OR_RETURN(const Bytes stored, cache_->LoadPins());
  pb::Pins pins;
  if (!pins.ParseFromString(stored)) {
    return Status::Corruption("the list of pins is malformed");
  }
  Set(std::move(pins));
  return Status::Ok();
}

void PinSet::Set(pb::Pins pins) {
  {
    const std::lock_guard lock(mutex_);
    pins_ = std::move(pins);
    inodes_.clear();
    names_.clear();
    for (const pb::Pin& pin : pins_.pins()) {
      inodes_.insert(pin.ino());
      names_.emplace(pin.parent(), pin.name());
    }
  }
  ForgetDirectories();
}

Task<Status> PinSet::Update(std::function<void(pb::Pins*)> change) {
  const auto guard = co_await saving_.Lock();
  const pb::Pins before = Get();
  pb::Pins after = before;
  change(&after);
  Set(after);
  const Status saved = co_await cache_->SavePins(after.SerializeAsString());
  if (!saved.ok()) {
    Set(before);
  }
  cache_->Reconsider();
  co_return saved;
}

pb::Pins PinSet::Get() const {
  const std::lock_guard lock(mutex_);
  return pins_;
}

bool PinSet::empty() const {
  const std::lock_guard lock(mutex_);
  return inodes_.empty();
}

void PinSet::ForgetDirectories() {
  const std::lock_guard lock(mutex_);
  directories_ = {};
  ++version_;
}

bool PinSet::HasPin(Ino ino, const pb::Link& link) const {
  const std::lock_guard lock(mutex_);
  return inodes_.contains(ino) || names_.contains({link.parent(), link.name()});
}

Task<Result<std::optional<std::vector<pb::Link>>>> PinSet::LinksOf(InodeRef ref) {
  constexpr uint32_t kMaxLinksSeen = 10'000;
  const client::ItemKey key = keys::RecordItem(ref);
  KVFS_CO_ASSIGN_OR_RETURN(auto page, co_await cache_->ScanLocal(key.pk, key.ck, key.ck + '\0', 1));
  std::optional<std::vector<pb::Link>> links;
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
        page, co_await cache_->ScanLocal(key.pk, prefix, keys::PrefixEnd(prefix), kMaxLinksSeen));
    for (const client::Item& item : page.items) {
      KVFS_CO_ASSIGN_OR_RETURN(links->emplace_back(), DecodeLink(item.value()));
    }
  }
  co_return links;
}

Task<Result<bool>> PinSet::CoversDirectory(Ino directory) {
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
        is_covered = directory == kRootIno ? inodes_.contains(kRootIno) : known->second;
        break;
      }
    }
    const InodeRef ref{directory, directory};
    KVFS_CO_ASSIGN_OR_RETURN(const auto links, co_await LinksOf(ref));
    if (!links.has_value() || links->empty()) {
      co_return false;
    }
    is_covered = HasPin(directory, links->front());
    directory = links->front().parent();
  }
  const std::lock_guard lock(mutex_);
  if (version == version_ && directories_.size() < kMaxRemembered) {
    for (const Ino below : path) {
      directories_[below] = is_covered;
    }
  }
  co_return is_covered;
}

Task<Result<bool>> PinSet::Covers(InodeRef ref) {
  if (empty()) {
    co_return false;
  }
  std::optional<std::vector<pb::Link>> links;
  if (ref.ino != ref.home) {
    KVFS_CO_ASSIGN_OR_RETURN(links, co_await LinksOf(ref));
  }
  if (!links.has_value()) {
    co_return co_await CoversDirectory(ref.home);
  }
  for (const pb::Link& link : *links) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_inside, co_await CoversDirectory(link.parent()));
    if (is_inside || HasPin(ref.ino, link)) {
      co_return true;
    }
  }
  co_return false;
}

}  // namespace kvfs::fs
