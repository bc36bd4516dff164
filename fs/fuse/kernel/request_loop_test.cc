#include "fs/fuse/kernel/request_loop.h"

#include <gtest/gtest.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <random>
#include <thread>
#include <vector>

namespace kvfs::fs {
namespace {

using Found = RequestLoop::Found;

constexpr uint32_t kNeverMicros = 60'000'000;

// A request is one byte in a pipe.
enum Request : char { kBrief, kLong, kBriefButHangs, kLongAndHangs };

class Served {
 public:
  explicit Served(const RequestLoopOptions& options) {
    EXPECT_EQ(pipe(device_), 0);
    loop_ = *RequestLoop::Create(options, device_[0], ended_fd_);
    for (int i = 0; i < 4; ++i) {
      threads_.emplace_back([this] { Work(); });
    }
  }
  ~Served() {
    {
      const std::lock_guard lock(mutex_);
      is_over_ = true;
    }
    changed_.notify_all();
    eventfd_write(ended_fd_, 1);
    threads_.clear();
    for (const int fd : {device_[0], device_[1], ended_fd_}) {
      close(fd);
    }
  }

  // Whether a thread has begun with each in time.
  bool Ask(const std::vector<Request>& requests) {
    std::unique_lock lock(mutex_);
    waiting_ = write(device_[1], requests.data(), requests.size());
    return changed_.wait_for(lock, std::chrono::seconds(20), [&] { return waiting_ == 0; });
  }

  std::atomic<bool> has_company{false};

 private:
  void Work() {
    Request request = kBrief;
    const auto take = [&] {
      if (read(device_[0], &request, 1) != 1) {
        return Found::kNothing;
      }
      return request == kLong || request == kLongAndHangs ? Found::kLong : Found::kBrief;
    };
    const auto serve = [&] {
      std::unique_lock lock(mutex_);
      --waiting_;
      changed_.notify_all();
      changed_.wait(lock, [&] { return request == kBrief || request == kLong || is_over_; });
    };
    loop_->Run({.read = take,
                .serve = serve,
                .may_poll = [] { return true; },
                .has_company = [this] { return has_company.load(); }});
  }

  int device_[2] = {};
  const int ended_fd_ = eventfd(0, 0);
  std::unique_ptr<RequestLoop> loop_;
  std::mutex mutex_;
  std::condition_variable changed_;
  ssize_t waiting_ = 0;
  bool is_over_ = false;
  std::vector<std::jthread> threads_;
};

TEST(RequestLoop, NobodyWaitsBehindALongRequest) {
  Served served({.turns = 1, .poll_micros = 100, .stall_micros = kNeverMicros});
  EXPECT_TRUE(served.Ask({kLongAndHangs, kLongAndHangs, kLongAndHangs, kBrief}));
}

TEST(RequestLoop, BriefRequestsRunSideBySideAsFarAsThereAreTurns) {
  Served served({.turns = 3, .poll_micros = 100, .stall_micros = kNeverMicros});
  EXPECT_TRUE(served.Ask({kBriefButHangs, kBriefButHangs, kBrief}));
}

TEST(RequestLoop, SeveralCallersGetMoreTurns) {
  Served served({.turns = 1, .company_turns = 1, .poll_micros = 100, .stall_micros = kNeverMicros});
  served.has_company = true;
  EXPECT_TRUE(served.Ask({kBriefButHangs, kBrief}));
}

TEST(RequestLoop, AThreadThatHangsLosesItsTurn) {
  Served served({.turns = 1, .poll_micros = 100});
  for (const Request request : {kBriefButHangs, kBrief, kBriefButHangs, kBriefButHangs, kBrief}) {
    ASSERT_TRUE(served.Ask({request}));
  }
}

// With stalls all the time, and without the timer that would make up for a lost wake-up.
TEST(RequestLoop, NoRequestIsLeftLying) {
  std::mt19937 random(1);
  for (const uint32_t stall_micros : {5u, kNeverMicros}) {
    for (const uint32_t turns : {1u, 2u, 8u}) {
      Served served(
          {.turns = turns, .company_turns = 1, .poll_micros = 20, .stall_micros = stall_micros});
      for (int round = 0; round < 1'000; ++round) {
        served.has_company = random() % 2 == 0;
        std::vector<Request> requests(1 + random() % 4);
        for (Request& request : requests) {
          request = random() % 3 == 0 ? kLong : kBrief;
        }
        ASSERT_TRUE(served.Ask(requests)) << turns << " turns, stall " << stall_micros;
      }
    }
  }
}

}  // namespace
}  // namespace kvfs::fs
