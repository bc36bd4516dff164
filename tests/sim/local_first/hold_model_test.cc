// Random writers that keep their files open through seals, foreign changes, outages and crashes.
// CheckedRules compares the tree with WholeTree after each record.
#include <array>
#include <format>

#include "tests/sim/local_first/machines_test_support.h"
#include "tests/support/checked_rules.h"
#include "tests/support/seeds.h"

namespace kvfs::sim {
namespace {

class HoldModel : public Household, public ::testing::WithParamInterface<uint64_t> {
 protected:
  using Findings = testing::CheckedRules::Findings;

  // Each machine has one file open at most. It is a common one, or the machine's own.
  struct Writer {
    std::optional<OpenFile> file;
    bool is_own = false;
    int64_t opened_micros = 0;
    Bytes written;
    Bytes own;              // the content of its own file
    std::set<Bytes> whole;  // the versions of that which other machines may show
  };

  explicit HoldModel(const std::shared_ptr<Findings>& findings = std::make_shared<Findings>())
      : Household(
            [findings](node::ClusterNodeOptions* options) {
              options->journal.rules = std::make_shared<testing::CheckedRules>(findings);
            },
            {.seed = GetParam(), .machines = 3, .voters = 3}),
        findings_(findings) {
    for (Writer& writer : writers_) {
      writer.own = no_file_;
      writer.whole.insert(no_file_);
    }
  }

  uint64_t Pick(uint64_t bound) { return nodes_.world().random().Next() % bound; }
  static std::string OwnName(size_t machine) { return "own" + std::to_string(machine); }
  std::string CommonPath() { return std::string(Pick(2) == 0 ? "d/" : "") + "ab"[Pick(2)]; }

  void Begin(size_t machine) {
    Writer& writer = writers_[machine];
    writer.is_own = Pick(2) == 0;
    const fs::Ino parent = writer.is_own || Pick(2) == 0 ? fs::kRootIno : Find(machine, "d");
    const std::string name = writer.is_own ? OwnName(machine) : std::string(1, "ab"[Pick(2)]);
    fs::Vfs* const vfs = mounts_[machine].vfs;
    writer.opened_micros = Now();
    const auto made = nodes_.Run(
        vfs->CreateFile(parent, name, 0644, O_WRONLY | O_TRUNC, {.uid = 1000, .gid = 1000}));
    ASSERT_TRUE(made.ok() || !writer.is_own);
    if (made.ok()) {
      writer.file = OpenFile{vfs, made->attr.ino, made->open.handle};
      writer.written.clear();
      writer.own = writer.is_own ? Bytes() : writer.own;
    }
  }
  // Commits the write, as the close of a child's descriptor does.
  void Add(Writer* writer) {
    const auto& [vfs, ino, handle] = *writer->file;
    const Bytes bytes = RandomBytes(Pick(2) == 0 ? 100 : 150'000);
    const uint64_t offset = Pick(4) == 0 ? 0 : writer->written.size();
    const bool is_written = nodes_.Run(vfs->Write(ino, handle, offset, bytes, {})).ok() &&
                            nodes_.Run(vfs->Flush(ino, handle, /*pid=*/7)).ok();
    writer->written.replace(offset, bytes.size(), bytes);
    if (writer->is_own) {
      ASSERT_TRUE(is_written);
      writer->own = writer->written;
    }
  }
  void End(Writer* writer) {
    if (const auto file = std::exchange(writer->file, std::nullopt)) {
      EXPECT_TRUE(nodes_.Run(file->vfs->Release(file->ino, file->handle)).ok() || !writer->is_own);
    }
    writer->whole.insert(writer->own);
  }
  void Crash(size_t machine) {
    writers_[machine].file.reset();
    End(&writers_[machine]);
    nodes_.Kill(machine);
    nodes_.Run(mounts_[machine].Stop());
    nodes_.Bury();
    Boot(machine);
  }
  // Many of these fail, which changes nothing.
  void ChangeNames(size_t machine) {
    const std::array<std::function<int()>, 7> changes{
        [&] { return Try(machine, &SimFiles::Unlink, CommonPath()); },
        [&] { return Try(machine, &SimFiles::Rename, CommonPath(), CommonPath()); },
        [&] { return Try(machine, &SimFiles::Link, CommonPath(), CommonPath()); },
        [&] { return Try(machine, &SimFiles::Chmod, CommonPath(), 0600U); },
        [&] { return Try(machine, &SimFiles::Write, CommonPath(), RandomBytes(140'000)); },
        [&] { return Try(machine, &SimFiles::MakeDirectory, std::string("d")); },
        [&] { return Try(machine, &SimFiles::RemoveDirectory, std::string("d")); }};
    EXPECT_NE(changes.at(Pick(changes.size()))(), EIO);
  }
  void Step(size_t machine) {
    Writer& writer = writers_[machine];
    const uint64_t choice = Pick(100);
    if (choice < 50) {
      writer.file.has_value() ? Add(&writer) : Begin(machine);
    } else if (choice < 62) {
      End(&writer);
    } else if (choice < 64) {
      Crash(machine);
    } else if (choice < 66) {
      Isolate(machine);
    } else if (choice < 72) {
      bus().MendAll();
    } else {
      ChangeNames(machine);
    }
  }

  void CheckOwnFiles() {
    for (const size_t owner : {kA, kB, kC}) {
      Writer& writer = writers_[owner];
      for (const size_t machine : {kA, kB, kC}) {
        const Bytes shown = Read(machine, OwnName(owner));
        if (writer.file.has_value() && Now() - writer.opened_micros >= 5 * kSecond) {
          writer.whole.insert(writer.own);  // it may have rested
        }
        ASSERT_TRUE(machine == owner ? shown == writer.own : writer.whole.contains(shown))
            << machine << " shows " << shown.size() << " bytes of the file of " << owner;
      }
    }
  }
  std::map<std::string, Bytes> FilesOn(size_t machine) {
    std::map<std::string, Bytes> files;
    for (const std::string& name : Names(machine)) {
      if (!name.starts_with('d')) {
        files[name] = Read(machine, name);
        continue;
      }
      for (const std::string& inner : Names(machine, name)) {
        const std::string path = std::format("{}/{}", name, inner);
        files[path] = Read(machine, path);
      }
    }
    return files;
  }

  const std::shared_ptr<Findings> findings_;
  std::array<Writer, 3> writers_;
};

TEST_P(HoldModel, OthersShowOnlyWholeVersionsAndAllEndAlike) {
  for (int step = 0; step < 300; ++step) {
    Step(Pick(3));
    Sleep(static_cast<int64_t>(Pick(3) == 0 ? Pick(200 * kMilli) : Pick(3 * kMilli)));
    ASSERT_NO_FATAL_FAILURE(CheckOwnFiles()) << step;
  }
  for (Writer& writer : writers_) {
    End(&writer);
  }
  Heal();
  Sleep(kHour);
  const std::map<std::string, Bytes> files = FilesOn(kA);
  for (const size_t machine : {kA, kB, kC}) {
    EXPECT_TRUE(FilesOn(machine) == files) << machine;
    EXPECT_TRUE(Read(kA, OwnName(machine)) == writers_[machine].own) << machine;
    EXPECT_FALSE(JournalOf(machine).shared().journal->has_unsealed()) << machine;
  }
  for (const auto& [path, content] : files) {
    EXPECT_FALSE(content.starts_with("errno")) << path << ": " << content;
  }
  EXPECT_EQ(findings_->first_difference, "");
}

INSTANTIATE_TEST_SUITE_P(Seeds, HoldModel, test::SeedParameters(test::IsLongRun() ? 200 : 4));

}  // namespace
}  // namespace kvfs::sim
