#include <gtest/gtest.h>

#include <functional>
#include <string>

#include "kvcore/env/sim/sim_random.h"
#include "kvcore/replication/replication_test_support.h"

namespace kvfs::replication {
namespace {

using env::sim::Happens;
using env::sim::Uniform;

constexpr Epoch kInstallEpoch{1, 1};
constexpr Epoch kLater{2, 2};
constexpr uint64_t kPageBytes = 4000;
constexpr uint64_t kValueBytes = 1000;
constexpr uint64_t kItems = 200;

class HomeInstallTest : public ::testing::Test, public Peers {
 protected:
  struct Node {
    testing::MemoryLocalStore store;
    std::optional<Replica> replica;
  };

  HomeInstallTest() {
    Restart(&source_);
    Restart(&taker_);
    for (uint64_t item = 0; item < kItems; ++item) {
      Change(item);
    }
  }

  void Restart(Node* node) {
    node->replica.emplace(HomeOptions{.page_bytes = kPageBytes, .boot_id = {}}, &node->store, this,
                          &env_);
  }
  Task<Result<Bytes>> Call(env::NodeId, Method method, Bytes body, int64_t) override {
    KVFS_CO_RETURN_IF_ERROR(before_page_(++pages_));
    sent_bytes_ += body.size();
    Service service(&*source_.replica, nullptr);
    auto answer = co_await service.Handle(2, method, std::move(body));
    sent_bytes_ += answer.ok() ? answer->size() : 0;
    co_return answer;
  }

  void Change(uint64_t item, bool erase = false, Epoch epoch = kInstallEpoch) {
    const PkState previous = std::exchange(state_, After(state_, epoch));
    Bytes value;
    versioning::EncodeLone({1, state_.seq}, 1, Bytes(value_bytes_, 'v'), &value);
    pb::ApplyRequest request = ApplyOf("pk", previous, state_, value);
    request.mutable_entries(0)->set_ck("item" + std::to_string(item));
    request.mutable_entries(0)->set_erase(erase);
    ASSERT_TRUE(env_.Await(source_.replica->home.Apply(request))->applied());
  }
  bool Install(Epoch epoch = kInstallEpoch) {
    pages_ = sent_bytes_ = 0;
    const auto reply =
        env_.Await(taker_.replica->transfer.Install("pk", epoch, 1, state_, state_, false));
    return reply.ok() && reply->applied();
  }
  static std::map<Bytes, Bytes> PkAt(const Node& node) {
    auto contents = node.store.Contents();
    std::erase_if(contents, [](const auto& one) { return !one.first.starts_with(PkPrefix("pk")); });
    return contents;
  }
  bool HasStaged() { return !StagedPks(&taker_.store)->empty(); }
  bool IsTheSame() { return PkAt(taker_) == PkAt(source_); }
  void LosePage(uint64_t lost) {
    before_page_ = [lost](uint64_t page) {
      return page == lost ? Status::Unavailable("lost") : Status::Ok();
    };
  }

  testing::StepEnv env_;
  Node source_, taker_;
  PkState state_;  // of the source
  uint64_t value_bytes_ = kValueBytes;
  std::function<Status(uint64_t)> before_page_ = [](uint64_t) { return Status::Ok(); };
  uint64_t pages_ = 0, sent_bytes_ = 0;  // of the latest Install
};

TEST_F(HomeInstallTest, ALargePkComesInSmallBatches) {
  ASSERT_TRUE(Install());
  EXPECT_TRUE(IsTheSame());
  EXPECT_FALSE(HasStaged());
  EXPECT_GT(taker_.store.batches(), kItems * kValueBytes / kPageBytes);
}

TEST_F(HomeInstallTest, WhatWasMissedLatelyComesInOneAnswer) {
  ASSERT_TRUE(Install());
  Change(3);
  Change(150, /*erase=*/true);
  ASSERT_TRUE(Install());
  EXPECT_TRUE(IsTheSame());
  EXPECT_EQ(pages_, 1u);
}

TEST_F(HomeInstallTest, ElseOnlyWhatDiffersIsSent) {
  ASSERT_TRUE(Install());
  for (uint64_t item = 0; item < kItems; item += 10) {
    Change(item);
  }
  Restart(&source_);
  ASSERT_TRUE(Install());
  EXPECT_TRUE(IsTheSame());
  EXPECT_LT(sent_bytes_, 2 * (kItems / 10) * kValueBytes);
}

TEST_F(HomeInstallTest, TheNextAttemptGoesOnWhereOneHasStopped) {
  LosePage(40);
  ASSERT_FALSE(Install());
  EXPECT_TRUE(PkAt(taker_).empty());
  Change(0);
  ASSERT_TRUE(env_.Await(taker_.replica->Tidy()).ok());
  ASSERT_TRUE(Install());  // in fewer than 40
  EXPECT_TRUE(IsTheSame());
}

TEST_F(HomeInstallTest, WhatNobodyGoesOnWithIsClearedAway) {
  LosePage(40);
  ASSERT_FALSE(Install());
  ASSERT_TRUE(HasStaged());
  ASSERT_TRUE(env_.Await(taker_.replica->Tidy()).ok());
  ASSERT_TRUE(env_.Await(taker_.replica->Tidy()).ok());
  EXPECT_FALSE(HasStaged());
}

// Rule 31.
TEST_F(HomeInstallTest, DoesNotFollowIntoAnEpochThatItHasPromisedToRefuse) {
  before_page_ = [this](uint64_t page) {
    Change(page % 3, false, kLater);
    const uint32_t partition = PartitionOf(PlaceOf("pk"), HomeOptions().partition_bits);
    return env_.Await(taker_.replica->home.Promise(partition, {3, 3})).status();
  };
  EXPECT_FALSE(Install());
  EXPECT_TRUE(PkAt(taker_).empty());
}

TEST_F(HomeInstallTest, NorIntoAStateThatARebuildingHomeMayHaveNamed) {
  const PkState asked = state_;
  Change(0, false, kLater);
  EXPECT_FALSE(
      env_.Await(taker_.replica->transfer.Install("pk", kInstallEpoch, 1, asked, asked, false))
          .ok());
  EXPECT_TRUE(PkAt(taker_).empty());
}

TEST_F(HomeInstallTest, ALargePkIsDiscardedInSmallBatches) {
  value_bytes_ = 0;
  for (uint64_t item = kItems; item < 5 * kItems; ++item) {
    Change(item);
  }
  const uint64_t before = source_.store.batches();
  EXPECT_TRUE(*env_.Await(source_.replica->transfer.Discard("pk", [] { return true; })));
  EXPECT_TRUE(PkAt(source_).empty());
  EXPECT_GT(source_.store.batches(), before + 5);
}

// Whatever is written meanwhile, lost or interrupted: a state that is told has its content.
TEST_F(HomeInstallTest, IsInOneStateOrTellsNone) {
  env::sim::SimRandom random(1);
  std::map<PkState, std::map<Bytes, Bytes>> contents{{}};
  const auto change = [&](uint64_t most) {
    for (uint64_t left = Uniform(random, most + 1); left > 0; --left) {
      value_bytes_ = Happens(random, 0.5) ? 0 : Uniform(random, 2 * kValueBytes);
      Change(Uniform(random, kItems), Happens(random, 0.4));
    }
    contents[state_] = PkAt(source_);
  };
  before_page_ = [&](uint64_t) {
    change(2);
    return Happens(random, 0.03) ? Status::Unavailable("lost") : Status::Ok();
  };
  int installed = 0;
  int interrupted = 0;
  for (int round = 0; round < 200; ++round) {
    change(Happens(random, 0.5) ? 5 : kItems);
    if (Happens(random, 0.3)) {
      Restart(Happens(random, 0.5) ? &source_ : &taker_);
    }
    taker_.store.FailApply(Status::IoError("disk"), static_cast<int>(Uniform(random, 60)));
    installed += Install() ? 1 : 0;
    taker_.store.FailApply(Status::Ok());
    if (!taker_.replica->store.StateOf("pk").ok()) {
      ++interrupted;
      Restart(&taker_);
      ASSERT_FALSE(Install());
      ASSERT_TRUE(env_.Await(taker_.replica->transfer.FinishInterrupted()).ok());
    }
    const PkState told = taker_.replica->store.StateOf("pk").value();
    ASSERT_TRUE(PkAt(taker_) == contents.at(told)) << "round " << round;
    contents.erase(contents.begin(), contents.find(told));
  }
  EXPECT_GT(installed, 50);
  EXPECT_GT(interrupted, 5);
}

}  // namespace
}  // namespace kvfs::replication
