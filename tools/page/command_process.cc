#include "tools/page/command_process.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cassert>
#include <cerrno>
#include <csignal>
#include <utility>

#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/latin1_json.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

constexpr size_t kPipePieceBytes = 64U << 10U;

std::vector<char*> PointersTo(std::vector<std::string>* words) {
  std::vector<char*> pointers;
  for (std::string& word : *words) {
    pointers.push_back(word.data());
  }
  pointers.push_back(nullptr);
  return pointers;
}

Result<std::vector<std::string>> CommandEnvironment(const FolderPath& target) {
  std::vector<std::string> variables{std::string(kLatin1JsonVariable) + "=1"};
  // No other machine can replace a mount point, and commands on it may look at the other folders.
  if (target.path() != target.folder()) {
    KVFS_ASSIGN_OR_RETURN(const std::string store, StoreOfFile(target.folder()));
    variables.push_back(std::string(kOnlyStoreVariable) + "=" + store);
  }
  for (char** variable = environ; *variable != nullptr; ++variable) {
    variables.emplace_back(*variable);
  }
  return variables;
}

}  // namespace

Result<std::unique_ptr<CommandProcess>> CommandProcess::Start(const std::string& program,
                                                              std::vector<std::string> arguments,
                                                              const FolderPath& target) {
  using env::posix::UniqueFd;
  // A file in memory, since a second pipe could fill up while the first is read.
  UniqueFd messages(memfd_create("kvfs-messages", MFD_CLOEXEC));
  std::array<int, 2> ends{};
  if (!messages.valid() || pipe2(ends.data(), O_CLOEXEC) != 0) {
    return ErrnoStatus("cannot run kvfs", errno);
  }
  UniqueFd read_end(ends[0]);
  const UniqueFd write_end(ends[1]);
  arguments.insert(arguments.begin(), program);
  KVFS_ASSIGN_OR_RETURN(std::vector<std::string> variables, CommandEnvironment(target));

  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, write_end.get(), STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&actions, messages.get(), STDERR_FILENO);
  posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  // The server's threads block Ctrl-C, but the command must get it.
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);  // with an empty signal mask
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
  pid_t pid = 0;
  const int error = posix_spawn(&pid, program.c_str(), &actions, &attributes,
                                PointersTo(&arguments).data(), PointersTo(&variables).data());
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&actions);
  if (error != 0) {
    return ErrnoStatus("cannot run " + program, error);
  }
  return std::unique_ptr<CommandProcess>(
      new CommandProcess(pid, std::move(read_end), std::move(messages)));
}

CommandProcess::CommandProcess(pid_t pid, env::posix::UniqueFd output,
                               env::posix::UniqueFd messages)
    : pid_(pid), output_(std::move(output)), messages_(std::move(messages)) {}

CommandProcess::~CommandProcess() {
  if (pid_ != 0) {
    kill(pid_, SIGKILL);
    Wait();
  }
}

Result<std::string> CommandProcess::Read() { return ReadPiece(output_.get()); }

int CommandProcess::Wait() {
  assert(pid_ != 0);
  int status = -1;
  while (waitpid(pid_, &status, 0) < 0 && errno == EINTR) {
  }
  pid_ = 0;
  return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

std::string CommandProcess::Messages() const {
  std::string text(kPipePieceBytes, '\0');
  text.resize(std::max<ssize_t>(pread(messages_.get(), text.data(), text.size(), 0), 0));
  return text;
}

Result<std::string> ReadPiece(int fd) {
  std::string piece(kPipePieceBytes, '\0');
  const ssize_t size = TEMP_FAILURE_RETRY(read(fd, piece.data(), piece.size()));
  if (size < 0) {
    return ErrnoStatus("cannot read", errno);
  }
  piece.resize(size);
  return piece;
}

}  // namespace kvfs::tools
