#include "kvcore/journal/convert/base_item.h"

#include <algorithm>

#include "kvcore/base/hash.h"
#include "kvcore/journal/log/pending_item.h"
#include "kvcore/model/messages.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::journal {
namespace {

using replication::FromProto;
using versioning::Sibling;
using versioning::VersionedValue;

bool HasLaterTrunk(const pb::BaseKey& a, const pb::BaseKey& b) {
  if (a.has_state() != b.has_state()) {
    return a.has_state();  // any trunk is later than none
  }
  if (FromProto(a.state()) != FromProto(b.state())) {
    return FromProto(b.state()) < FromProto(a.state());
  }
  return a.is_carried() && !b.is_carried();  // a carried intent comes on top of that state
}

Result<VersionedValue> TrunkOf(const pb::BaseItem& item) {
  return item.trunk().empty() ? VersionedValue() : versioning::Decode(item.trunk());
}

Result<PendingItem> PendingOf(const pb::BaseItem& item) {
  return item.pending().empty() ? PendingItem() : DecodePending(item.pending());
}

bool Holds(const VersionedValue& value, const Dot& dot) {
  return std::ranges::contains(value.siblings, dot, &Sibling::dot);
}

}  // namespace

bool HasNewsFor(const pb::BaseKey& other, const pb::BaseKey& own) {
  return HasLaterTrunk(other, own) ||
         !replication::CoversAll(FromProto(own.known()), FromProto(other.known()));
}

pb::BaseKey JoinKeys(const pb::BaseKey& own, const pb::BaseKey& other) {
  pb::BaseKey joined = HasLaterTrunk(other, own) ? other : own;
  Counts known = FromProto(own.known());
  replication::JoinInto(&known, FromProto(other.known()));
  joined.clear_known();
  replication::ToProto(known, joined.mutable_known());
  return joined;
}

uint64_t DigestOf(ByteView pk, const pb::BaseKey& key) {
  return key.ByteSizeLong() == 0 ? 0 : SipHash24({}, key.SerializeAsString().append(pk));
}

Result<pb::BaseItem> JoinItems(KnownItem own, KnownItem other) {
  const KnownItem& later = HasLaterTrunk(other.key, own.key) ? other : own;
  pb::BaseItem joined;
  joined.set_trunk(later.item.trunk());
  KVFS_ASSIGN_OR_RETURN(VersionedValue trunk, TrunkOf(joined));

  KVFS_ASSIGN_OR_RETURN(PendingItem pending, PendingOf(own.item));
  KVFS_ASSIGN_OR_RETURN(const PendingItem theirs, PendingOf(other.item));
  // A value that one side has pruned stays. With only its dot in the context, it would count as
  // replaced.
  pending = {.value = versioning::Merge(pending.value, theirs.value),
             .seen = std::max(pending.seen, theirs.seen)};
  if (!pending.value.siblings.empty()) {
    joined.set_pending(EncodePending(pending));
  }

  // A branch can hold a value that it has copied from the trunk.
  std::erase_if(pending.value.siblings, [&](const Sibling& one) {
    return versioning::Covers(trunk.context, one.dot) && !Holds(trunk, one.dot);
  });
  for (const Sibling& one : VisibleSiblings(std::move(trunk), FromProto(later.key.state()),
                                            FromProto(later.key.merged()), std::move(pending))) {
    replication::pb::BranchCount* const dot = joined.add_shown();
    dot->set_actor(one.dot.epoch);
    dot->set_count(one.dot.counter);
  }
  return joined;
}

Result<std::vector<Sibling>> ShownIn(const pb::BaseItem& item) {
  KVFS_ASSIGN_OR_RETURN(VersionedValue values, TrunkOf(item));
  KVFS_ASSIGN_OR_RETURN(PendingItem pending, PendingOf(item));
  std::ranges::move(pending.value.siblings, std::back_inserter(values.siblings));
  std::vector<Sibling> shown;
  for (const replication::pb::BranchCount& dot : item.shown()) {
    const auto value =
        std::ranges::find(values.siblings, Dot{dot.actor(), dot.count()}, &Sibling::dot);
    if (value == values.siblings.end()) {
      return Status::Corruption("an item from before the conversion lacks one of its values");
    }
    shown.push_back(std::move(*value));
  }
  return shown;
}

}  // namespace kvfs::journal
