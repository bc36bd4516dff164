#include "tools/admin/conflicts/git_process.h"

#include <grp.h>
#include <pwd.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdlib>

#include "kvcore/env/posix/unique_fd.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/text_input.h"

namespace kvfs::tools {
namespace {

constexpr int kExitCannotRun = 127;

std::vector<char*> NullTerminated(std::vector<std::string>* words) {
  std::vector<char*> pointers;
  for (std::string& word : *words) {
    pointers.push_back(word.data());
  }
  pointers.push_back(nullptr);
  return pointers;
}

std::string ContentOf(const env::posix::UniqueFd& file) {
  std::string text;
  std::array<char, 4096> block{};
  for (;;) {
    const ssize_t size = pread(file.get(), block.data(), block.size(), std::ssize(text));
    if (size <= 0) {
      return text;
    }
    text.append(block.data(), static_cast<size_t>(size));
  }
}

bool BecomeUser(uid_t uid, gid_t gid) {
  return uid == geteuid() ||
         (setsid() >= 0 && setgroups(0, nullptr) == 0 && setgid(gid) == 0 && setuid(uid) == 0);
}

}  // namespace

Result<GitProcess> GitProcess::For(const std::string& git_directory) {
  struct stat attr{};
  if (stat(git_directory.c_str(), &attr) != 0) {
    return ErrnoStatus("cannot access " + git_directory, errno);
  }
  if (geteuid() != 0 && geteuid() != attr.st_uid) {
    return Status::InvalidArgument(git_directory + " belongs to uid " +
                                   std::to_string(attr.st_uid) +
                                   "; run the command as that user or as root");
  }
  const passwd* const owner = getpwuid(attr.st_uid);
  return GitProcess(git_directory, attr.st_uid, owner != nullptr ? owner->pw_gid : attr.st_gid);
}

Result<std::string> GitProcess::Run(const std::vector<std::string>& arguments,
                                    const std::string& input, const std::string& worktree) const {
  std::vector<std::string> words{"git", "-C", directory_ + "/" + worktree, "--git-dir=."};
  for (const char* setting : {"core.hooksPath=/dev/null", "core.fsmonitor=false"}) {
    words.insert(words.end(), {"-c", setting});
  }
  words.insert(words.end(), arguments.begin(), arguments.end());
  const char* const search_path = std::getenv("PATH");
  std::vector<std::string> variables{
      std::string("PATH=") + (search_path != nullptr ? search_path : "/usr/bin:/bin"),
      "GIT_ALLOW_PROTOCOL=", "GIT_COMMITTER_NAME=kvfs-admin", "GIT_COMMITTER_EMAIL="};
  const std::vector<char*> argv = NullTerminated(&words);
  const std::vector<char*> envp = NullTerminated(&variables);

  // Files in memory, since pipes could fill up in both directions.
  const env::posix::UniqueFd in(memfd_create("git-input", MFD_CLOEXEC));
  const env::posix::UniqueFd out(memfd_create("git-output", MFD_CLOEXEC));
  const env::posix::UniqueFd errors(memfd_create("git-errors", MFD_CLOEXEC));
  const bool is_ready = in.valid() && out.valid() && errors.valid() &&
                        pwrite(in.get(), input.data(), input.size(), 0) == std::ssize(input);
  const pid_t pid = is_ready ? fork() : -1;
  if (pid < 0) {
    return ErrnoStatus("cannot run git", errno);
  }
  if (pid == 0) {
    if (dup2(in.get(), STDIN_FILENO) >= 0 && dup2(out.get(), STDOUT_FILENO) >= 0 &&
        dup2(errors.get(), STDERR_FILENO) >= 0 && BecomeUser(uid_, gid_)) {
      execvpe(argv[0], argv.data(), envp.data());
    }
    _exit(kExitCannotRun);
  }
  int status = -1;
  while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
  }
  if (status == 0) {
    return ContentOf(out);
  }
  if (WIFEXITED(status) && WEXITSTATUS(status) == kExitCannotRun) {
    return Status::IoError("cannot run git; install it, or add it to PATH");
  }
  return Status::IoError("`git " + arguments.front() + "` failed in " + directory_ + ": " +
                         std::string(Trim(ContentOf(errors))));
}

}  // namespace kvfs::tools
