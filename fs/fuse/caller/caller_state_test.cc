#include "fs/fuse/caller/caller_state.h"

#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

#include <sstream>
#include <string>

namespace kvfs::fs {
namespace {

struct Signals {
  int of_thread = 0;
  int of_process = 0;
  int blocked = 0;
  int ignored = 0;
  int caught = 0;
};

CallerState StateWith(const Signals& signals) {
  const auto mask = [](int signal) { return signal == 0 ? 0 : uint64_t{1} << (signal - 1); };
  std::ostringstream status;
  status << std::hex << "Name:\tcat\nSigPnd:\t" << mask(signals.of_thread) << "\nShdPnd:\t"
         << mask(signals.of_process) << "\nSigBlk:\t" << mask(signals.blocked) << "\nSigIgn:\t"
         << mask(signals.ignored) << "\nSigCgt:\t" << mask(signals.caught) << "\n";
  return ParseSignalStatus(status.str());
}

TEST(CallerStateTest, UnhandledFatalSignalMeansDying) {
  EXPECT_EQ(StateWith({.of_thread = SIGKILL}), CallerState::kDying);
  EXPECT_EQ(StateWith({.of_process = SIGQUIT}), CallerState::kDying);
  EXPECT_EQ(StateWith({.of_process = SIGALRM}), CallerState::kDying);
}

TEST(CallerStateTest, OnlyTerminationSignalsCountWhenHandled) {
  for (const int signal : {SIGINT, SIGQUIT, SIGTERM}) {
    EXPECT_EQ(StateWith({.of_process = signal, .caught = signal}), CallerState::kAskedToEnd);
  }
  for (const int signal : {SIGALRM, SIGCHLD, SIGURG, SIGHUP, SIGUSR1}) {
    EXPECT_EQ(StateWith({.of_process = signal, .caught = signal}), CallerState::kUndisturbed);
  }
}

TEST(CallerStateTest, BlockedIgnoredAndStopSignalsDoNotCount) {
  EXPECT_EQ(StateWith({.of_process = SIGTERM, .blocked = SIGTERM}), CallerState::kUndisturbed);
  EXPECT_EQ(StateWith({.of_process = SIGTERM, .ignored = SIGTERM}), CallerState::kUndisturbed);
  EXPECT_EQ(StateWith({.of_process = SIGTSTP}), CallerState::kUndisturbed);
}

TEST(CallerStateTest, ReadsProc) {
  EXPECT_EQ(ReadCallerState(static_cast<uint32_t>(getpid())), CallerState::kUndisturbed);
  EXPECT_EQ(ReadCallerState(0), CallerState::kUnknown);
  EXPECT_FALSE(IsInReadCall(0));
}

TEST(CallerStateTest, ExitCodeTellsSignalFromExit) {
  std::string stat = "7 (a) b) D";
  for (int field = 4; field < 52; ++field) {
    stat += " 9";
  }
  EXPECT_TRUE(ParseKilledBySignal(stat + " 6\n"));
  EXPECT_TRUE(ParseKilledBySignal(stat + " " + std::to_string(130 << 8)));
  EXPECT_FALSE(ParseKilledBySignal(stat + " 256\n"));
  EXPECT_FALSE(ParseKilledBySignal(stat + " 0\n"));
  EXPECT_FALSE(ParseKilledBySignal(stat));
  EXPECT_FALSE(ParseKilledBySignal(""));
}

}  // namespace
}  // namespace kvfs::fs
