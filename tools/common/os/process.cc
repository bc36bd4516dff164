#include "tools/common/os/process.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/auxv.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "tools/common/os/paths.h"
#include "tools/common/os/text_input.h"

extern char** environ;

namespace kvfs::tools {
namespace {

namespace stdfs = std::filesystem;

std::string ReadAll(const std::string& path) {
  std::ifstream in(path);
  std::ostringstream text;
  text << in.rdbuf();
  return text.str();
}

std::string LinkText(const stdfs::path& path) {
  std::error_code error;
  return stdfs::read_symlink(path, error).string();
}

}  // namespace

uint64_t StartTicks(pid_t pid) {
  // The main thread's file, because qemu-user makes up the process's own.
  const std::string number = std::to_string(pid);
  const std::string text = ReadAll("/proc/" + number + "/task/" + number + "/stat");
  const size_t name_end = text.rfind(')');  // the name may hold anything
  if (name_end == std::string::npos) {
    return 0;
  }
  std::istringstream in(text.substr(name_end + 1));
  std::string state, skipped;
  uint64_t start = 0;
  uint64_t threads = 0;
  in >> state;
  for (int field = 4; field < 20; ++field) {
    in >> skipped;
  }
  in >> threads >> skipped >> start;
  // The main thread may end before one that waits for a disk, which still holds files and locks.
  return (state == "Z" || state == "X") && threads <= 1 ? 0 : start;
}

Outcome RunCommand(const std::vector<std::string>& argv) {
  Outcome outcome;
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) {
    return outcome;
  }
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&actions, ends[1], STDERR_FILENO);
  std::vector<char*> words;
  for (const std::string& word : argv) {
    words.push_back(const_cast<char*>(word.c_str()));
  }
  words.push_back(nullptr);
  pid_t pid = 0;
  const int error = posix_spawnp(&pid, words[0], &actions, nullptr, words.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  close(ends[1]);
  if (error != 0) {
    close(ends[0]);
    return outcome;
  }
  std::array<char, 4096> buffer;
  for (;;) {
    const ssize_t size = read(ends[0], buffer.data(), buffer.size());
    if (size > 0) {
      outcome.output.append(buffer.data(), static_cast<size_t>(size));
    } else if (size == 0 || errno != EINTR) {
      break;
    }
  }
  close(ends[0]);
  int status = 0;
  while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
  }
  if (WIFEXITED(status)) {
    outcome.exit_code = WEXITSTATUS(status);
  }
  return outcome;
}

Result<std::string> RunChecked(const std::vector<std::string>& argv) {
  const Outcome outcome = RunCommand(argv);
  const std::string output(Trim(outcome.output));
  if (outcome.exit_code == 0) {
    return output;
  }
  if (!output.empty()) {
    return Status::IoError(output);
  }
  return Status::IoError(outcome.exit_code < 0
                             ? "cannot run " + argv[0]
                             : argv[0] + " exited with " + std::to_string(outcome.exit_code));
}

std::string OwnProgram() {
  const stdfs::path running = LinkText("/proc/self/exe");
  // In the tarball, that is the loader which a script in bin starts (packaging/release).
  const stdfs::path directory = running.parent_path();
  const bool is_loader = directory.filename() == "libexec" && getauxval(AT_BASE) == 0;
  return is_loader ? directory.parent_path() / "bin" / running.filename() : running;
}

std::string ShellWord(const std::string& text) {
  if (!text.empty() && text.find_first_of(" \t\n!\"#$&'()*;<>?[\\]`{|}~") == std::string::npos) {
    return text;
  }
  std::string quoted = "'";
  for (const char c : text) {
    quoted += c == '\'' ? "'\\''" : std::string(1, c);
  }
  return quoted + "'";
}

}  // namespace kvfs::tools
