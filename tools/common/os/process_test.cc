#include "tools/common/os/process.h"

#include <gtest/gtest.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <fstream>
#include <thread>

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

TEST(StartTicks, ProcessLivesUntilItsLastThreadHasEnded) {
  const pid_t child = fork();
  ASSERT_GE(child, 0);
  if (child == 0) {
    std::thread(pause).detach();
    syscall(SYS_exit, 0);  // ends only this thread
  }
  const auto has_main_thread_ended = [child] {
    std::string stat;
    std::getline(std::ifstream("/proc/" + std::to_string(child) + "/stat"), stat);
    return stat.find(") Z ") != std::string::npos;
  };
  while (!has_main_thread_ended()) {
    std::this_thread::yield();
  }
  EXPECT_NE(StartTicks(child), 0U);
  kill(child, SIGKILL);
  siginfo_t ended{};
  ASSERT_EQ(waitid(P_PID, child, &ended, WEXITED | WNOWAIT), 0);
  EXPECT_EQ(StartTicks(child), 0U);
  EXPECT_EQ(waitpid(child, nullptr, 0), child);
}

}  // namespace
}  // namespace kvfs::tools
