// With random lists, renames, saves and crashes, no byte of an ignored file is in any machine's
// shared store, or in the vault.
#include <array>
#include <format>

#include "tests/sim/local_first/vault_test_support.h"
#include "tests/support/seeds.h"

namespace kvfs::sim {
namespace {

class IgnoredFilesModel : public Vault, public ::testing::WithParamInterface<uint64_t> {
 protected:
  static constexpr ByteView kSecret = "Zq81kvXw0pLmT5";

  // A line of a list, and the new names that it matches.
  struct Rule {
    std::string list;
    std::string line;
    std::string before;
    std::string after;
  };

  IgnoredFilesModel() : Vault(GetParam()) {
    DropAlso({});
    for (const char* const path : {"p", "p/q", ".Trash-1000", ".Trash-1000/files"}) {
      MakeDirectory(kA, path);
    }
    Sleep(30 * kSecond);
  }

  uint64_t Pick(uint64_t bound) { return nodes_.world().random().Next() % bound; }
  template <typename Range>
  auto OneOf(const Range& range) {
    return *std::next(std::begin(range), static_cast<ptrdiff_t>(Pick(std::size(range))));
  }
  Bytes Secret() { return Bytes(kSecret) + RandomBytes(Pick(4) == 0 ? 140'000 : 50); }
  bool Rename(size_t machine, const std::string& from, const std::string& to) {
    return Try(machine, &SimFiles::Rename, from, to) == 0;
  }

  // Its lines change at random, and some of them cannot be obeyed.
  void EditList(size_t machine) {
    const std::string list = OneOf(rules_).list;
    Bytes text = list == ".stignore" && Pick(2) == 0 ? "#escape=|\n" : "";
    for (const Rule& rule : rules_) {
      text += OneOf(std::array{"", "", "*.o\n", "[bad\n", "caf\xe9\n", "#include absent\n"});
      if (rule.list == list && Pick(5) > 0) {
        text += rule.line + "\n";
      }
    }
    text += list.starts_with("p/") ? "!*.key\n" : "";
    if (Pick(2) == 0) {
      (void)Try(machine, &SimFiles::Write, list, text);
    } else if (Try(machine, &SimFiles::Write, list + ".next", text) == 0) {
      Rename(machine, list + ".next", list);
    }
  }
  // Returns a new path that the lists match as the machine shows them now, or "".
  std::string IgnoredPath(size_t machine) {
    const Rule rule = OneOf(rules_);
    return ("\n" + Read(machine, rule.list)).contains("\n" + rule.line + "\n")
               ? std::format("{}{}{}", rule.before, ++names_, rule.after)
               : "";
  }
  void FindSecrets(size_t machine, const std::string& directory, std::vector<std::string>* paths) {
    for (const std::string& name : Names(machine, directory)) {
      const std::string path = directory.empty() ? name : directory + "/" + name;
      const Bytes content = Read(machine, path);
      if (content.starts_with(kSecret)) {
        paths->push_back(path);
      } else if (content == "errno " + std::to_string(EISDIR)) {
        FindSecrets(machine, path, paths);
      }
    }
  }

  void Crash(size_t machine) {
    Pick(2) == 0 ? nodes_.Kill(machine) : nodes_.CutPower(machine);
    nodes_.Run(mounts_[machine].Stop());
    nodes_.Bury();
    Boot(machine);
  }
  // Returns whether the machine has crashed.
  bool MayCrash(size_t machine) {
    Sleep(static_cast<int64_t>(Pick(20 * kMilli)));
    const bool crashes = Pick(12) == 0;
    if (crashes) {
      Crash(machine);
    }
    return crashes;
  }
  // As sed, rsync and editors do. `backup` is an extension, or empty.
  void SaveThroughTemporary(size_t machine, const std::string& path, const std::string& backup) {
    const size_t name_at = path.rfind('/') + 1;
    const std::string directory = path.substr(0, name_at);
    const std::string name = Pick(2) == 0
                                 ? std::format("sed{:06}", ++names_)
                                 : std::format(".{}.{:06}", path.substr(name_at), ++names_);
    fs::Vfs* const vfs = mounts_[machine].vfs;
    const auto made = nodes_.Run(vfs->CreateFile(Find(machine, directory), name, 0600,
                                                 O_RDWR | O_EXCL, {.uid = 1000, .gid = 1000}));
    if (!made.ok()) {
      return;
    }
    const auto& [ino, handle] = std::pair(made->attr.ino, made->open.handle);
    (void)nodes_.Run(vfs->Write(ino, handle, 0, Secret())).ok();
    (void)nodes_.Run(Pick(2) == 0 ? vfs->Fsync(ino, handle, false) : vfs->Flush(ino, handle)).ok();
    if (MayCrash(machine)) {
      return;
    }
    (void)nodes_.Run(vfs->Release(ino, handle)).ok();
    if (!backup.empty() && Rename(machine, path, path + backup) && MayCrash(machine)) {
      return;
    }
    Rename(machine, directory + name, path);
  }
  void UseSecret(size_t machine, const std::string& path) {
    const std::string trashed = std::format(".Trash-1000/files/{}", ++names_);
    const std::array<std::function<void()>, 7> uses{
        [&] { SaveThroughTemporary(machine, path, ""); },
        [&] { SaveThroughTemporary(machine, path, ".bak"); },
        [&] { (void)Try(machine, &SimFiles::Write, path, Secret()); },
        [&] {
          if (Rename(machine, path, path + "~") && !MayCrash(machine)) {
            (void)Try(machine, &SimFiles::Write, path, Secret());
          }
        },
        [&] {
          if (Rename(machine, path, trashed) && Pick(2) == 0) {
            Rename(machine, trashed, path);
          }
        },
        [&] {
          if (const std::string other = IgnoredPath(machine); !other.empty()) {
            Rename(machine, path, other);
          }
        },
        [&] { (void)Try(machine, &SimFiles::Unlink, path); }};
    OneOf(uses)();
  }

  void Step(size_t machine) {
    const uint64_t choice = Pick(100);
    std::vector<std::string> secrets;
    FindSecrets(machine, "", &secrets);
    if (choice < 15) {
      EditList(machine);
    } else if (choice < 18) {
      Isolate(machine);
    } else if (choice < 26) {
      bus().MendAll();
    } else if (choice < 30) {  // the directories take their lists along
      Rename(machine, "p", "moved") || Rename(machine, "moved", "p");
    } else if (choice < 45 || secrets.empty()) {
      if (const std::string path = IgnoredPath(machine); !path.empty()) {
        planted_ += Try(machine, &SimFiles::Write, path, Secret()) == 0 ? 1 : 0;
      }
    } else {
      UseSecret(machine, OneOf(secrets));
    }
    MayCrash(machine);
  }

  static bool HasSecret(replication::LocalStore* store) {
    for (auto keys = store->Scan({}, {}); keys->Valid(); keys->Next()) {
      if (keys->value().contains(kSecret)) {
        return true;
      }
    }
    return false;
  }

  const std::vector<Rule> rules_{
      {".kvfsignore", "*.key", "p/q/", ".key"},      {".kvfsignore", "/top*", "top", ""},
      {"p/.kvfsignore", "/q/deep*", "p/q/deep", ""}, {"p/.kvfsignore", "*.yml", "p/", ".yml"},
      {"p/q/.kvfsignore", "/own*", "p/q/own", ""},   {".stignore", "(?i)*.PEM", "p/", ".pem"}};
  uint64_t names_ = 0;
  int planted_ = 0;
};

TEST_P(IgnoredFilesModel, NoByteLeavesItsMachine) {
  for (int step = 0; step < 250; ++step) {
    const size_t machine = Pick(3);
    Step(machine);
    Sleep(static_cast<int64_t>(Pick(Pick(4) == 0 ? 2 * kSecond : 10 * kMilli)));
    for (const size_t any : {kA, kB, kC}) {
      ASSERT_FALSE(HasSecret(nodes_.node(any)->store()))
          << "machine " << any << ", after step " << step << " on " << machine;
    }
  }
  bus().MendAll();
  Sleep(30 * kSecond);
  SyncAll();
  testing::MemoryLocalStore recovered;
  ASSERT_TRUE(RecoverInto(&recovered, place).status.ok());
  EXPECT_FALSE(HasSecret(&recovered));
  EXPECT_GT(planted_, 5);

  Write(kA, "shared", Secret());  // the search finds what is there
  Sleep(kSecond);
  EXPECT_TRUE(HasSecret(nodes_.node(kB)->store()));
}

INSTANTIATE_TEST_SUITE_P(Seeds, IgnoredFilesModel,
                         test::SeedParameters(test::IsLongRun() ? 200 : 4));

}  // namespace
}  // namespace kvfs::sim
