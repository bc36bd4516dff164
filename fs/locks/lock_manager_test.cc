// What the lock manager does within the calls of its client.
#include "fs/locks/lock_manager.h"

#include <gtest/gtest.h>

#include "kvcore/api/forwarding_client.h"
#include "tests/support/test_vfs.h"

namespace kvfs::fs {
namespace {

// A timer without a delay fires before PostAfter() returns, as it may on another thread.
class PromptTimers final : public env::Scheduler {
 public:
  explicit PromptTimers(env::Scheduler* base) : base_(base) {}
  void Post(env::Priority priority, Work work) override { base_->Post(priority, std::move(work)); }
  TimerId PostAfter(int64_t delay_micros, env::Priority priority, Work work) override {
    if (delay_micros > 0) {
      return base_->PostAfter(delay_micros, priority, std::move(work));
    }
    work();
    return 0;
  }
  bool Cancel(TimerId id) override { return base_->Cancel(id); }

 private:
  env::Scheduler* const base_;
};

class CommitCounter final : public client::ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;
  Task<client::CommitResult> Submit(client::Commit commit) override {
    ++commits;
    return ForwardingClient::Submit(std::move(commit));
  }

  int commits = 0;
};

// The client reports changes under a mutex, which a commit needs too.
TEST(LockManagerTest, DoesNotCommitWithinAChangeNotification) {
  testing::TestVfs mount;
  const InodeRef file{.ino = mount.WriteFile(kRootIno, "file", "content"), .home = kRootIno};
  env::Env env = mount.store().env();
  PromptTimers timers(env.scheduler);
  env.scheduler = &timers;
  CommitCounter client(mount.store().client());
  LockManager locks({}, &client, env);
  FileLock lock;
  lock.owner = locks.Owner(1, LockKind::kFlock);
  ASSERT_TRUE(mount.Await(locks.Set(file, lock, nullptr)).ok());
  mount.Await(locks.Drop(file, lock.owner));  // the mount keeps it for the next owner

  const int before = client.commits;
  locks.Changed(file);
  EXPECT_EQ(client.commits, before);
  mount.Advance(1000);
  EXPECT_GT(client.commits, before);
  mount.Await(locks.Close());
}

}  // namespace
}  // namespace kvfs::fs
