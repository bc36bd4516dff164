// Every rewind gives a tree that the machine has shown, at most the stated time earlier.
#include <map>

#include "fs/history/entries/thinning.h"
#include "tests/sim/local_first/history_test_support.h"

namespace kvfs::sim {
namespace {

class MomentModel : public WithHistory, public ::testing::WithParamInterface<uint64_t> {
 protected:
  using Tree = std::map<std::string, Bytes>;  // a directory has the content "/"
  struct Shown {
    int64_t wall = 0;  // by the machine's own clock
    Tree tree;
  };

  MomentModel() : WithHistory(7 * kDay, GetParam()) {}

  uint64_t Below(uint64_t bound) { return nodes_.world().random().Next() % bound; }

  Tree TreeAt(size_t machine, const std::string& top) {
    Tree tree;
    for (std::vector<std::string> left(1); !left.empty();) {
      const std::string directory = left.back();
      left.pop_back();
      for (const std::string& name : Names(machine, top + directory)) {
        const std::string path = directory + "/" + name;
        if (S_ISDIR(nodes_.Run(mounts_[machine].vfs->GetAttr(Find(machine, top + path)))->mode)) {
          tree[path] = "/";
          left.push_back(path);
        } else {
          const Bytes content = Read(machine, top + path);
          tree[path] = content.size() < 20 ? content : std::to_string(SipHash24({}, content));
        }
      }
    }
    return tree;
  }

  std::string AnyDirectory() { return std::string("d/") + "pqr"[Below(3)]; }
  std::string AnyFile() { return (Below(2) == 0 ? "d" : AnyDirectory()) + "/" + "abc"[Below(3)]; }
  // Many of these fail, which changes nothing.
  void Change(size_t machine) {
    const Bytes content = RandomBytes(Below(4) == 0 ? 200'000 : 1 + Below(3000));
    switch (Below(9)) {
      case 0:
        Try(machine, &SimFiles::WriteAt, AnyFile(), Below(150'000), content);
        break;
      case 1:
        Try(machine, &SimFiles::Unlink, AnyFile());
        break;
      case 2:
        Try(machine, &SimFiles::Rename, AnyFile(), AnyFile());
        break;
      case 3:
        Try(machine, &SimFiles::MakeDirectory, AnyDirectory());
        break;
      case 4:
        Try(machine, &SimFiles::Rename, AnyDirectory(), AnyDirectory());
        break;
      case 5:
        Try(machine, &SimFiles::Link, AnyFile(), AnyFile());
        break;
      default:
        Try(machine, &SimFiles::Write, AnyFile(), content);
    }
  }

  void Look() {
    for (const size_t machine : {kA, kB, kC}) {
      shown_[machine].push_back({WallOf(machine), TreeAt(machine, "d")});
    }
  }
  void Round() {
    if (Below(4) == 0) {
      Heal();
      Look();
      Sleep(3 * kSecond);
      Isolate(Below(3));
    }
    const size_t machine = Below(3);
    for (uint64_t count = 1 + Below(5); count > 0; --count) {
      Change(machine);
    }
    Sleep(30 * kSecond);
    Look();
    Sleep(2 * kSecond + (Below(3) == 0 ? static_cast<int64_t>(Below(kHour / 4)) : 0));
  }

  // Asks on any machine for a time at which `owner` was looked at.
  void CheckRewind(size_t owner, size_t index) {
    const std::vector<Shown>& shown = shown_[owner];
    const size_t asker = Below(3);
    const std::string copy = "copy" + std::to_string(copies_++);
    const int64_t at = shown[index].wall;
    const int64_t gap = fs::history::AllowedGap(WallOf(owner) - at);
    ASSERT_THAT(Rewind(asker, {.path = "/d", .at = at, .node = owner + 1, .to = "/" + copy}),
                IsEmpty());
    EXPECT_LE(rewound_.shown_since, at);
    EXPECT_GE(rewound_.shown_until, at - gap);
    // What it says is true: that tree was seen in the time that it names.
    const Tree tree = TreeAt(asker, copy);
    for (const Shown& one : shown) {
      if (one.wall >= rewound_.shown_since && one.wall <= rewound_.shown_until) {
        EXPECT_EQ(tree, one.tree) << "machine " << owner << ", look " << index;
        ++compared_;
      }
    }
  }

  std::map<size_t, std::vector<Shown>> shown_;
  int copies_ = 0;
  int compared_ = 0;
};

TEST_P(MomentModel, RewindsGiveShownTrees) {
  nodes_.world().machine(kB).clock().JumpWall(3 * kHour * 1000);
  nodes_.world().machine(kC).clock().JumpWall(200 * kSecond * 1000);
  MakeDirectory(kA, "d");
  Sleep(2 * kHour);
  for (int round = 0; round < 50; ++round) {
    Round();
  }
  Heal();
  for (const int64_t wait : {int64_t{0}, 2 * kHour, kDay}) {
    Sleep(wait);
    for (int i = 0; i < 15; ++i) {
      const size_t owner = Below(3);
      CheckRewind(owner, 15 + Below(shown_[owner].size() - 15));
    }
  }
  EXPECT_GT(compared_, 30);
}

TEST_P(MomentModel, UndoRestoresWhatWasThere) {
  MakeDirectory(kA, "d");
  Sleep(3 * kSecond);
  for (int round = 0; round < 25; ++round) {
    Round();
    const size_t machine = Below(3);
    const Shown past = shown_[machine][shown_[machine].size() - 1 - Below(std::min(round + 1, 3))];
    Change(machine);  // with no pause before the rewind
    const Tree before = TreeAt(machine, "d");
    ASSERT_THAT(Rewind(machine, "/d", past.wall), IsEmpty());
    ASSERT_EQ(TreeAt(machine, "d"), past.tree) << round;
    ASSERT_THAT(Rewind(machine, "/d", rewound_.began), IsEmpty());
    ASSERT_EQ(TreeAt(machine, "d"), before) << round;
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, MomentModel, ::testing::Range<uint64_t>(1, 5));

}  // namespace
}  // namespace kvfs::sim
