#include "fs/cache/pin_set.h"

#include "fs/model/keys.h"
#include "fs/names/paths.h"
#include "kvcore/api/local_replica.h"
#include "kvcore/env/job_board.h"

namespace kvfs::fs {

PinSet::PinSet(client::Client* client, env::Env env)
    : client_(client),
      cache_(client->local_replica()->cache()),
      env_(env),
      saving_(env.scheduler) {}

Status PinSet::Load() {
  KVFS_ASSIGN_OR_RETURN(const Bytes stored, cache_->LoadPins());
  const std::lock_guard lock(mutex_);
  if (!pins_.ParseFromString(stored)) {
    return Status::Corruption("the list of pins is malformed");
  }
  Reindex();
  is_saved_ = true;
  return Status::Ok();
}

void PinSet::Reindex() {
  AssignFamilies(&pins_);
  inodes_.clear();
  names_.clear();
  for (const pb::Pin& pin : pins_.pins()) {
    inodes_.insert(pin.ino());
    names_.emplace(pin.parent(), pin.name());
  }
  inodes_.erase(0);
  directories_ = {};
  ++version_;
  ++changes_;
  is_saved_ = false;
}

Task<Status> PinSet::Update(std::function<void(pb::Pins*)> change) {
  const auto guard = co_await saving_.Lock();
  pb::Pins before;
  Bytes after;
  {
    const std::lock_guard lock(mutex_);
    before = pins_;
    change(&pins_);
    Reindex();
    after = pins_.SerializeAsString();
    is_saved_ = true;
  }
  const Status saved = co_await cache_->SavePins(std::move(after));
  if (!saved.ok()) {
    const std::lock_guard lock(mutex_);
    pins_ = std::move(before);
    Reindex();
  }
  cache_->Reconsider();
  co_return saved;
}

Task<Status> PinSet::Save() {
  const std::function<void(pb::Pins*)> nothing = [](pb::Pins*) {};
  if (const std::lock_guard lock(mutex_); is_saved_) {
    co_return Status::Ok();
  }
  co_return co_await Update(nothing);
}

bool PinSet::Follow(const std::vector<NameChange>& names) {
  const std::lock_guard lock(mutex_);
  const auto concerns_pin = [&](const NameChange& change) {
    return inodes_.contains(change.inode.ino) || names_.contains({change.parent, change.name});
  };
  if (std::ranges::none_of(names, concerns_pin)) {
    return false;
  }
  FollowNames(names, &pins_);
  Reindex();
  return true;
}

Task<Status> PinSet::Inspect(pb::Pin* pin, std::vector<NameChange>* names) {
  if (pin->ino() == kRootIno) {
    co_return Status::Ok();
  }
  Namespace tree({}, client_, env_, nullptr);
  const auto path = co_await PathOfDirectory(client_, pin->parent());
  if (!path.ok()) {
    co_return ToJobStatus(path.error());
  }
  if (!path->starts_with('?')) {
    pin->set_directory(*path + "/");
  } else if (!pin->directory().empty()) {
    const auto anew = co_await FindPath(&tree, pin->directory());
    pin->set_parent(anew.ok() && anew->ino == anew->home ? anew->ino : pin->parent());
  }
  const InodeRef parent{pin->parent(), pin->parent()};
  const auto named = co_await tree.Lookup(parent, pin->name());
  if (!named.ok() && named.error() != Errno(ENOENT)) {
    co_return ToJobStatus(named.error());
  }
  const InodeRef holder = named.ok() ? named->ref : InodeRef();
  if (const InodeRef own{pin->ino(), pin->home()}; own.ino != 0 && own != holder) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto links, co_await LinksOf(own, /*or_last=*/true));
    if (links.has_value() && !links->empty() &&
        (links->front().parent() != pin->parent() || links->front().name() != pin->name())) {
      names->push_back({links->front().parent(), links->front().name(), own});
    }
  }
  names->push_back({pin->parent(), pin->name(), holder});
  co_return Status::Ok();
}

Task<Status> PinSet::Reconcile() {
  constexpr int kMaxRounds = 3;  // a pin that a round adds is inspected in the next
  Status worst;
  for (int round = 0; round < kMaxRounds; ++round) {
    pb::Pins pins;
    uint64_t changes = 0;
    {
      const std::lock_guard lock(mutex_);
      pins = pins_;
      changes = changes_;
    }
    const Bytes before = pins.SerializeAsString();
    std::vector<NameChange> names;
    for (pb::Pin& pin : *pins.mutable_pins()) {
      const Status inspected = co_await Inspect(&pin, &names);
      env::KeepWorst(&worst, inspected);
    }
    FollowNames(names, &pins);
    RemoveTrashedPins(&pins);
    if (pins.SerializeAsString() == before) {
      break;
    }
    if (const std::lock_guard lock(mutex_); changes == changes_) {  // else Follow() knows better
      pins_ = std::move(pins);
      Reindex();
      ++repairs_;
    }
  }
  const Status saved = co_await Save();
  env::KeepWorst(&worst, saved);
  co_return worst;
}

pb::Pins PinSet::Get() const {
  const std::lock_guard lock(mutex_);
  return pins_;
}

bool PinSet::empty() const {
  const std::lock_guard lock(mutex_);
  return names_.empty();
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

Task<Result<std::optional<std::vector<pb::Link>>>> PinSet::LinksOf(InodeRef ref, bool or_last) {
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
  } else if (or_last && record.has_last_link()) {
    links->push_back(record.last_link());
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
