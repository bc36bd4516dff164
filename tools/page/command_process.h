// CommandProcess: one run of a `kvfs` command, whose output is read piece by piece. It has no
// terminal to ask on, and prints its JSON as Latin1Json(). Not thread-safe.
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tools/page/folder_path.h"

namespace kvfs::tools {

class CommandProcess {
 public:
  // The command can reach only the folder of `target`.
  static Result<std::unique_ptr<CommandProcess>> Start(const std::string& program,
                                                       std::vector<std::string> arguments,
                                                       const FolderPath& target);
  CommandProcess(const CommandProcess&) = delete;
  CommandProcess& operator=(const CommandProcess&) = delete;
  // Kills the process unless Wait() has been called.
  ~CommandProcess();

  // Returns the next piece of standard output, and an empty one at its end.
  Result<std::string> Read();
  // Returns the exit code, or -1 after a signal. Call it once, after the end of the output.
  int Wait();
  // Returns the beginning of what the command has written to standard error.
  std::string Messages() const;

 private:
  CommandProcess(pid_t pid, env::posix::UniqueFd output, env::posix::UniqueFd messages);

  pid_t pid_;  // 0 once the process has been waited for
  const env::posix::UniqueFd output_;
  const env::posix::UniqueFd messages_;
};

// Reads up to 64 KiB from a pipe or file. Returns an empty string at its end.
Result<std::string> ReadPiece(int fd);

}  // namespace kvfs::tools
