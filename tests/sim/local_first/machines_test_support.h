// A fixture of three simulated machines with local-first mounts, and a quorum mount beside them.
#pragma once

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "fs/tree/filesystem_rules.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/node/local_first.h"
#include "tests/sim/sim_files.h"
#include "tests/sim/sim_mount.h"

namespace kvfs::sim {

using journal::Mode;
using journal::Stage;
using node::test::SimNodes;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;

inline constexpr int64_t kMilli = 1000;
inline constexpr int64_t kSecond = 1000 * kMilli;
inline constexpr int64_t kHour = 3600 * kSecond;
inline constexpr int64_t kDay = 24 * kHour;
inline constexpr size_t kChunkBytes = 128U << 10;
// The mounts; each of the first three is on the node of its index, whose id is one higher.
enum Machine : size_t { kA, kB, kC, kQuorum };

using AdjustNode = std::function<void(node::ClusterNodeOptions*)>;

inline AdjustNode WithRules(AdjustNode adjust = {}) {
  return [adjust = std::move(adjust)](node::ClusterNodeOptions* options) {
    options->journal.rules = std::make_shared<fs::FilesystemRules>();
    if (adjust) {
      adjust(options);
    }
  };
}

class LocalFirst : public ::testing::Test {
 protected:
  // Which mounts are started.
  enum class Mounts : uint8_t { kAll, kHousehold, kNone };

  struct Shape {
    uint64_t seed;
    size_t machines;
    size_t voters;  // the first ones; the others are not mounted
  };
  static constexpr Shape kThreeMachines{.seed = 11, .machines = 3, .voters = 3};

  explicit LocalFirst(AdjustNode adjust = {}, Mounts started = Mounts::kAll,
                      Shape shape = kThreeMachines)
      : nodes_(shape.seed, shape.machines, /*shuffle=*/true,
               /*gossip=*/started == Mounts::kHousehold, shape.voters, 1,
               WithRules(std::move(adjust)), SimNodes::kPartitionBits,
               std::max<uint32_t>(3, shape.voters)) {
    const NodeWorkloadParts parts{.cluster = &nodes_, .local_first_mounts = shape.machines};
    for (size_t number = 0; number <= shape.machines; ++number) {
      mounts_.emplace_back(parts, number);
    }
    for (size_t number = 0; number <= shape.machines; ++number) {
      if (started == Mounts::kHousehold) {
        mounts_[number].sweep_micros = 7 * kDay;
      }
      if (started == Mounts::kAll || (started == Mounts::kHousehold && number < shape.voters)) {
        Mount(number);
      }
    }
    Sleep(2 * kSecond);
  }

  ~LocalFirst() override {
    for (SimMount& mount : mounts_) {
      nodes_.Run(mount.Stop());
    }
  }

  void Mount(size_t machine) { ASSERT_TRUE(nodes_.Run(mounts_[machine].Ready())); }
  void StartNode(size_t machine) {
    nodes_.Start(machine);
    ASSERT_TRUE(Within(kSecond, [&] { return nodes_.node(machine) != nullptr; }));
  }
  void Boot(size_t machine) {
    StartNode(machine);
    Mount(machine);
  }

  env::sim::SimMessageBus& bus() { return nodes_.world().bus(); }
  int64_t Now() { return nodes_.world().scheduler().NowMicros(); }
  void Sleep(int64_t micros) { nodes_.world().RunFor(micros); }
  bool Within(int64_t micros, const std::function<bool()>& holds) {
    for (const int64_t end = Now() + micros; !holds(); Sleep(kMilli)) {
      if (Now() >= end) {
        return false;
      }
    }
    return true;
  }
  void SetRoundTrip(int64_t micros) {
    bus().SetDefaultLink({.min_delay_micros = micros / 2, .max_delay_micros = micros / 2});
  }
  void Isolate(size_t machine) { (void)bus().Partition({machine + 1}); }
  void CutBetween(size_t one, size_t other) {
    bus().Cut(one + 1, other + 1);
    bus().Cut(other + 1, one + 1);
  }
  void Heal() {
    bus().MendAll();
    bus().SetFilter({});
    Sleep(30 * kSecond);
  }
  // Records and chunks no longer reach the machine; everything else does.
  void HoldBackStream(size_t machine) {
    bus().SetFilter([machine](const env::Message& message) {
      return message.to != machine + 1 || message.lane != env::Lane::kBulk;
    });
  }

  SimFiles Files(size_t machine) { return SimFiles(mounts_[machine].vfs); }
  template <typename... Parameters, typename... Arguments>
  int Try(size_t machine, Task<fs::Errno> (SimFiles::*call)(Parameters...),
          Arguments... arguments) {
    SimFiles files = Files(machine);
    return nodes_.Run((files.*call)(arguments...)).value();
  }
  void Write(size_t machine, const std::string& path, const Bytes& content) {
    ASSERT_EQ(Try(machine, &SimFiles::Write, path, content), 0) << path;
  }
  void MakeDirectory(size_t machine, const std::string& path) {
    ASSERT_EQ(Try(machine, &SimFiles::MakeDirectory, path), 0) << path;
  }
  Bytes Read(size_t machine, const std::string& path) {
    SimFiles files = Files(machine);
    const auto content = nodes_.Run(files.Read(path));
    return content.ok() ? *content : "errno " + std::to_string(content.error().value());
  }
  std::set<std::string> Names(size_t machine, const std::string& path = "") {
    SimFiles files = Files(machine);
    auto names = nodes_.Run(files.List(path));
    return names.ok() ? *names : std::set<std::string>{"cannot be listed"};
  }
  fs::Ino Find(size_t machine, const std::string& path) {
    SimFiles files = Files(machine);
    const auto ino = nodes_.Run(files.Find(path));
    return ino.ok() ? *ino : 0;
  }

  journal::Replicator& JournalOf(size_t machine) { return *nodes_.node(machine)->journal(); }
  // Makes a record of the machine's latest commits at once.
  void Seal(size_t machine) {
    ASSERT_TRUE(nodes_.Run(JournalOf(machine).shared().journal->Seal()).ok());
  }
  void AwaitMerge(size_t machine) {
    ASSERT_TRUE(Within(90 * kSecond, [&] { return !JournalOf(machine).HasUnmergedRecords(); }));
  }
  size_t CountKeys(size_t machine, journal::Table table) {
    const Bytes prefix = journal::TablePrefix(table);
    size_t count = 0;
    for (auto keys = nodes_.node(machine)->store()->Scan(prefix, replication::PrefixEnd(prefix));
         keys->Valid(); keys->Next()) {
      ++count;
    }
    return count;
  }
  size_t CopiesOf(char letter) {
    const Bytes key = replication::ChunkDataKey(Sha256(Bytes(kChunkBytes, letter)));
    size_t copies = 0;
    for (const size_t machine : {kA, kB, kC}) {
      copies += *nodes_.node(machine)->store()->Contains(key) ? 1 : 0;
    }
    return copies;
  }
  static Bytes Chunks(std::string_view letters) {
    Bytes bytes;
    for (const char letter : letters) {
      bytes.append(kChunkBytes, letter);
    }
    return bytes;
  }

  struct OpenFile {
    fs::Vfs* vfs = nullptr;
    fs::Ino ino = 0;
    uint64_t handle = 0;
  };
  OpenFile Open(size_t machine, const std::string& path) {
    fs::Vfs* const vfs = mounts_[machine].vfs;
    const fs::Ino ino = Find(machine, path);
    return {vfs, ino, nodes_.Run(vfs->Open(ino, O_RDWR))->handle};
  }

  // Returns how long the lock took.
  int64_t Lock(const OpenFile& file, std::shared_ptr<fs::LockWait> wait = nullptr) {
    const int64_t began = Now();
    EXPECT_EQ(TryLock(file, std::move(wait)), 0);
    return Now() - began;
  }
  int TryLock(const OpenFile& file, std::shared_ptr<fs::LockWait> wait = nullptr) {
    return nodes_
        .Run(file.vfs->SetLock(file.ino, file.handle, {.owner = 1, .exclusive = true},
                               std::move(wait)))
        .value();
  }
  void Unlock(const OpenFile& file) {
    EXPECT_TRUE(nodes_.Run(file.vfs->ClearLock(file.ino, file.handle, {.owner = 1})).ok());
  }

  const Bytes no_file_ = "errno " + std::to_string(ENOENT);
  SimNodes nodes_;
  std::vector<SimMount> mounts_;
};

// As `kvfs invite` and `kvfs join` set them up: with gossip and weekly sweeps, and no quorum mount.
class Household : public LocalFirst {
 protected:
  explicit Household(AdjustNode adjust = {}, Shape shape = kThreeMachines)
      : LocalFirst(std::move(adjust), Mounts::kHousehold, shape) {}

  void SwitchOff(size_t machine) {
    nodes_.Run(mounts_[machine].Stop());
    nodes_.Kill(machine);
    nodes_.Bury();
  }
  // Unlinks a file, and forgets it as the kernel does.
  void Remove(size_t machine, const std::string& path) {
    const fs::Ino ino = Find(machine, path);
    ASSERT_EQ(Try(machine, &SimFiles::Unlink, path), 0) << path;
    mounts_[machine].vfs->Forget(ino, 1000);
  }
  Bytes RandomBytes(size_t size) {
    Bytes bytes(size, '\0');
    std::ranges::generate(bytes,
                          [this] { return static_cast<char>(nodes_.world().random().Next()); });
    return bytes;
  }
  // Leaves out the jobs that wait for a user.
  size_t CountJobs(size_t machine) {
    return nodes_.Run(mounts_[machine].client->DueWork(INT64_MAX / 4, 100'000))->size();
  }
  // Returns the bytes of all messages during `work`.
  uint64_t TrafficOf(const std::function<void()>& work) {
    const uint64_t before = bus().sent_bytes();
    work();
    return bus().sent_bytes() - before;
  }

  // ---- A daily routine ----

  void WriteDocuments() {
    for (size_t i = 0; i < kDocuments; ++i) {
      Write(kA, "doc" + std::to_string(i), RandomBytes(kDocumentBytes));
    }
  }
  // Edits a document, replaces another, and builds and cleans.
  void Work(size_t machine, size_t day) {
    ASSERT_EQ(Try(machine, &SimFiles::WriteAt, "doc" + std::to_string(day % kDocuments),
                  uint64_t{1000}, RandomBytes(50'000)),
              0);
    Write(machine, "notes.tmp", RandomBytes(2000));
    ASSERT_EQ(Try(machine, &SimFiles::Rename, std::string("notes.tmp"), std::string("notes")), 0);
    MakeDirectory(machine, "build");
    for (const char* const name : {"a.o", "b.o", "c.o"}) {
      Write(machine, std::string("build/") + name, RandomBytes(3000));
    }
    Write(machine, "build/program", RandomBytes(kDocumentBytes));
    Sleep(kSecond);
    for (const std::string& name : Names(machine, "build")) {
      Remove(machine, "build/" + name);
    }
    ASSERT_EQ(Try(machine, &SimFiles::RemoveDirectory, std::string("build")), 0);
  }

  uint64_t StoredBytes(size_t machine) {
    uint64_t bytes = 0;
    for (auto keys = nodes_.node(machine)->store()->Scan({}, {}); keys->Valid(); keys->Next()) {
      bytes += keys->key().size() + keys->value().size();
    }
    return bytes;
  }

  static constexpr size_t kDocuments = 16;
  static constexpr size_t kDocumentBytes = 300'000;
};

}  // namespace kvfs::sim
