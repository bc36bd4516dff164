#include "kvcore/client/commit/collision_backoff.h"

#include <gtest/gtest.h>

namespace kvfs::client {
namespace {

TEST(CollisionBackoff, FirstCollisionAsksForNoPause) {
  CollisionBackoff backoff;
  backoff.NoteCollision(2'000'000);
  EXPECT_EQ(backoff.TakeWindow(), 0);
}

TEST(CollisionBackoff, WindowFollowsTheShortestAttempt) {
  CollisionBackoff backoff;
  backoff.NoteCollision(2'000'000);
  backoff.NoteCollision(1000);
  EXPECT_EQ(backoff.TakeWindow(), 4000);
  backoff.NoteCollision(2'000'000);
  EXPECT_EQ(backoff.TakeWindow(), 4000);
}

TEST(CollisionBackoff, AttemptThatHeldNoIntentAsksForNoPause) {
  CollisionBackoff backoff;
  backoff.NoteCollision(1000);
  backoff.NoteCollision(1000);
  EXPECT_GT(backoff.TakeWindow(), 0);
  EXPECT_EQ(backoff.TakeWindow(), 0);
}

}  // namespace
}  // namespace kvfs::client
