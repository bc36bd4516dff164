// What a record costs follows what it changes. The tests count the writes to the local store.
#include "tests/derive/apart.h"

namespace kvfs::fs::derive {
namespace {

constexpr Machine::Checks kUnchecked = Machine::Checks::kNone;

// Returns the writes by which one machine takes `count` files that conflict with its own.
uint64_t WritesOfMerge(int count) {
  Machine base(1, nullptr, kUnchecked);
  Machine early(2, &base, kUnchecked);
  Machine late(3, &base, kUnchecked);
  for (Machine* const side : {&early, &late}) {
    (*side)->Mkdir("/d");
    for (int i = 0; i < count; ++i) {
      (*side)->Write("/d/" + std::to_string(i), std::to_string(side->number()));
    }
  }
  const uint64_t before = late.writes();
  late.ReceiveAllOf(early);
  late.ExpectOracle();
  EXPECT_EQ(late->WholeTree().size(), 2U * count + 1);
  return late.writes() - before;
}

TEST(Cost, MergeGrowsLinearlyWithItsConflicts) {
  EXPECT_LE(WritesOfMerge(400), 4 * WritesOfMerge(100));
}

TEST(Cost, NewSmallFileTakesElevenWritesAndStoresItsBytesOnce) {
  Machine machine(1);
  machine->Mkdir("/d");
  Machine other(2, &machine);
  const uint64_t writes = other.writes();
  const uint64_t bytes = other.store().bytes();
  machine->Write("/d/f", Bytes(4000, 'x'));
  other.ReceiveAllOf(machine);
  EXPECT_LE(other.writes() - writes, 11U);
  EXPECT_LT(other.store().bytes() - bytes, 5500U);
}

TEST(Cost, OneLinkOfManyCostsAsMuchAsOneOfFew) {
  Machine machine(1, nullptr, kUnchecked);
  machine->Write("/f", "text");
  const auto reads_of_change = [&machine](const std::string& name) {
    const uint64_t before = machine.reads();
    machine->Link("/f", name);
    machine->Write(name, "other");
    machine->Rename(name, name + "-moved");
    machine->Unlink(name + "-moved");
    return machine.reads() - before;
  };
  uint64_t few = 0;
  for (int i = 0; i < 500; ++i) {
    machine->Link("/f", "/link" + std::to_string(i));
    few = i == 10 ? reads_of_change("/few") : few;
  }
  EXPECT_LE(reads_of_change("/many"), few + few / 10);
  machine.ExpectOracle();
  for (int i = 0; i < 500; ++i) {
    machine->Unlink("/link" + std::to_string(i));
  }
  machine.ExpectOracle();
  machine.ExpectSound();
}

TEST(Cost, RemovingADirectoryCostsTheSameAtAnyDepth) {
  const auto reads_of_removal = [](int depth) {
    Machine machine(1, nullptr, kUnchecked);
    std::string path;
    for (int level = 0; level < depth; ++level) {
      machine->Mkdir(path += "/d");
    }
    Machine other(2, &machine, kUnchecked);
    machine->Rmdir(path);
    const uint64_t before = other.reads();
    other.ReceiveAllOf(machine);
    return other.reads() - before;
  };
  EXPECT_LE(reads_of_removal(200), reads_of_removal(10));
}

}  // namespace
}  // namespace kvfs::fs::derive
