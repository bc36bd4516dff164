#include "kvcore/journal/sync/lagging_keys.h"

#include <utility>

#include "kvcore/client/commit/intent_page.h"
#include "kvcore/journal/sync/trunk_catch_up.h"
#include "kvcore/model/keys.h"

namespace kvfs::journal {
namespace {

// A replica refuses a key that is ahead of its journal, so a fetch can last as long as a backlog.
// The mount must keep working meanwhile.
constexpr int64_t kAwaitLaggingKeyMicros = 2'000'000;

Result<std::vector<client::Intent>> IntentsPutBy(const replication::pb::ApplyRequest& transaction) {
  replication::pb::Page page;
  for (const replication::pb::Entry& entry : transaction.entries()) {
    if (!entry.erase() && entry.ck().starts_with(replication::kIntentTag)) {
      *page.add_entries() = entry;
    }
  }
  return client::DecodeIntents(page);
}

Result<std::vector<client::Intent>> ReadIntents(replication::LocalStore* store, ByteView pk) {
  const Bytes prefix = replication::PkPrefix(pk) + replication::kIntentTag;
  replication::pb::Page page;
  const auto items = store->Scan(prefix, replication::PrefixEnd(prefix));
  for (; items->Valid(); items->Next()) {
    page.add_entries()->set_value(Bytes(items->value()));
  }
  KVFS_RETURN_IF_ERROR(items->status());
  return client::DecodeIntents(page);
}

}  // namespace

void LaggingKeys::OnTrunkChanged(const Bytes& pk, const replication::pb::ApplyRequest* request) {
  const auto intents =
      request != nullptr ? IntentsPutBy(*request) : ReadIntents(shared_.journal->store(), pk);
  if (!intents.ok()) {
    env::Job(shared_.jobs, kCatchUpJob).Report(intents.status(), 0);
    return;
  }
  const std::lock_guard lock(mutex_);
  const std::set<Bytes> lagging = request != nullptr ? tracker_.OnTransaction(*request, *intents)
                                                     : tracker_.OnTransfer(pk, *intents);
  for (const Bytes& key : lagging) {
    const auto [fetch, is_new] = fetches_.try_emplace(key, Fetch{.began_micros = shared_.Now()});
    if (is_new) {
      tasks_->Post(env::Priority::kForeground, [this, key] { return Run(key); });
    } else {
      fetch->second.is_outdated = true;
    }
  }
}

Task<void> LaggingKeys::Run(Bytes pk) {
  for (bool is_due = true; is_due;) {
    // After a failure the key is left to hinted handoff and anti-entropy.
    const Status fetched = co_await CatchUpTrunkKey(&shared_, feeder_, pk);
    env::Job(shared_.jobs, kCatchUpJob).Report(fetched, 0);
    const std::lock_guard lock(mutex_);
    Fetch& fetch = fetches_.at(pk);
    is_due = std::exchange(fetch.is_outdated, false) && !shared_.is_closing();
    if (!is_due) {
      fetches_.erase(pk);
    } else if (fetched.ok()) {
      fetch.began_micros = shared_.Now();
    }
  }
  shared_.changed->Notify();
}

bool LaggingKeys::Contains(const Bytes& pk) const {
  const std::lock_guard lock(mutex_);
  return fetches_.contains(pk);
}

Task<void> LaggingKeys::Await(Bytes pk) const {
  int64_t patience = 0;
  {
    const std::lock_guard lock(mutex_);
    if (const auto fetch = fetches_.find(pk); fetch != fetches_.end()) {
      patience = fetch->second.began_micros + kAwaitLaggingKeyMicros - shared_.Now();
    }
  }
  const std::function<bool()> is_fetched = [&] { return !Contains(pk); };
  (void)co_await shared_.changed->Await(is_fetched, patience);
}

}  // namespace kvfs::journal
