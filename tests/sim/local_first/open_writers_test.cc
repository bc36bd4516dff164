// What a program has written without an error ends in a file, unless a machine that had it deletes
// or overwrites it.
#include <array>
#include <format>

#include "tests/sim/local_first/history_test_support.h"
#include "tests/support/seeds.h"

namespace kvfs::sim {
namespace {

class OpenWriters : public WithHistory {
 protected:
  explicit OpenWriters(uint64_t seed = kThreeMachines.seed) : WithHistory(3 * kHour, seed) {
    MakeDirectory(kA, "d");
    Sleep(kSecond);
  }

  std::optional<OpenFile> OpenAs(size_t machine, const std::string& name, int flags) {
    fs::Vfs* const vfs = mounts_[machine].vfs;
    const auto made = nodes_.Run(
        vfs->CreateFile(Find(machine, "d"), name, 0644, flags, {.uid = 1000, .gid = 1000}));
    return made.ok() ? std::optional(OpenFile{vfs, made->attr.ino, made->open.handle})
                     : std::nullopt;
  }
  bool Put(const OpenFile& file, uint64_t offset, const Bytes& bytes, bool append = false) {
    return nodes_.Run(file.vfs->Write(file.ino, file.handle, offset, bytes, {.append = append}))
        .ok();
  }
  bool Close(const OpenFile& file) {
    const bool is_flushed = nodes_.Run(file.vfs->Flush(file.ino, file.handle)).ok();
    return nodes_.Run(file.vfs->Release(file.ino, file.handle)).ok() && is_flushed;
  }
  std::multiset<Bytes> ContentsIn(size_t machine, const std::string& directory = "d") {
    std::multiset<Bytes> contents;
    for (const std::string& name : Names(machine, directory)) {
      contents.insert(Read(machine, std::format("{}/{}", directory, name)));
    }
    return contents;
  }
  void ExpectEverywhere(const std::multiset<Bytes>& contents) {
    Sleep(600 * kSecond);  // a deleted file is forgotten by then
    for (const size_t machine : {kA, kB, kC}) {
      EXPECT_TRUE(ContentsIn(machine) == contents) << "machine " << machine;
    }
  }
  OpenFile BeginEdit(const Bytes& content) {
    Write(kA, "d/f", content);
    Sleep(15 * kSecond);
    return OpenAs(kA, "f", O_WRONLY).value_or(OpenFile());
  }
};

TEST_F(OpenWriters, BufferedWriteBringsBackAFileThatIsDeletedWithItsDirectory) {
  const OpenFile file = BeginEdit(Chunks("ab"));
  ASSERT_TRUE(Put(file, 0, "work"));
  Remove(kB, "d/f");
  ASSERT_EQ(Try(kB, &SimFiles::RemoveDirectory, std::string("d")), 0);
  ASSERT_TRUE(Within(100 * kMilli, [&] { return Names(kA).empty(); }));
  ASSERT_TRUE(Close(file));
  ExpectEverywhere({Chunks("ab").replace(0, 4, "work")});
}

TEST_F(OpenWriters, WriteLongAfterAReplacementIsKeptBesideIt) {
  const OpenFile file = BeginEdit(Chunks("ab"));
  Isolate(kB);
  Write(kB, "d/new", "theirs");
  ASSERT_EQ(Try(kB, &SimFiles::Rename, std::string("d/new"), std::string("d/f")), 0);
  Sleep(kHour);
  Heal();
  Sleep(600 * kSecond);
  ASSERT_TRUE(Put(file, 0, "work") && Close(file));
  ExpectEverywhere({"theirs", Chunks("ab").replace(0, 4, "work")});
}

TEST_F(OpenWriters, BufferedWriteIsNotMixedIntoAnotherMachinesSave) {
  const OpenFile file = BeginEdit("the first version");
  ASSERT_TRUE(Put(file, 4, "FIRST"));
  Write(kB, "d/f", "something else entirely");
  Sleep(100 * kMilli);
  ASSERT_TRUE(Close(file));
  ExpectEverywhere({"the FIRST version", "something else entirely"});
}

TEST_F(OpenWriters, FileThatItsOwnMachineDeletesStaysDeleted) {
  const OpenFile file = BeginEdit("old");
  ASSERT_TRUE(Put(file, 0, "before"));
  Remove(kA, "d/f");
  Sleep(kSecond);
  ASSERT_TRUE(Put(file, 0, "after") && Close(file));
  ExpectEverywhere({});
}

TEST_F(OpenWriters, WriteToADeletedDatabaseFails) {
  using std::string_literals::operator""s;
  Bytes database = "SQLite format 3\0"s;
  database.resize(8192);
  const OpenFile file = BeginEdit(database);
  Remove(kB, "d/f");
  Sleep(kSecond);
  EXPECT_FALSE(Put(file, 4096, "row") && Close(file));
  ExpectEverywhere({});
}

TEST_F(OpenWriters, AttributesOfAFileWithBufferedWritesSurviveTheDaemon) {
  const OpenFile file = BeginEdit("old");
  ASSERT_TRUE(Put(file, 0, "new"));
  ASSERT_EQ(Try(kA, &SimFiles::Chmod, std::string("d/f"), 0600U), 0);
  nodes_.Kill(kA);
  nodes_.Run(mounts_[kA].Stop());
  nodes_.Bury();
  Boot(kA);
  EXPECT_EQ(nodes_.Run(mounts_[kA].vfs->GetAttr(Find(kA, "d/f")))->mode & ALLPERMS, 0600U);
}

TEST_F(OpenWriters, SlowLogShowsAlsoIfItOverwritesAFile) {
  Write(kA, "d/f", "first run\n");
  Sleep(kSecond);
  const OpenFile file = OpenAs(kA, "f", O_WRONLY | O_TRUNC).value_or(OpenFile());
  for (uint64_t line = 0; line < 8; ++line) {
    ASSERT_TRUE(Put(file, 7 * line, "second\n"));
    Sleep(kSecond);
  }
  EXPECT_THAT(Read(kB, "d/f"), StartsWith("second\n"));
  EXPECT_TRUE(Close(file));
}

// Each write is a *token*, a line that occurs once. Documents get theirs at an offset of its own,
// and logs are only appended to, so a token goes only with its whole file.
class OpenWritersModel : public OpenWriters, public ::testing::WithParamInterface<uint64_t> {
 protected:
  using Tokens = std::set<Bytes>;
  static constexpr size_t kTokenBytes = 12;

  struct Writer {
    std::optional<OpenFile> file;
    bool appends = false;
    Tokens unconfirmed;                 // until a close or sync succeeds
    std::map<Bytes, int64_t> unsynced;  // by when they were confirmed
  };

  OpenWritersModel() : OpenWriters(GetParam()) {}

  uint64_t Pick(uint64_t bound) { return nodes_.world().random().Next() % bound; }
  std::string AnyName(bool is_log) { return std::format("{}{}", is_log ? "log" : "doc", Pick(2)); }

  Tokens TokensOn(size_t machine, const std::string& directory = "") {
    Tokens tokens;
    for (const std::string& name : Names(machine, directory)) {
      const std::string path = directory.empty() ? name : directory + "/" + name;
      const Bytes content = Read(machine, path);
      if (content == "errno " + std::to_string(EISDIR)) {
        tokens.merge(TokensOn(machine, path));
      } else if (content.starts_with("errno")) {
        unreadable_.insert(path + ": " + content);
      }
      for (size_t at = content.find('<'); at != Bytes::npos; at = content.find('<', at + 1)) {
        tokens.insert(content.substr(at, kTokenBytes));
      }
    }
    return tokens;
  }
  // Runs a change that may take tokens away, and excuses those that the machine has shown.
  void Destroy(size_t machine, const std::function<void()>& change) {
    // No record may arrive between the look and the change.
    bus().SetFilter([machine](const env::Message& message) {
      return message.to != machine + 1 || message.from == message.to;
    });
    Sleep(30 * kMilli);
    const Tokens before = TokensOn(machine);
    change();
    std::ranges::set_difference(before, TokensOn(machine), std::inserter(excused_, excused_.end()));
    bus().SetFilter({});
  }

  void Begin(size_t machine) {
    Writer& writer = writers_[machine];
    writer.appends = Pick(3) == 0;
    const std::string name = AnyName(writer.appends);
    (void)Try(machine, &SimFiles::MakeDirectory, std::string("d"));  // it usually exists
    if (Pick(3) == 0) {
      Destroy(machine, [&] { writer.file = OpenAs(machine, name, O_WRONLY | O_TRUNC); });
    } else {
      writer.file = OpenAs(machine, name, writer.appends ? O_WRONLY | O_APPEND : O_RDWR);
    }
  }
  void Add(Writer* writer) {
    const Bytes token = std::format("<{:9}>\n", ++tokens_);
    const uint64_t offset = tokens_ * kTokenBytes + (Pick(8) == 0 ? 2 * kChunkBytes : 0);
    if (writer->file.has_value() && Put(*writer->file, offset, token, writer->appends)) {
      writer->unconfirmed.insert(token);
    }
  }
  void End(Writer* writer) {
    const std::optional<OpenFile> file = std::exchange(writer->file, std::nullopt);
    const Tokens written = std::exchange(writer->unconfirmed, {});
    if (file.has_value() && Close(*file)) {
      for (const Bytes& token : written) {
        writer->unsynced[token] = Now();
        owed_.insert(token);
      }
    } else {
      refused_ += written.size();
    }
  }

  void Crash(size_t machine) {
    Writer& writer = writers_[machine];
    if (Pick(2) == 0) {
      nodes_.Kill(machine);
    } else {
      nodes_.CutPower(machine);
      for (const auto& [token, time] : writer.unsynced) {
        if (time + 5 * kSecond > Now()) {
          owed_.erase(token);
        }
      }
    }
    writer.file.reset();
    writer.unconfirmed.clear();
    nodes_.Run(mounts_[machine].Stop());
    nodes_.Bury();
    Boot(machine);
  }

  // Many of these fail, which changes nothing.
  void Interfere(size_t machine) {
    const bool is_log = Pick(3) == 0;
    const std::string path = "d/" + AnyName(is_log);
    const auto rewind = [&](int64_t at) {
      const fs::history::RewindRequest request{
          .path = "/d", .at = at, .report = [](const fs::history::RewindAction&) {}};
      return nodes_.Run(HistoryOf(machine).Rewind(&request, &rewound_)).ok();
    };
    const std::array<std::function<void()>, 7> changes{
        [&] { (void)Try(machine, &SimFiles::Unlink, path); },
        [&] { (void)Try(machine, &SimFiles::Rename, path, "d/" + AnyName(is_log)); },
        [&] {
          (void)Try(machine, &SimFiles::Write, std::string("new"), Bytes("saved\n"));
          (void)Try(machine, &SimFiles::Rename, std::string("new"), path);
        },
        [&] { (void)Try(machine, &SimFiles::Write, path, Bytes("saved\n")); },
        [&] {
          for (const std::string& name : Names(machine, "d")) {
            (void)Try(machine, &SimFiles::Unlink, "d/" + name);
          }
          (void)Try(machine, &SimFiles::RemoveDirectory, std::string("d"));
        },
        [&] {
          (void)Try(machine, &SimFiles::Rename, std::string("d"), std::format("e{}", tokens_));
        },
        [&] {
          if (rewind(WallOf(machine) - static_cast<int64_t>(Pick(20 * kSecond))) && Pick(2) == 0) {
            (void)rewind(rewound_.began);  // an undo
          }
        }};
    Destroy(machine, changes.at(Pick(changes.size())));
  }

  void Step(size_t machine) {
    Writer& writer = writers_[machine];
    const uint64_t choice = Pick(100);
    if (choice < 2) {
      Crash(machine);
    } else if (choice < 5) {
      Isolate(machine);
    } else if (choice < 13) {
      bus().MendAll();
    } else if (writer.file.has_value()) {  // on its own machine, a deletion is as POSIX says
      choice < 75 ? Add(&writer) : End(&writer);
    } else {
      choice < 55 ? Begin(machine) : Interfere(machine);
    }
  }

  std::array<Writer, 3> writers_;
  uint64_t tokens_ = 0;
  size_t refused_ = 0;
  Tokens owed_;
  Tokens excused_;
  std::set<std::string> unreadable_;
};

TEST_P(OpenWritersModel, WhatWasWrittenEndsInAFile) {
  for (int step = 0; step < 400; ++step) {
    Step(Pick(3));
    const uint64_t pause = Pick(100);
    Sleep(static_cast<int64_t>(Pick(pause < 2    ? 150 * kSecond
                                    : pause < 25 ? 2 * kSecond
                                                 : 20 * kMilli)));
  }
  for (Writer& writer : writers_) {
    End(&writer);
  }
  Heal();
  Sleep(kHour);
  unreadable_.clear();
  for (const size_t machine : {kA, kB, kC}) {
    Tokens accounted = TokensOn(machine);
    accounted.insert_range(excused_);
    Tokens lost;
    std::ranges::set_difference(owed_, accounted, std::inserter(lost, lost.end()));
    EXPECT_THAT(lost, IsEmpty()) << "machine " << machine;
  }
  EXPECT_THAT(unreadable_, IsEmpty());
  EXPECT_GT(owed_.size(), 10 * refused_);  // an error is allowed, but is no way to keep the promise
}

INSTANTIATE_TEST_SUITE_P(Seeds, OpenWritersModel,
                         test::SeedParameters(test::IsLongRun() ? 200 : 4));

}  // namespace
}  // namespace kvfs::sim
