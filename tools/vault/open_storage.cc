#include "tools/vault/open_storage.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>
#include <utility>

#include "kvcore/env/completion.h"
#include "tools/vault/blocking_store.h"
#include "tools/vault/place.h"

namespace kvfs::tools {
namespace {

using std::chrono::steady_clock;

Status SuspendedError() { return Status::Unavailable("sync is paused"); }
Status StalledError() { return {Code::kOutcomeUnknown, "the place has stopped answering"}; }

std::vector<std::string> SshCommandFor(const VaultPlace& place, bool may_ask) {
  std::vector<std::string> words{"ssh",
                                 "-T",
                                 "-oClearAllForwardings=yes",
                                 "-oForwardAgent=no",
                                 "-oForwardX11=no",
                                 "-oPermitLocalCommand=no",
                                 "-oRemoteCommand=none",
                                 "-oControlPath=none",
                                 "-oLogLevel=ERROR",
                                 "-oConnectTimeout=15",
                                 "-oServerAliveInterval=15",
                                 "-oServerAliveCountMax=4"};
  if (!may_ask) {
    words.emplace_back("-oBatchMode=yes");
  }
  if (!place.port.empty()) {
    words.push_back("-p" + place.port);
  }
  words.insert(words.end(), {"-s", "--", place.login, "sftp"});
  return words;
}

// What the storage shares with its threads. They are detached, because a call can hang for
// ever on a network filesystem, and that must not keep the daemon from ending.
class StoreWorker {
 public:
  struct Call {
    std::function<void(BlockingStore*)> run;
    std::function<void(const Status&)> fail;  // does nothing once the call has its result
  };

  StoreWorker(VaultPlace place, const VaultAccess& access)
      : place_(std::move(place)), access_(access) {}

  void Run() {
    constexpr std::chrono::seconds kIdleTime{60};
    const TransferGate gate = [this](uint64_t bytes) { return Pass(bytes); };
    const auto store = place_.login.empty() ? NewDirectoryStore(gate)
                                            : NewSftpStore(SshCommandFor(place_, access_.may_ask),
                                                           gate, access_.patience);
    const auto has_work = [this] { return is_ended_ || !calls_.empty(); };
    std::unique_lock lock(mutex_);
    while (!is_ended_) {
      if (calls_.empty()) {
        changed_.wait_for(lock, kIdleTime, [&] { return has_work() || is_suspended_; });
        if (!has_work()) {
          store->Rest();
          changed_.wait(lock, has_work);
        }
        continue;
      }
      Call call = std::move(calls_.front());
      calls_.pop_front();
      fail_running_ = std::move(call.fail);
      is_cancelled_ = false;
      moved_at_ = steady_clock::now();
      changed_.notify_all();
      lock.unlock();
      store->SetBypassesCache(bypasses_cache_);
      call.run(store.get());
      lock.lock();
      fail_running_ = nullptr;
      is_stalled_ = false;
    }
  }

  // Fails the calls while Run() hangs in one.
  void Watch() {
    std::unique_lock lock(mutex_);
    while (!is_ended_) {
      if (!fail_running_ || is_stalled_) {
        changed_.wait(lock);
      } else if (const auto deadline = std::max(moved_at_, free_at_) + access_.stall;
                 steady_clock::now() < deadline) {
        changed_.wait_until(lock, deadline);
      } else {
        is_stalled_ = true;
        FailCalls(StalledError());
      }
    }
  }

  void Add(Call call) {
    const std::lock_guard lock(mutex_);
    if (is_suspended_ || is_stalled_) {
      call.fail(is_suspended_ ? SuspendedError() : StalledError());
      return;
    }
    calls_.push_back(std::move(call));
    changed_.notify_all();
  }

  void SetSuspended(bool is_suspended, bool ends = false) {
    const std::lock_guard lock(mutex_);
    is_suspended_ = is_suspended;
    is_ended_ = ends;
    if (is_suspended) {
      FailCalls(SuspendedError());
    }
    changed_.notify_all();
  }

  // Runs `deliver` unless the call has failed meanwhile. After that the scheduler may be gone.
  void Deliver(const std::function<void()>& deliver) {
    const std::lock_guard lock(mutex_);
    if (!is_cancelled_) {
      deliver();
    }
  }

  uint64_t transferred_bytes() const { return transferred_bytes_; }
  void SetBypassesCache(bool bypasses) { bypasses_cache_ = bypasses; }

 private:
  // Requires the mutex.
  void FailCalls(const Status& status) {
    if (fail_running_ && !is_cancelled_) {
      fail_running_(status);
    }
    is_cancelled_ = true;
    for (const Call& call : std::exchange(calls_, {})) {
      call.fail(status);
    }
  }

  Status Pass(uint64_t bytes) {
    transferred_bytes_ += bytes;
    std::unique_lock lock(mutex_);
    moved_at_ = steady_clock::now();
    if (access_.bytes_per_second != 0 && bytes != 0) {
      changed_.wait_until(lock, free_at_, [this] { return is_cancelled_; });
      free_at_ = std::max(free_at_, steady_clock::now() - std::chrono::milliseconds(50)) +
                 std::chrono::microseconds(bytes * 1'000'000 / access_.bytes_per_second);
    }
    return is_cancelled_ ? SuspendedError() : Status::Ok();
  }

  const VaultPlace place_;
  const VaultAccess access_;
  std::atomic<bool> bypasses_cache_{false};
  std::atomic<uint64_t> transferred_bytes_{0};

  std::mutex mutex_;  // guards the rest
  std::condition_variable changed_;
  std::deque<Call> calls_;
  std::function<void(const Status&)> fail_running_;
  steady_clock::time_point moved_at_;  // by the running call
  bool is_stalled_ = false;            // the running call
  steady_clock::time_point free_at_;   // when the bytes so far have passed at the rate
  bool is_cancelled_ = false;          // the running call
  bool is_suspended_ = false;
  bool is_ended_ = false;
};

class ThreadedStorage final : public journal::vault::Storage {
 public:
  ThreadedStorage(const VaultPlace& place, const VaultAccess& access, env::Scheduler* scheduler)
      : top_(place.path),
        scheduler_(scheduler),
        worker_(std::make_shared<StoreWorker>(place, access)) {
    std::thread([worker = worker_] { worker->Watch(); }).detach();
    std::thread([worker = worker_] { worker->Run(); }).detach();
  }
  ~ThreadedStorage() override { worker_->SetSuspended(true, /*ends=*/true); }

  Task<Result<BlockingStore::Listing>> List(std::string directory) override {
    return Perform<Result<BlockingStore::Listing>>(
        [path = PathTo(directory)](BlockingStore* store) { return store->List(path); });
  }
  Task<Result<BlockingStore::Pieces>> ReadRanges(
      std::vector<BlockingStore::FileRange> ranges) override {
    for (BlockingStore::FileRange& range : ranges) {
      range.path = PathTo(range.path);
    }
    return Perform<Result<BlockingStore::Pieces>>(
        [wanted = std::move(ranges)](BlockingStore* store) { return store->ReadRanges(wanted); });
  }
  Task<Status> Create(std::string file, Bytes content) override {
    return Perform<Status>([path = PathTo(file), bytes = std::move(content)](BlockingStore* store) {
      return store->Create(path, bytes);
    });
  }
  Task<Status> MakeDirectory(std::string directory) override {
    return Perform<Status>(
        [path = PathTo(directory)](BlockingStore* store) { return store->MakeDirectory(path); });
  }
  Task<Status> Delete(std::string file) override {
    return Perform<Status>(
        [path = PathTo(file)](BlockingStore* store) { return store->Delete(path); });
  }
  Task<std::optional<uint64_t>> FreeBytes() override {
    using Answer = Result<std::optional<uint64_t>>;
    const Answer answer = co_await Perform<Answer>(
        [top = top_](BlockingStore* store) { return Answer(store->FreeBytes(top)); });
    co_return answer.ok() ? *answer : std::nullopt;  // the next call meets the error
  }

  uint64_t transferred_bytes() const override { return worker_->transferred_bytes(); }
  void SetSuspended(bool is_suspended) override { worker_->SetSuspended(is_suspended); }
  void SetBypassesCache(bool bypasses) override { worker_->SetBypassesCache(bypasses); }

 private:
  std::string PathTo(const std::string& name) const {
    return name.empty() ? top_ : top_ + "/" + name;
  }

  template <typename Outcome>
  Task<Outcome> Perform(std::function<Outcome(BlockingStore*)> work) {
    const env::Completion<Outcome> done(scheduler_);
    worker_->Add({.run =
                      [done, worker = worker_.get(), call = std::move(work)](BlockingStore* store) {
                        Outcome outcome = call(store);
                        worker->Deliver([&] { done.Set(std::move(outcome)); });
                      },
                  .fail = [done](const Status& status) { done.Set(status); }});
    co_return co_await done.Get();
  }

  const std::string top_;
  env::Scheduler* const scheduler_;
  const std::shared_ptr<StoreWorker> worker_;
};

}  // namespace

Result<std::unique_ptr<journal::vault::Storage>> OpenVaultStorage(const std::string& place,
                                                                  const VaultAccess& access,
                                                                  env::Scheduler* scheduler) {
  KVFS_ASSIGN_OR_RETURN(const VaultPlace parsed, ParseVaultPlace(place));
  return std::unique_ptr<journal::vault::Storage>(
      std::make_unique<ThreadedStorage>(parsed, access, scheduler));
}

}  // namespace kvfs::tools
