// Processes: who lives, and running a helper.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// When the process began, in clock ticks since boot; 0 if there is no such process, or it has
// ended and only waits for its parent. With the pid it names a process for ever.
uint64_t StartTicks(pid_t pid);

struct Outcome {
  int exit_code = -1;  // -1: could not be run, or died of a signal
  std::string output;  // of both streams
};
// Runs argv[0], found through PATH, and waits.
Outcome RunCommand(const std::vector<std::string>& argv);
// Runs a command and returns its trimmed output. Fails with that output unless it exits with 0.
Result<std::string> RunChecked(const std::vector<std::string>& argv);

// Returns the path of the running program.
std::string OwnProgram();
// Its last name, for the messages of commands that two programs have.
inline std::string ProgramName() { return std::filesystem::path(OwnProgram()).filename(); }
// Quotes `text`, if necessary, so that a shell reads it as one word.
std::string ShellWord(const std::string& text);

}  // namespace kvfs::tools
