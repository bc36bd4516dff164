// Random operations on machines that exchange random parts of their records, in random orders.
// Machine compares each state with WholeTree; the checks here know nothing of facts.
#include <random>

#include "tests/derive/apart.h"
#include "tests/support/seeds.h"

namespace kvfs::fs::derive {
namespace {

bool IsBelow(const std::string& path, const std::string& top) {
  return path == top || path.starts_with(top + "/");
}

// What a program can see of a tree.
struct Entry {
  Ino ino = 0;
  uint32_t mode = 0;
  Bytes content;

  bool is_directory() const { return S_ISDIR(mode); }
  bool operator==(const Entry&) const = default;
};
using Tree = std::map<std::string, Entry>;

std::ostream& operator<<(std::ostream& out, const Entry& entry) {
  return out << entry.ino << " " << std::oct << entry.mode << std::dec << " "
             << entry.content.substr(0, 40);
}

Tree Look(Machine& machine) {
  Tree tree;
  for (const auto& [path, what] : machine->WholeTree()) {
    const Attr attr = *machine.vfs().Await(machine.vfs()->GetAttr(machine.vfs().Walk(path)));
    tree[path] = {attr.ino, attr.mode, what == "dir" ? "" : what.substr(5)};
  }
  return tree;
}

class RandomRun {
 public:
  explicit RandomRun(uint64_t seed) : random_(seed) {
    machines_.push_back(std::make_unique<Machine>(1));
    equal_percent_ = Pick(std::vector{10, 50});
    const std::vector<std::vector<std::string>> favourites{
        {},
        {"move", "move", "move", "mkdir", "rmdir"},
        {"write", "unlink", "rename", "link", "save"},
        {"wal", "wal", "database", "unlink"}};
    for (int i = Pick(std::vector{0, 0, 1, 2, 3}); const std::string& favourite : favourites[i]) {
      kinds_.insert(kinds_.end(), 3, favourite);
    }
    for (size_t i = Below(15); i > 0; --i) {
      Operate(*machines_[0]);
    }
    for (size_t number = 2, count = 2 + Below(3); number <= count; ++number) {
      machines_.push_back(std::make_unique<Machine>(number, machines_[0].get()));
    }
  }

  void Run(int steps) {
    const size_t send_percent = Pick(std::vector<size_t>{10, 20, 40});
    for (int step = 0; step < steps && !::testing::Test::HasFailure(); ++step) {
      Machine& machine = *Pick(machines_);
      if (Below(100) < send_percent) {
        Send(*Pick(machines_), machine, /*all=*/false);
      } else if (Below(40) == 0) {
        Settle();
      } else {
        Operate(machine);
      }
      Check(machine);
    }
    Settle();
  }

 private:
  // What an operation has meant.
  struct Deed {
    uint64_t machine = 0;
    uint64_t first = 0;  // of its records
    Counts after;        // the records that its machine had then
    Bytes written;       // a content that exists nowhere else
    std::vector<Bytes> gone;
    std::vector<Ino> changed;
    Ino deleted = 0;

    bool HasBegunIn(const Counts& counts) const {
      return counts.contains(machine) && counts.at(machine) >= first;
    }
    bool IsKnownTo(const Counts& counts) const {
      return counts.contains(machine) && counts.at(machine) >= after.at(machine);
    }
  };

  size_t Below(size_t limit) { return random_() % limit; }
  template <typename T>
  const T& Pick(const std::vector<T>& choices) {
    return choices[Below(choices.size())];
  }

  void Trace(const std::string& text) {
    if (std::getenv("KVFS_TRACE") != nullptr) {
      std::cerr << text << "\n";
    }
  }

  void Send(const Machine& from, Machine& to, bool all) {
    std::vector<const Record*> open;
    for (const Record& record : from.log()) {
      if (!to.Has(record)) {
        open.push_back(&record);
      }
    }
    for (size_t count = all ? open.size() : Below(open.size() + 1); count > 0; --count) {
      std::vector<const Record*> ready;
      std::ranges::copy_if(open, std::back_inserter(ready),
                           [&](const Record* one) { return to.CanReceive(*one); });
      const Record* const next = Pick(ready);
      Trace("machine " + std::to_string(to.number()) + " receives " +
            std::to_string(next->actor()) + ":" + std::to_string(next->counter()));
      to.Receive(*next);
      std::erase(open, next);
    }
  }

  void Exchange() {
    for (size_t i = 0; i < 2 * machines_.size(); ++i) {
      Send(*machines_[i % machines_.size()], *machines_[(i + 1) % machines_.size()], /*all=*/true);
    }
  }

  // Once all machines have all records, one of them forgets what was deleted.
  void Settle() {
    Exchange();
    Machine& machine = *Pick(machines_);
    const Tree before = Look(machine);
    Trace("machine " + std::to_string(machine.number()) + " forgets");
    machine.Work(/*days=*/2);
    EXPECT_EQ(Look(machine), before);
    for (const auto& one : machines_) {
      Check(*one);
    }
  }

  void Check(Machine& machine) {
    if (::testing::Test::HasFailure()) {
      return;
    }
    Counts counts = machine.counts();
    std::erase_if(counts, [](const auto& count) { return count.second == 0; });
    const Items items = machine.items();
    EXPECT_EQ(testing::FirstDifference(seen_.try_emplace(counts, items).first->second, items), "");
    machine.ExpectSound();
    const Tree tree = Look(machine);
    std::set<Bytes> contents;
    std::set<Ino> inodes;
    for (const auto& [path, entry] : tree) {
      contents.insert(entry.content);
      inodes.insert(entry.ino);
      EXPECT_FALSE(IsBelow(path, "/lost+found") && entry.is_directory()) << path;
    }
    std::vector<const Deed*> known;
    for (const Deed& deed : deeds_) {
      if (deed.HasBegunIn(counts)) {
        known.push_back(&deed);
      }
    }
    for (const Deed* deed : known) {
      if (!deed->IsKnownTo(counts)) {
        continue;
      }
      const auto replaces = [&](const Deed* other) {
        return deed->HasBegunIn(other->after) && std::ranges::contains(other->gone, deed->written);
      };
      EXPECT_TRUE(deed->written.empty() || contents.contains(deed->written) ||
                  std::ranges::any_of(known, replaces))
          << deed->written.substr(0, 40) << " is lost on machine " << machine.number();
      const auto is_unseen_change = [&](const Deed* other) {
        return std::ranges::contains(other->changed, deed->deleted) &&
               !other->IsKnownTo(deed->after);
      };
      EXPECT_TRUE(!inodes.contains(deed->deleted) || std::ranges::any_of(known, is_unseen_change))
          << "inode " << deed->deleted << " is back on machine " << machine.number();
    }
  }

  // Each operation must have exactly its POSIX effect, whatever conflicts are open.
  void Operate(Machine& machine) {
    const Tree before = Look(machine);
    std::vector<std::string> directories{""};
    std::vector<std::string> files;
    for (const auto& [path, entry] : before) {
      (entry.is_directory() ? directories : files).push_back(path);
    }
    Step step{.machine = machine, .expected = before, .deed = {.machine = machine.number()}};
    step.fresh = Pick(directories) + "/" + Pick(std::vector<std::string>{"a", "b", "c"});
    step.file = files.empty() ? "" : Pick(files);
    step.directory = Pick(directories);
    step.text = Below(100) < equal_percent_ ? "same" : "text " + std::to_string(++texts_);
    const std::string& kind = Pick(kinds_);
    Trace("machine " + std::to_string(machine.number()) + " " + kind + " file=" + step.file +
          " directory=" + step.directory + " fresh=" + step.fresh + " " + step.text);
    const Counts had = machine.counts();
    Carry(kind, &step);
    if (machine.counts() == had) {
      return;
    }
    step.deed.first = Counts(had)[machine.number()] + 1;
    step.deed.after = machine.counts();
    Tree after = Look(machine);
    for (auto& [path, entry] : step.expected) {
      if (entry.ino == 0 && after.contains(path)) {
        entry.ino = after[path].ino;
        entry.mode = after[path].mode;
        step.deed.changed.push_back(entry.ino);
      }
    }
    // The one licence: a loser goes when a write has made it equal to its winner.
    std::erase_if(step.expected, [&](const auto& one) {
      const auto is_equal = [&](const auto& other) {
        return other.second.content == one.second.content;
      };
      return step.may_equal && !after.contains(one.first) &&
             WithoutConflictMarks(one.first) != one.first && std::ranges::any_of(after, is_equal);
    });
    EXPECT_EQ(after, step.expected) << "before: " << ::testing::PrintToString(before);
    deeds_.push_back(std::move(step.deed));
  }

  struct Step {
    Machine& machine;
    Tree expected;
    Deed deed;
    std::string fresh, file, directory;
    Bytes text;
    bool may_equal = false;

    bool Has(const std::string& path) const { return expected.contains(path); }
    bool IsDirectory(const std::string& path) const {
      return Has(path) && expected.at(path).is_directory();
    }
    bool IsEmpty(const std::string& path) const {
      const auto below = expected.lower_bound(path + "/");
      return below == expected.end() || !IsBelow(below->first, path);
    }
    void Remove(const std::string& path) {
      const Entry entry = expected.extract(path).mapped();
      if (std::ranges::none_of(expected,
                               [&](const auto& one) { return one.second.ino == entry.ino; })) {
        deed.gone.push_back(entry.content);
        deed.deleted = entry.is_directory() ? 0 : entry.ino;
      }
    }
    void Move(const std::string& from, const std::string& to) {
      if (Has(to)) {
        Remove(to);
      }
      deed.changed.push_back(expected.at(from).ino);
      for (const auto& [path, entry] : Tree(expected)) {
        if (IsBelow(path, from)) {
          expected.erase(path);
          expected[to + path.substr(from.size())] = entry;
        }
      }
    }
    void Write(const std::string& path) {
      EXPECT_EQ(machine->Write(path, text), 0);
      deed.written = text.ends_with("same") ? "" : text;
      may_equal = true;
      const Entry old = expected[path];
      deed.gone.push_back(old.content);
      deed.changed.push_back(old.ino);
      for (auto& [other, entry] : expected) {
        entry.content = entry.ino == old.ino ? text : entry.content;
      }
    }
  };

  void Carry(const std::string& kind, Step* step) {
    Machine& machine = step->machine;
    const std::string& fresh = step->fresh;
    const std::string& file = step->file;
    const std::string& directory = step->directory;
    if (kind == "create" && !step->IsDirectory(fresh)) {
      step->Write(fresh);
    } else if (kind == "mkdir" && !step->Has(fresh)) {
      EXPECT_EQ(machine->Mkdir(fresh), 0);
      step->expected[fresh] = {};
    } else if (kind == "rmdir" && !directory.empty() && step->IsEmpty(directory)) {
      EXPECT_EQ(machine->Rmdir(directory), 0);
      step->Remove(directory);
    } else if (kind == "move" && !directory.empty() && !IsBelow(fresh, directory) &&
               (!step->Has(fresh) || (step->IsDirectory(fresh) && step->IsEmpty(fresh)))) {
      EXPECT_EQ(machine->Rename(directory, fresh), 0);
      step->Move(directory, fresh);
    } else if (kind == "chmod" && !directory.empty()) {
      Chmod(directory, step);
    } else if (kind == "database" || kind == "wal") {
      WriteDatabase(kind == "wal", step);
    } else if (!file.empty()) {
      CarryOnFile(kind, step);
    }
  }

  void CarryOnFile(const std::string& kind, Step* step) {
    Machine& machine = step->machine;
    const std::string& fresh = step->fresh;
    const std::string& file = step->file;
    const Ino ino = step->expected.at(file).ino;
    if (kind == "write") {
      NoteFamily(step);
      step->Write(file);
    } else if (kind == "save" && !step->Has(file + ".lock") && file.size() < 200) {
      EXPECT_EQ(machine->Save(file, step->text), 0);
      step->Remove(file);
      step->expected[file] = {.content = step->text};
      step->deed.written = step->text == "same" ? "" : step->text;
    } else if (kind == "unlink") {
      NoteFamily(step);
      step->may_equal = file.ends_with("-wal");  // it is part of its database's content
      EXPECT_EQ(machine->Unlink(file), 0);
      step->Remove(file);
    } else if (kind == "link" && !step->Has(fresh)) {
      EXPECT_EQ(machine->Link(file, fresh), 0);
      step->expected[fresh] = step->expected.at(file);
      step->deed.changed.push_back(ino);
    } else if (kind == "rename" && !step->IsDirectory(fresh) &&
               !(step->Has(fresh) && step->expected.at(fresh).ino == ino)) {
      EXPECT_EQ(machine->Rename(file, fresh), 0);
      step->Move(file, fresh);
    } else if (kind == "mode") {
      Chmod(file, step);
    } else if (kind == "xattr") {
      EXPECT_EQ(machine.SetXattr(file, "user.a", step->text), 0);
      step->deed.changed.push_back(ino);
    }
  }

  void Chmod(const std::string& path, Step* step) {
    const uint32_t mode = Pick(std::vector<uint32_t>{0700, 0750, 0755});
    EXPECT_EQ(step->machine->Chmod(path, mode), 0);
    const Ino ino = step->expected.at(path).ino;
    step->deed.changed.push_back(ino);
    for (auto& [other, entry] : step->expected) {
      entry.mode = entry.ino == ino ? (entry.mode & S_IFMT) | mode : entry.mode;
    }
  }

  // A commit to a database or its WAL is a change of both.
  void NoteFamily(Step* step) {
    for (const auto& [path, entry] : step->expected) {
      if (has_databases_) {
        step->deed.changed.push_back(entry.ino);
      }
    }
  }

  void WriteDatabase(bool is_wal, Step* step) {
    const std::string path = step->fresh + (is_wal ? "-wal" : "");
    if (!step->IsDirectory(path)) {
      has_databases_ = true;
      NoteFamily(step);
      step->text =
          (is_wal ? "\x37\x7f\x06\x82 a WAL header " : Bytes("SQLite format 3\0", 16)) + step->text;
      step->Write(path);
    }
  }

  std::mt19937_64 random_;
  std::vector<std::unique_ptr<Machine>> machines_;
  std::vector<std::string> kinds_{"create", "create", "mkdir",  "mkdir",  "write", "write",
                                  "write",  "save",   "unlink", "unlink", "rmdir", "rmdir",
                                  "rename", "rename", "move",   "move",   "move",  "link",
                                  "chmod",  "mode",   "xattr"};
  size_t equal_percent_ = 0;
  int texts_ = 0;
  bool has_databases_ = false;
  std::vector<Deed> deeds_;
  std::map<Counts, Items> seen_;
};

class RandomTrees : public ::testing::TestWithParam<uint64_t> {};

TEST_P(RandomTrees, EqualRecordsGiveEqualTreesAndNothingIsLost) { RandomRun(GetParam()).Run(90); }

INSTANTIATE_TEST_SUITE_P(Seeds, RandomTrees, test::SeedParameters(test::IsLongRun() ? 2000 : 24));
// These combine copies of databases with hard links and deletions, which few seeds do.
INSTANTIATE_TEST_SUITE_P(Rare, RandomTrees, ::testing::Values(397, 471, 603, 855, 985, 1253));

class RandomLogs : public ::testing::TestWithParam<uint64_t> {};

// All machines append and join at any time, so joins of different versions meet.
TEST_P(RandomLogs, EachLineIsThereOnceAndInItsWritersOrder) {
  std::mt19937_64 random(GetParam());
  std::vector<std::unique_ptr<Machine>> machines;
  machines.push_back(std::make_unique<Machine>(1));
  if (random() % 2 == 0) {
    (*machines[0])->Write("/log", Bytes(random() % 2 * 9000, 'x') + "\n");
  }
  for (uint64_t number = 2; number <= 3; ++number) {
    machines.push_back(std::make_unique<Machine>(number, machines[0].get()));
  }
  std::map<char, std::vector<std::string>> written;
  for (int step = 0; step < 80; ++step) {
    Machine& machine = *machines[random() % 3];
    if (const uint64_t choice = random() % 4; choice < 2) {
      const auto writer = static_cast<char>('0' + machine.number());
      ASSERT_EQ(
          machine->Append(
              "/log", written[writer].emplace_back(writer + (" " + std::to_string(step))) + "\n"),
          0);
    } else if (choice == 2) {
      machine.ReceiveAllOf(*machines[random() % 3]);
    } else {
      machine.Work();
    }
  }
  for (size_t i = 0; i < 9; ++i) {
    machines[(i + 1) % 3]->ReceiveAllOf(*machines[i % 3]);
    machines[(i + 1) % 3]->Work();
  }
  ASSERT_EQ(ListingOf(*machines[0]).size(), 1U)
      << ::testing::PrintToString(ListingOf(*machines[0]));
  std::istringstream lines((*machines[0])->Read("/log"));
  std::map<char, std::vector<std::string>> found;
  for (std::string line; std::getline(lines, line);) {
    if (!line.empty() && line.front() != 'x') {
      found[line.front()].push_back(line);
    }
  }
  EXPECT_EQ(found, written);
}

INSTANTIATE_TEST_SUITE_P(Seeds, RandomLogs, test::SeedParameters(test::IsLongRun() ? 500 : 8));

}  // namespace
}  // namespace kvfs::fs::derive
