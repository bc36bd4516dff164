#include "tools/common/os/process.h"

#include <gtest/gtest.h>
#include <unistd.h>

namespace kvfs::tools {
namespace {

TEST(Process, StartTicksNameAProcess) {
  EXPECT_GT(StartTicks(getpid()), 0u);
  EXPECT_EQ(StartTicks(getpid()), StartTicks(getpid()));
  EXPECT_EQ(StartTicks(1 << 30), 0u);
}

TEST(Process, RunsACommandAndKeepsItsWords) {
  Outcome outcome = RunCommand({"sh", "-c", "echo out; echo err >&2; exit 3"});
  EXPECT_EQ(outcome.exit_code, 3);
  EXPECT_EQ(outcome.output, "out\nerr\n");
  EXPECT_EQ(RunCommand({"/nonexistent/command"}).exit_code, -1);
}

}  // namespace
}  // namespace kvfs::tools
