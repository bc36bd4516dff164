#include "kvcore/replication/store/difference.h"

#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::replication {
namespace {

constexpr uint64_t kPagesInMemory = 4;
constexpr char kPut = 'p';  // before a staged value; an erasure has none

Bytes AllStages() { return NodeLocalKey("staged"); }

}  // namespace

Bytes StagePrefix(ByteView pk) {
  Bytes prefix = AllStages();
  PutLengthPrefixed(&prefix, pk);
  return prefix;
}

Result<std::vector<Bytes>> StagedPks(LocalStore* store) {
  std::vector<Bytes> pks;
  const Bytes all = AllStages();
  for (Bytes at = all;; at = PrefixEnd(StagePrefix(pks.back()))) {
    const auto staged = store->Scan(at, PrefixEnd(all));
    if (!staged->Valid()) {
      KVFS_RETURN_IF_ERROR(staged->status());
      return pks;
    }
    ByteView rest = staged->key().substr(all.size());
    ByteView pk;
    if (!GetLengthPrefixed(&rest, &pk) || !CheckUserPk(pk).ok() ||
        !staged->key().starts_with(StagePrefix(pk))) {
      return Status::Corruption("malformed key of a staged change");
    }
    pks.emplace_back(pk);
  }
}

Result<Changes> Unstage(LocalStore* store, ByteView pk, ByteView after, uint64_t max_bytes,
                        std::vector<StoreWrite>* writes) {
  const Bytes prefix = StagePrefix(pk);
  Changes changes;
  Entries staged(store, prefix, after);
  for (uint64_t bytes = 0; staged.HasUpTo() && bytes < max_bytes; staged.Next()) {
    bytes += BytesOf(staged.ck(), staged.value());
    std::optional<Bytes>& value = changes[Bytes(staged.ck())];
    if (!staged.value().empty()) {
      value = staged.value().substr(sizeof kPut);
    }
    writes->push_back(WriteOf(prefix + Bytes(staged.ck()), std::nullopt));
  }
  KVFS_RETURN_IF_ERROR(staged.status());
  return changes;
}

void Difference::Begin(const PkState& base, const PkState& state, ByteView compared) {
  End();
  base_ = base;
  state_ = state;
  compared_ = compared;
}

Result<pb::PageRequest> Difference::NextRequest() {
  pb::PageRequest request;
  request.set_pk(pk_);
  *request.mutable_state() = ToProto(state_);
  request.set_after(compared_);
  KVFS_RETURN_IF_ERROR(DescribePage({store_, PkPrefix(pk_), compared_}, page_bytes_, &request));
  return request;
}

Task<Status> Difference::Add(const pb::PageRequest* request, const pb::PageReply* reply) {
  Changes found;
  KVFS_CO_ASSIGN_OR_RETURN(
      compared_, ComparePage({store_, PkPrefix(pk_), compared_}, *request, *reply, &found));
  ++pages_;
  if (reply->has_state()) {
    state_ = FromProto(reply->state());
  }
  for (auto& [ck, value] : found) {
    bytes_ += BytesOf(ck, value.has_value() ? *value : ByteView());
    changes_[ck] = std::move(value);
  }
  if (!is_staged_ && bytes_ <= kPagesInMemory * page_bytes_) {
    co_return Status::Ok();
  }
  Status staged = co_await Stage();
  if (!staged.ok()) {
    End();
  }
  co_return staged;
}

Task<Status> Difference::Stage() {
  if (!std::exchange(is_staged_, true)) {
    const Status cleared = co_await ClearStage();
    KVFS_CO_RETURN_IF_ERROR(cleared);
  }
  const Status admitted = co_await AdmitEvenIfFull(store_, std::exchange(bytes_, 0));
  KVFS_CO_RETURN_IF_ERROR(admitted);
  const Bytes prefix = StagePrefix(pk_);
  std::vector<StoreWrite> writes;
  size_t erasures = 0;
  for (const auto& [ck, value] : std::exchange(changes_, {})) {
    writes.push_back(WriteOf(prefix + ck, value.has_value() ? kPut + *value : Bytes()));
    erasures += value.has_value() ? 0 : 1;
  }
  // There may be no end of it, so the reserve is only for what will free space.
  const bool frees = 2 * erasures >= writes.size();
  co_return store_->Apply(std::move(writes), {.may_use_reserve = frees}).status();
}

Task<Status> Difference::ClearStage() {
  for (Bytes after;;) {
    std::vector<StoreWrite> writes;
    KVFS_CO_ASSIGN_OR_RETURN(const Changes left, Unstage(store_, pk_, after, page_bytes_, &writes));
    if (left.empty()) {
      co_return Status::Ok();
    }
    after = left.rbegin()->first;
    const Status admitted = co_await AdmitEvenIfFull(store_, page_bytes_);
    KVFS_CO_RETURN_IF_ERROR(admitted);
    KVFS_CO_RETURN_IF_ERROR(store_->Apply(std::move(writes), {}).status());
  }
}

Differences::Loan Differences::Borrow(const Bytes& pk) {
  std::lock_guard lock(mutex_);
  const auto kept = kept_.try_emplace(pk, Kept{{store_, pk, page_bytes_}}).first;
  if (kept->second.use >= Use::kLent) {
    return nullptr;
  }
  kept->second.use = Use::kLent;
  return {&kept->second.difference, [this, kept](Difference* returned) {
            std::lock_guard again(mutex_);
            kept->second.use = Use::kReturned;
            if (!returned->is_long()) {
              kept_.erase(kept);
            }
          }};
}

void Differences::SetBusy(const Bytes& pk) {
  std::lock_guard lock(mutex_);
  kept_.at(pk).use = Use::kBusy;
}

bool Differences::IsBusy(const Bytes& pk) const {
  std::lock_guard lock(mutex_);
  const auto kept = kept_.find(pk);
  return kept != kept_.end() && kept->second.use == Use::kBusy;
}

bool Differences::Has(const Bytes& pk) const {
  std::lock_guard lock(mutex_);
  return kept_.contains(pk);
}

void Differences::ForgetIdle() {
  std::lock_guard lock(mutex_);
  std::erase_if(kept_, [](const auto& kept) { return kept.second.use == Use::kIdle; });
  for (auto& [pk, kept] : kept_) {
    kept.use = kept.use == Use::kReturned ? Use::kIdle : kept.use;
  }
}

}  // namespace kvfs::replication
