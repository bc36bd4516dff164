#include "kvcore/journal/log/burst_references.h"

#include <gtest/gtest.h>

#include <string>

namespace kvfs::journal {
namespace {

// A chunk is a letter, and each position of one file is a reference.
class ReferencesOfBurst : public ::testing::Test {
 protected:
  static replication::ChunkDrop At(char chunk, uint64_t position) {
    return {.id = {static_cast<uint8_t>(chunk)},
            .ref = {.home = 1, .ino = 2, .position = position}};
  }
  void Put(char chunk, bool is_new, uint64_t position = 0) {
    pb::Record commit;
    *commit.add_puts() = ToReference(At(chunk, position));
    commit.mutable_puts(0)->set_is_new(is_new);
    references_.Add(commit);
  }
  void Drop(char chunk, uint64_t position = 0) {
    pb::Record commit;
    *commit.add_drops() = ToReference(At(chunk, position));
    references_.Add(commit);
  }
  bool Puts(char chunk) const { return references_.Puts(At(chunk, 0).id, At(chunk, 0).ref); }

  std::string Sealed() const {
    pb::Record record;
    const std::vector<pb::Reference> left_out = references_.AddTo(&record);
    std::string text;
    const auto describe = [&text](const std::string& verb, const auto& references) {
      for (const pb::Reference& one : references) {
        text += verb + (one.is_new() ? " new " : " ") + one.id().front() +
                std::to_string(one.ref().position()) + ";";
      }
    };
    describe("put", record.puts());
    describe("drop", record.drops());
    describe("omit", left_out);
    return text;
  }

  BurstReferences references_;
};

TEST_F(ReferencesOfBurst, ReplacedChunkIsDropped) {
  Put('y', /*is_new=*/true);
  Drop('x');
  EXPECT_EQ(Sealed(), "put new y0;drop x0;");
  EXPECT_TRUE(Puts('y'));
  EXPECT_FALSE(Puts('x') || Puts('z'));
}

TEST_F(ReferencesOfBurst, NewChunkThatComesAndGoesIsLeftOut) {
  Put('x', /*is_new=*/true);
  Drop('x');
  EXPECT_EQ(Sealed(), "omit x0;");
  EXPECT_FALSE(Puts('x'));
}

TEST_F(ReferencesOfBurst, KnownChunkThatComesAndGoesIsDroppedBecauseItsReferenceMayBeOlder) {
  Put('x', /*is_new=*/false);
  Drop('x');
  EXPECT_EQ(Sealed(), "drop x0;");
}

TEST_F(ReferencesOfBurst, ChunkThatReturnsIsOnlyPut) {
  Drop('x');
  Put('x', /*is_new=*/false);
  EXPECT_EQ(Sealed(), "put x0;");
  EXPECT_TRUE(Puts('x'));
}

TEST_F(ReferencesOfBurst, OldReferenceThatReturnsAndGoesAgainIsDropped) {
  Drop('x');
  Put('x', /*is_new=*/true);
  Drop('x');
  EXPECT_EQ(Sealed(), "drop x0;");
}

TEST_F(ReferencesOfBurst, FirstRemainingPutBringsTheChunk) {
  Put('x', /*is_new=*/true, 0);
  Put('x', /*is_new=*/false, 1);
  Put('x', /*is_new=*/false, 2);
  Drop('x', 0);
  EXPECT_EQ(Sealed(), "put new x1;put x2;omit x0;");
}

}  // namespace
}  // namespace kvfs::journal
