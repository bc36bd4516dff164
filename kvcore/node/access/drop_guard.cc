#include "kvcore/node/access/drop_guard.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "kvcore/proto/storage.pb.h"

namespace kvfs::node {

constexpr size_t kMostKnown = 65'536;
constexpr int64_t kAskMicros = 2'000'000;

Task<Result<bool>> DropGuard::IsOfRealm(uint64_t home, replication::Realm realm) {
  if (realm.HasNumber(home)) {
    co_return true;
  }
  {
    const std::lock_guard lock(mutex_);
    if (const auto known = known_.find(home); known != known_.end()) {
      co_return known->second == realm.number;
    }
  }
  std::vector<Bytes> cks(1, replication::kRealmCk);
  const auto items = co_await coordinator_->Read(replication::PkOfHome(realm.pk_tag, home),
                                                 std::move(cks), env::Deadline(clock_, kAskMicros));
  if (!items.ok()) {
    co_return items.status();
  }
  const std::optional<replication::Item>& mark = (*items)[0];
  const Bytes wanted = replication::EncodeRealm(realm.number);
  const bool is_of_realm =
      mark.has_value() && std::all_of(mark->siblings.begin(), mark->siblings.end(),
                                      [&](const auto& one) { return one.value == wanted; });
  if (is_of_realm) {  // else it may be so later
    const std::lock_guard lock(mutex_);
    if (known_.size() >= kMostKnown) {
      known_.clear();
    }
    known_[home] = realm.number;
  }
  co_return is_of_realm;
}

Task<Status> DropGuard::Check(Bytes request, replication::Realm realm) {
  replication::pb::DropChunkRequest drops;
  if (!drops.ParseFromString(request)) {
    co_return Status::InvalidArgument("invalid message from a peer: cannot be parsed");
  }
  std::set<uint64_t> homes;
  for (const auto& ref : drops.refs()) {
    homes.insert(ref.home());
  }
  for (const uint64_t home : homes) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_of_realm, co_await IsOfRealm(home, realm));
    if (!is_of_realm) {
      co_return Status::ReadOnly(
          "the client's key is restricted to a subtree, and the request is outside it");
    }
  }
  co_return Status::Ok();
}

}  // namespace kvfs::node
