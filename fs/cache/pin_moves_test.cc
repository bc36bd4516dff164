#include "fs/cache/pin_moves.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

// The file "f" with inode 10 is pinned as release 0.3 stores it.
class PinMoves : public ::testing::Test {
 protected:
  PinMoves() {
    *pins_.add_pins() = PinOf("f", 10);
    AssignFamilies(&pins_);
  }

  static pb::Pin PinOf(const Bytes& name, Ino ino) {
    pb::Pin pin;
    pin.set_ino(ino);
    pin.set_home(kRootIno);
    pin.set_parent(kRootIno);
    pin.set_name(name);
    return pin;
  }
  void Create(const Bytes& name, Ino ino) { FollowNames({{kRootIno, name, {ino, 1}}}, &pins_); }
  void Unlink(const Bytes& name) { FollowNames({{kRootIno, name, {}}}, &pins_); }
  void Rename(const Bytes& from, const Bytes& to, Ino ino) {
    FollowNames({{kRootIno, from, {}}, {kRootIno, to, {ino, 1}}}, &pins_);
  }
  std::vector<Bytes> Listed() const {
    std::vector<Bytes> names;
    for (const pb::Pin& pin : ListedPins(pins_)) {
      names.push_back(pin.name() + "=" + std::to_string(pin.ino()));
    }
    std::ranges::sort(names);
    return names;
  }

  pb::Pins pins_;
};

TEST_F(PinMoves, FollowsRenamesAndSavesInTurn) {
  Rename("f", "g", 10);
  Rename("t", "g", 11);
  Rename("g", "h", 11);
  Unlink("h");
  Create("h", 12);
  EXPECT_THAT(Listed(), ElementsAre("h=12"));
}

TEST_F(PinMoves, RenamedFileKeepsItsPinWhenTheOldNameIsUsedAgain) {
  Rename("f", "g", 10);
  Create("f", 11);
  EXPECT_THAT(Listed(), ElementsAre("f=11", "g=10"));
  RemovePins({PinOf("f", 11)}, &pins_);
  EXPECT_THAT(Listed(), ElementsAre("g=10"));
}

TEST_F(PinMoves, BackupsAndHardLinksGetNoPin) {
  Create("link", 10);
  Rename("f", "f.1", 10);
  Create("f", 11);
  EXPECT_THAT(Listed(), ElementsAre("f=11"));
}

TEST_F(PinMoves, RenamingBackAndForthMakesNoBackup) {
  Rename("f", "f.csv", 10);
  Rename("f.csv", "f", 10);
  Create("f.csv", 11);
  Unlink("f");
  EXPECT_THAT(Listed(), ElementsAre("f.csv=11"));
}

TEST_F(PinMoves, RandomBackupNamesDoNotPileUp) {
  for (Ino ino = 10; ino < 100; ++ino) {
    const Bytes aside = "tmp" + std::to_string(ino);
    Rename("f", aside, ino);
    Create("f", ino + 1);
    Unlink(aside);
  }
  EXPECT_THAT(Listed(), ElementsAre("f=100"));
  EXPECT_LE(pins_.pins_size(), 5);
  RemovePins({PinOf("f", 100)}, &pins_);
  EXPECT_THAT(pins_.pins(), IsEmpty());
}

TEST_F(PinMoves, OldNameStillUnpins) {
  Rename("f", "g", 10);
  RemovePins({PinOf("f", 0)}, &pins_);
  EXPECT_THAT(pins_.pins(), IsEmpty());
}

}  // namespace
}  // namespace kvfs::fs
