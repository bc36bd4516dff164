#include "kvcore/client/cache/watcher.h"

#include <algorithm>
#include <utility>

#include "kvcore/client/cache/watch_message.h"
#include "kvcore/model/keys.h"

namespace kvfs::client {

namespace pb = replication::pb;

Watcher::Watcher(const WatcherOptions& options, uint32_t partition_bits, uint64_t session,
                 Parts parts)
    : options_(options),
      partition_bits_(partition_bits),
      session_(session),
      parts_(std::move(parts)),
      used_(std::make_unique<std::atomic<int64_t>[]>(size_t{1} << partition_bits)),
      sure_(std::make_unique<std::atomic<bool>[]>(size_t{1} << partition_bits)),
      wake_(parts_.scheduler),
      tasks_(parts_.scheduler) {}

Watcher::~Watcher() = default;

void Watcher::SetListener(ChangeListener listener) {
  const bool begins = listener != nullptr;
  {
    std::lock_guard lock(telling_);
    listener_ = std::move(listener);
  }
  if (begins && !is_watching_.exchange(true)) {
    tasks_.Start(Loop());
  }
}

void Watcher::Used(ByteView pk) {
  if (!is_watching_) {
    return;
  }
  const int64_t now = parts_.clock->MonotonicMicros();
  const uint32_t partition = replication::PartitionOf(replication::PlaceOf(pk), partition_bits_);
  const int64_t before = used_[partition].exchange(now, std::memory_order_relaxed);
  const bool is_new = before == 0 || now - before >= options_.forget_micros;
  if (!is_new && sure_[partition].load(std::memory_order_acquire)) {
    return;
  }
  std::lock_guard lock(mutex_);
  if (is_new) {
    sure_[partition] = false;
    has_news_ = true;
    wake_.Set(true);
  }
  if (!sure_[partition]) {
    NoteUnsure(partition, pk);
  }
}

void Watcher::NoteUnsure(uint32_t partition, ByteView pk) {
  if (unsure_pks_ >= options_.max_unsure) {
    unsure_[partition].insert(Bytes());  // all of them
  } else if (unsure_[partition].insert(Bytes(pk)).second) {
    ++unsure_pks_;
  }
}

Task<void> Watcher::Loop() {
  int64_t last = parts_.clock->MonotonicMicros() - options_.batch_micros;
  while (true) {
    env::Completion<bool> wake(parts_.scheduler);
    int64_t wait = options_.renew_micros;
    {
      std::lock_guard lock(mutex_);
      if (closing_) {
        co_return;
      }
      wake_ = wake;
      wait = has_news_ ? 0 : wait;
    }
    if (wait > 0) {
      const auto timer =
          parts_.scheduler->PostAfter(wait, env::Priority::kForeground, [wake] { wake.Set(true); });
      co_await wake.Get();
      parts_.scheduler->Cancel(timer);
    }
    const int64_t pause = last + options_.batch_micros - parts_.clock->MonotonicMicros();
    if (pause > 0) {
      co_await env::SleepFor(parts_.scheduler, pause);
    }
    const int64_t now = parts_.clock->MonotonicMicros();
    if (now - std::exchange(last, now) > options_.renew_micros + options_.ask_micros) {
      // This process was suspended, so the nodes may have dropped the watch or its notices.
      std::lock_guard lock(mutex_);
      for (auto& [number, node] : nodes_) {
        node.missing = true;
      }
    }
    Ask(last);
  }
}

void Watcher::Ask(int64_t now_micros) {
  std::vector<env::NodeId> to_ask;
  {
    std::lock_guard lock(mutex_);
    has_news_ = false;
    Bytes wanted(BitmapBytes(partition_bits_), '\0');
    bool any = false;
    for (uint32_t partition = 0; partition >> partition_bits_ == 0; ++partition) {
      const int64_t used = used_[partition].load(std::memory_order_relaxed);
      if (used != 0 && now_micros - used < options_.forget_micros) {
        SetBit(&wanted, partition);
        any = true;
      }
    }
    if (!any || closing_) {
      return;
    }
    for (const env::NodeId number : parts_.nodes()) {
      const auto [at, is_new] = nodes_.try_emplace(number);
      Node& node = at->second;
      node.missing |= is_new && !wanted_.empty();  // it has joined meanwhile
      node.again = node.asking;
      if (!std::exchange(node.asking, true)) {
        to_ask.push_back(number);
      }
    }
    wanted_ = std::move(wanted);
  }
  // Without the lock: an answer may come inline.
  for (const env::NodeId node : to_ask) {
    tasks_.Start(AskNode(node));
  }
}

Task<void> Watcher::AskNode(env::NodeId node) {
  bool again = true;
  while (again) {
    pb::WatchRequest request;
    request.set_session(session_);
    {
      std::lock_guard lock(mutex_);
      request.set_partitions(wanted_);
    }
    bool ok = false;
    // The first request after its start a node refuses, since it was for the one before. What does
    // not answer is asked again the next time.
    for (int attempt = 0; attempt < 2 && !ok; ++attempt) {
      Bytes body = request.SerializeAsString();
      const auto answer = co_await parts_.peers->Call(node, replication::Method::kWatch,
                                                      std::move(body), options_.ask_micros);
      ok = answer.ok();
      if (answer.status().code() != Code::kOutcomeUnknown) {
        break;
      }
      Tell(Answered(node, {}, false));  // started anew, or too slow
    }
    Tell(Answered(node, std::move(*request.mutable_partitions()), ok));
    std::lock_guard lock(mutex_);
    Node& asked = nodes_[node];
    again = std::exchange(asked.again, false) && !closing_;
    asked.asking = again;
  }
}

bool Watcher::AllTellOf(uint32_t partition) const {
  return std::all_of(nodes_.begin(), nodes_.end(), [&](const auto& entry) {
    const Node& node = entry.second;
    return node.missing || (!node.partitions.empty() && HasBit(node.partitions, partition));
  });
}

std::vector<Change> Watcher::Answered(env::NodeId number, Bytes partitions, bool ok) {
  std::vector<Change> changes;
  std::lock_guard lock(mutex_);
  Node& node = nodes_[number];
  node.partitions = std::move(partitions);
  if (std::exchange(node.missing, !ok) && ok) {
    changes.emplace_back();  // everything
  }
  for (auto at = unsure_.begin(); at != unsure_.end();) {
    if (!AllTellOf(at->first)) {
      ++at;
      continue;
    }
    sure_[at->first] = true;
    for (const Bytes& pk : at->second) {
      changes.emplace_back().pk = pk;
      unsure_pks_ -= pk.empty() ? 0 : 1;
    }
    at = unsure_.erase(at);
  }
  return changes;
}

void Watcher::Take(env::NodeId from, ByteView body) {
  auto notice = ParseChangedNotice(body);
  const std::vector<env::NodeId> nodes = parts_.nodes();
  if (!notice.ok() || notice->session() != session_ ||
      std::find(nodes.begin(), nodes.end(), from) == nodes.end()) {
    return;
  }
  std::vector<Change> changes;
  for (pb::ChangedItems& items : *notice->mutable_items()) {
    Change& change = changes.emplace_back();
    change.pk = std::move(*items.mutable_pk());
    change.cks.assign(std::make_move_iterator(items.mutable_cks()->begin()),
                      std::make_move_iterator(items.mutable_cks()->end()));
  }
  {
    std::lock_guard lock(mutex_);
    uint64_t& last = sequences_[from];
    const bool began_anew = last != 0 && notice->sequence() == 1;
    if (notice->everything() || notice->sequence() > last + 1 || began_anew) {
      changes.emplace_back();  // some were lost, or the node had forgotten this watcher in between
    }
    // One that was overtaken on the way has its own changes, and leaves the count alone; but a node
    // that was started anew begins at 1.
    last = began_anew ? 1 : std::max(last, notice->sequence());
  }
  Tell(changes);
}

void Watcher::Tell(const std::vector<Change>& changes) {
  std::lock_guard lock(telling_);
  if (listener_ && !changes.empty()) {
    listener_(changes);
  }
}

Task<void> Watcher::Close() {
  SetListener({});
  {
    std::lock_guard lock(mutex_);
    closing_ = true;
    wake_.Set(true);
  }
  co_await tasks_.Drain();
}

}  // namespace kvfs::client
