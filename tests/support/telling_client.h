// TellingClient: one of several clients of a store in memory, as of several mounts: each is told
// of what the others have changed, some time later, or not at all while it is deaf. Can be cut
// off from the store. Not thread-safe.
#pragma once

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "kvcore/api/forwarding_client.h"
#include "kvcore/env/env.h"

namespace kvfs::testing {

class TellingClient final : public client::ForwardingClient,
                            public client::ChangeFeed,
                            public client::ChunkReplicas {
 public:
  // `all` outlives it.
  TellingClient(client::Client* base, env::Env env, std::set<TellingClient*>* all)
      : ForwardingClient(base), env_(env), all_(all) {
    all_->insert(this);
  }
  ~TellingClient() override { all_->erase(this); }

  // Nothing that is asked of the store is answered but with an error.
  void SetCutOff(bool cut_off) { cut_off_ = cut_off; }
  void SetDeaf(bool deaf) { deaf_ = deaf; }
  // The next transaction takes effect, but is reported with an unknown outcome.
  void LoseNextReply() { loses_reply_ = true; }
  // How exactly it is told.
  enum class Told : uint8_t { kKeys, kPks, kThatThereIsSomething };
  void SetTold(Told told) { told_ = told; }
  // Gives this client an epoch of its own, as each mount of a cluster has.
  void SetEpoch(uint64_t epoch) {
    info_ = base()->info();
    info_->storage_epoch = epoch;
  }
  const client::StoreInfo& info() const override {
    return info_.has_value() ? *info_ : ForwardingClient::info();
  }
  // Transactions that were asked for.
  int submitted() const { return submitted_; }

  Task<client::CommitResult> Submit(client::Commit commit) override {
    ++submitted_;
    if (cut_off_) {
      client::CommitResult result;
      result.status = Away();
      co_return result;
    }
    std::vector<client::Change> changes;
    for (const client::Txn& txn : commit.txns) {
      client::Change& change = changes.emplace_back();
      change.pk = txn.pk;
      for (const client::Write& write : txn.writes) {
        change.cks.push_back(write.ck);
      }
    }
    client::CommitResult result = co_await base()->Submit(std::move(commit));
    if (result.status.ok()) {
      for (TellingClient* const other : *all_) {
        if (other != this && !other->deaf_ && !other->cut_off_) {
          std::vector<client::Change> heard = changes;
          for (client::Change& change : heard) {
            change.pk = other->told_ == Told::kThatThereIsSomething ? Bytes() : change.pk;
            if (other->told_ != Told::kKeys) {
              change.cks.clear();
            }
          }
          env_.scheduler->PostAfter(kTellMicros, env::Priority::kForeground,
                                    [all = all_, other, heard] {
                                      if (all->contains(other) && other->listener_) {
                                        other->listener_(heard);
                                      }
                                    });
        }
      }
    }
    if (std::exchange(loses_reply_, false)) {
      result.status = {Code::kOutcomeUnknown, "the reply was lost"};
    }
    co_return result;
  }
  Task<Result<std::optional<client::Item>>> Get(client::ItemKey key) override {
    if (cut_off_) {
      co_return Away();
    }
    co_return co_await base()->Get(std::move(key));
  }
  Task<Result<std::vector<std::optional<client::Item>>>> GetMany(
      std::vector<client::ItemKey> keys) override {
    if (cut_off_) {
      co_return Away();
    }
    co_return co_await base()->GetMany(std::move(keys));
  }
  Task<Result<std::vector<std::optional<client::Item>>>> GetRecent(
      std::vector<client::ItemKey> keys) override {
    return GetMany(std::move(keys));
  }
  Task<Result<client::ScanPage>> ScanRecent(Bytes pk, Bytes begin, Bytes end,
                                            uint32_t limit) override {
    return Scan(std::move(pk), std::move(begin), std::move(end), limit);
  }
  Task<Result<client::ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override {
    if (cut_off_) {
      co_return Away();
    }
    co_return co_await base()->Scan(std::move(pk), std::move(begin), std::move(end), limit);
  }
  Task<Result<std::vector<client::WorkItem>>> DueWork(int64_t now_millis, uint32_t limit) override {
    if (cut_off_) {
      co_return Away();
    }
    co_return co_await base()->DueWork(now_millis, limit);
  }
  client::Capabilities capabilities() override {
    client::Capabilities offered = ForwardingClient::capabilities();
    offered.change_feed = this;
    offered.chunk_replicas = this;
    return offered;
  }
  Task<Result<client::ChunkCopies>> GetChunkCopies(client::ChunkId /*id*/) override {
    if (cut_off_) {
      co_return Away();
    }
    co_return client::ChunkCopies();  // the store in memory has no replicas
  }
  Task<Result<client::ReferencePage>> ListReferences(client::ReferenceCursor) override {
    if (cut_off_) {
      co_return Away();
    }
    co_return client::ReferencePage();
  }
  Task<bool> IsInReach(Bytes pk) override {
    if (cut_off_) {
      co_return false;
    }
    co_return co_await base()->IsInReach(std::move(pk));
  }
  Task<Result<bool>> IsWhole(Bytes pk) override {
    if (cut_off_) {
      co_return false;
    }
    co_return co_await base()->IsWhole(std::move(pk));
  }
  void SetChangeListener(client::ChangeListener listener) override {
    listener_ = std::move(listener);
  }

 private:
  static constexpr int64_t kTellMicros = 1'000;
  static Status Away() { return Status::Unavailable("cut off"); }

  const env::Env env_;
  std::set<TellingClient*>* const all_;
  client::ChangeListener listener_;
  std::optional<client::StoreInfo> info_;
  bool cut_off_ = false;
  bool deaf_ = false;
  bool loses_reply_ = false;
  Told told_ = Told::kKeys;
  int submitted_ = 0;
};

}  // namespace kvfs::testing
