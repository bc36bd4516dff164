// How many bytes and round trips a change or a first copy costs.
#include <map>
#include "kvcore/api/forwarding_client.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {
namespace {

constexpr size_t kFileBytes = 32 * kChunkBytes;

// Commits at once but can return late, like a thread that is descheduled.
class LateClient final : public client::ForwardingClient {
 public:
  LateClient(client::Client* base, env::Scheduler* scheduler)
      : ForwardingClient(base), scheduler_(scheduler) {}

  Task<client::CommitResult> Submit(client::Commit commit) override {
    const int64_t delay = std::exchange(next_delay_micros, 0);
    client::CommitResult result = co_await ForwardingClient::Submit(std::move(commit));
    co_await env::SleepFor(scheduler_, delay);
    co_return result;
  }

  int64_t next_delay_micros = 0;

 private:
  env::Scheduler* const scheduler_;
};

class Traffic : public Household {
 protected:
  explicit Traffic(uint64_t limit = 0)
      : Household([limit](node::ClusterNodeOptions* options) {
          options->background_bytes_per_second = limit;
        }) {
    SetRoundTrip(20 * kMilli);
    Write(kA, "f", content_);
    Sleep(kHour);
  }

  // Returns the bytes for each of the two receivers.
  uint64_t CostOf(const std::function<void()>& change) {
    const uint64_t bytes = TrafficOf([&] {
      change();
      Heal();
    });
    for (const size_t machine : {kB, kC}) {
      Isolate(machine);
      EXPECT_TRUE(Read(machine, "f") == content_) << machine;
    }
    return bytes / 2;
  }
  void ReplaceDiskOfC() {
    SwitchOff(kC);
    nodes_.LoseDisk(kC);
    Boot(kC);
  }
  bool HasChunk(size_t machine, ByteView data) {
    data = data.substr(0, data.find_last_not_of('\0') + 1);  // as it is stored
    return *nodes_.node(machine)->store()->Contains(replication::ChunkDataKey(Sha256(data)));
  }
  size_t ChunksOn(size_t machine) {
    size_t count = 0;
    for (size_t at = 0; at < content_.size(); at += kChunkBytes) {
      count += HasChunk(machine, ByteView(content_).substr(at, kChunkBytes)) ? 1 : 0;
    }
    return count;
  }

  Bytes content_ = RandomBytes(kFileBytes);
};

TEST_F(Traffic, ScatteredWritesCostTheirOwnSize) {
  const uint64_t bytes = CostOf([&] {
    for (uint64_t at = 5000; at < kFileBytes; at += kChunkBytes, Sleep(100 * kMilli)) {
      content_.replace(at, 4096, RandomBytes(4096));
      ASSERT_EQ(Try(kA, &SimFiles::WriteAt, std::string("f"), at, content_.substr(at, 4096)), 0);
    }
  });
  EXPECT_LT(bytes, kFileBytes / 10);
}

TEST_F(Traffic, AppendsDoNotRepeatTheFile) {
  Write(kA, "f", content_ = "");
  const uint64_t bytes = CostOf([&] {
    for (uint64_t at = 0; at < 50'000; at += 100, Sleep(kMilli)) {
      content_ += RandomBytes(100);
      ASSERT_EQ(Try(kA, &SimFiles::WriteAt, std::string("f"), at, content_.substr(at)), 0);
    }
  });
  EXPECT_LT(bytes, 250'000U);
}

TEST_F(Traffic, InsertedByteIsFoundInATemporaryFile) {
  const uint64_t bytes = CostOf([&] {
    Write(kA, ".f.Xy12", content_.insert(10, "x"));
    Sleep(kSecond);
    ASSERT_EQ(Try(kA, &SimFiles::Rename, std::string(".f.Xy12"), std::string("f")), 0);
  });
  EXPECT_LT(bytes, kChunkBytes);
}

TEST_F(Traffic, FilesOfOneSizeThatAreSavedTogetherTravelAsDeltas) {
  std::map<std::string, Bytes> files;
  for (const char* const name : {"a", "b", "c", "d", "e", "g"}) {
    files[name] = RandomBytes(kChunkBytes);
    Write(kA, name, files[name]);
  }
  Sleep(kHour);
  SwitchOff(kC);  // so that B fetches from the writer and forwards nothing
  Isolate(kA);
  for (auto& [name, content] : files) {
    Write(kA, "temporary", content.replace(10, 5, "saved"));
    ASSERT_EQ(Try(kA, &SimFiles::Rename, std::string("temporary"), std::string(name)), 0);
  }
  Sleep(kSecond);
  EXPECT_LT(TrafficOf([&] { Heal(); }), kChunkBytes);
  for (const auto& [name, content] : files) {
    EXPECT_TRUE(Read(kB, name) == content) << name;
  }
}

TEST_F(Traffic, ReplacedFileIsFoundBeforeTheRenameReturns) {
  std::optional<LateClient> late;
  nodes_.Run(mounts_[kA].Stop());
  mounts_[kA].wrap_client = [&](client::Client* base) {
    return &late.emplace(base, &nodes_.world().scheduler());
  };
  Mount(kA);
  SwitchOff(kC);  // so that B fetches from the writer and forwards nothing
  Isolate(kA);
  Write(kA, ".f.Xy12", content_.insert(10, "x"));
  EXPECT_NE(Find(kA, "f"), 0U);  // as the kernel does
  late->next_delay_micros = 40 * kSecond;
  SimFiles files = Files(kA);
  Task<fs::Errno> renaming = files.Rename(".f.Xy12", "f");
  Sleep(kSecond);
  EXPECT_LT(TrafficOf([&] { Heal(); }), kChunkBytes);
  EXPECT_TRUE(Read(kB, "f") == content_);
  EXPECT_FALSE(renaming.IsDone());
  EXPECT_TRUE(nodes_.Run(std::move(renaming)).ok());
  nodes_.Run(mounts_[kA].Stop());
}

TEST_F(Traffic, OnlyTheLastOfflineVersionIsSent) {
  Isolate(kA);
  const uint64_t bytes = CostOf([&] {
    for (int i = 0; i < 5; ++i) {
      Write(kA, "f", content_ = RandomBytes(kFileBytes));
    }
    Write(kA, "deleted", RandomBytes(kFileBytes));
    Remove(kA, "deleted");
    Sleep(10 * kSecond);
  });
  EXPECT_LT(bytes, kFileBytes * 12 / 10);
}

TEST_F(Traffic, DistantWriterUploadsOnce) {
  bus().SetLink(kB + 1, kC + 1, {});
  bus().SetLink(kC + 1, kB + 1, {});
  Write(kA, "g", "wakes all machines");
  Sleep(5 * kSecond);
  uint64_t uploaded = 0;
  bus().SetFilter([&](const env::Message& message) {
    for (const Bytes& frame : message.data) {
      uploaded += message.from == kA + 1 && message.to != kA + 1 ? frame.size() : 0;
    }
    return true;
  });
  CostOf([&] {
    Write(kA, "f", content_ = RandomBytes(kFileBytes));
    Sleep(30 * kSecond);
  });
  EXPECT_GT(uploaded, kFileBytes);
  EXPECT_LT(uploaded, kFileBytes * 12 / 10);
}

TEST_F(Traffic, ForwarderThatFailsIsBypassed) {
  Write(kA, "f", content_ = RandomBytes(kFileBytes));
  Isolate(kB);
  Sleep(6 * kSecond);
  EXPECT_EQ(ChunksOn(kC), 32U);
}

TEST_F(Traffic, TwoWritersDoNotLeaveTheirBacklogsToEachOther) {
  Isolate(kC);
  Write(kA, "f", content_ = RandomBytes(kFileBytes));
  const Bytes other = RandomBytes(kFileBytes);
  Write(kB, "g", other);
  Sleep(10 * kSecond);
  Heal();
  Isolate(kC);
  EXPECT_TRUE(Read(kC, "f") == content_);
  EXPECT_TRUE(Read(kC, "g") == other);
}

TEST_F(Traffic, FirstCopyTakesFewerRoundTripsThanFiles) {
  std::vector<Bytes> files;
  for (int i = 0; i < 1000; ++i) {
    Write(kA, std::to_string(i), files.emplace_back(RandomBytes(6000)));
  }
  Sleep(kHour);
  SetRoundTrip(100 * kMilli);
  ReplaceDiskOfC();
  Sleep(10 * kSecond);
  EXPECT_EQ(JournalOf(kC).mode(), Mode::kLocal);
  EXPECT_TRUE(std::ranges::all_of(files, [&](const Bytes& file) { return HasChunk(kC, file); }));
}

class LimitedTraffic : public Traffic {
 protected:
  LimitedTraffic() : Traffic(kChunkBytes) {}
};

TEST_F(LimitedTraffic, ChunksThatDoNotFitIntoTheReplyAreDeltasToo) {
  const uint64_t bytes = CostOf([&] {
    Write(kA, ".f.Xy12", content_.insert(10, "x"));
    Sleep(60 * kSecond);
    ASSERT_EQ(Try(kA, &SimFiles::Rename, std::string(".f.Xy12"), std::string("f")), 0);
  });
  EXPECT_LT(bytes, kChunkBytes);
}

// The writer's limit is shared by both receivers, so it turns some of their requests away.
TEST_F(LimitedTraffic, ReceiversTakeTurnsAndReportNoFailure) {
  const auto count_failures = [this] {
    uint64_t failures = 0;
    for (const size_t machine : {kB, kC}) {
      for (const env::JobState& job : nodes_.node(machine)->jobs()->List()) {
        failures += job.failures;
      }
    }
    return failures;
  };
  const uint64_t before = count_failures();
  Write(kA, "f", content_ = RandomBytes(96 * kChunkBytes));
  Sleep(60 * kSecond);
  EXPECT_GE(ChunksOn(kB), 20U);
  EXPECT_GE(ChunksOn(kC), 20U);
  EXPECT_LE(ChunksOn(kB) + ChunksOn(kC), 66U);
  Sleep(150 * kSecond);
  EXPECT_EQ(ChunksOn(kB), 96U);
  EXPECT_EQ(ChunksOn(kC), 96U);
  EXPECT_EQ(count_failures(), before);
}

TEST_F(LimitedTraffic, FirstCopyKeepsTheLimitAndResumesAfterAKill) {
  const int64_t began = Now();
  ReplaceDiskOfC();
  while (ChunksOn(kC) < 24 && Now() < began + kHour / 10) {
    Sleep(kSecond);
  }
  EXPECT_GT(Now() - began, 20 * kSecond);
  SwitchOff(kC);
  const uint64_t bytes = TrafficOf([&] {
    Boot(kC);
    Sleep(120 * kSecond);
  });
  EXPECT_EQ(ChunksOn(kC), 32U);
  EXPECT_LT(bytes, kFileBytes / 2);
}

}  // namespace
}  // namespace kvfs::sim
