#include "fs/mount/events/event_queue.h"

#include <gtest/gtest.h>

namespace kvfs::fs {
namespace {

using EventKind = FileEvent::Kind;

FileEvent EventOn(EventKind kind, Ino ino, Ino parent = 1) {
  return {.kind = kind, .entry = {parent, "name"}, .inode = {ino, parent}};
}

TEST(EventQueue, WritesCoalesceAndFollowTheMoveOfTheirFile) {
  EventQueue queue;
  for (const EventKind kind : {EventKind::kCreate, EventKind::kWrite, EventKind::kWrite,
                               EventKind::kMove, EventKind::kWrite}) {
    EXPECT_TRUE(queue.Push(EventOn(kind, 7)));
  }
  for (const EventKind kind : {EventKind::kCreate, EventKind::kMove, EventKind::kWrite}) {
    EXPECT_EQ(queue.Pop().value().kind, kind);
  }
  EXPECT_FALSE(queue.Pop().has_value());
  queue.Push(EventOn(EventKind::kWrite, 7));
  EXPECT_TRUE(queue.Pop().has_value());
}

TEST(EventQueue, BurstEndsInOneEventForEachDirectory) {
  EventQueue queue;
  for (Ino ino = 0; ino < 100'000; ++ino) {
    ASSERT_EQ(queue.Push(EventOn(EventKind::kCreate, 10 + ino, 1 + ino % 2)),
              ino < EventQueue::kMaxEvents);
  }
  for (size_t i = 0; i < EventQueue::kMaxEvents; ++i) {
    ASSERT_EQ(queue.Pop().value().kind, EventKind::kCreate);
  }
  EXPECT_EQ(queue.Pop().value().entry, DirectoryEvent(1).entry);
  EXPECT_EQ(queue.Pop().value().entry, DirectoryEvent(2).entry);
  EXPECT_FALSE(queue.Pop().has_value());
}

}  // namespace
}  // namespace kvfs::fs
