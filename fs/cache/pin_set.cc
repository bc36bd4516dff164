#include "fs/cache/pin_set.h"

#include "fs/cache/pin_forecast.h"
#include "fs/names/paths.h"
#include "kvcore/api/local_replica.h"
#include "kvcore/env/job_board.h"

namespace kvfs::fs {

PinSet::PinSet(client::Client* client, env::Env env)
    : client_(client),
      cache_(client->local_replica()->cache()),
      env_(env),
      saving_(env.scheduler),
      coverage_(std::make_shared<const PinIndex>(pb::Pins()),
                [this](InodeRef ref) { return ReadLocalLinks(cache_, ref); }) {}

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
  coverage_.SetPins(pins_);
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
  if (!coverage_.index()->IsConcernedBy(names)) {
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
    KVFS_CO_ASSIGN_OR_RETURN(const auto links,
                             co_await ReadLocalLinks(cache_, own, /*or_last=*/true));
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

std::unique_ptr<client::ContentCache::Forecast> PinSet::NewForecast() const {
  std::shared_ptr<const PinIndex> index = coverage_.index();
  if (index->empty()) {
    return nullptr;
  }
  return std::make_unique<PinForecast>(cache_, std::move(index));
}

}  // namespace kvfs::fs
