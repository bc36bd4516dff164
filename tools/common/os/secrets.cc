#include "tools/common/os/secrets.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>

#include "kvcore/env/posix/unique_fd.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/common/os/text_input.h"

namespace kvfs::tools {
namespace {

constexpr mode_t kSecretMode = 0600;
constexpr size_t kMaxSecretBytes = 64u << 10;

// Everything `fd` has to give.
Result<std::string> ReadToEnd(int fd, const std::string& name) {
  std::string text;
  std::array<char, 4096> buffer;
  while (text.size() <= kMaxSecretBytes) {
    const ssize_t size = read(fd, buffer.data(), buffer.size());
    if (size == 0) {
      return text;
    }
    if (size > 0) {
      text.append(buffer.data(), static_cast<size_t>(size));
    } else if (errno != EINTR) {
      return ErrnoStatus("cannot read " + name, errno);
    }
  }
  return Status::InvalidArgument(name + " is too long to be a key");
}

Result<std::string> OutputOf(const std::string& command) {
  const std::string name = "the output of '" + command + "'";
  // The quotes around a program whose path has spaces are gone if it was given with -o.
  const bool is_program = access(command.c_str(), X_OK) == 0;
  FILE* const pipe = popen((is_program ? ShellWord(command) : command).c_str(), "re");
  if (pipe == nullptr) {
    return ErrnoStatus("cannot run '" + command + "'", errno);
  }
  Result<std::string> output = ReadToEnd(fileno(pipe), name);
  const int status = pclose(pipe);
  KVFS_RETURN_IF_ERROR(output.status());
  if (!WIFEXITED(status) || WEXITSTATUS(status) != 0) {
    Wipe(&*output);
    return Status::InvalidArgument("the encryption key command '" + command + "' failed");
  }
  return output;
}

Result<SecretKey> ParseSecretKey(std::string_view text) {
  KVFS_ASSIGN_OR_RETURN(const std::vector<TextLine> lines, SplitLines(text));
  return SecretKey::Parse(lines.size() == 1 && lines[0].words.size() == 1 ? lines[0].words[0]
                                                                          : text);
}

}  // namespace

Result<std::string> ReadSecretFile(const std::string& path) {
  prctl(PR_SET_DUMPABLE, 0);
  const env::posix::UniqueFd fd(open(ExpandHome(path).c_str(), O_RDONLY | O_CLOEXEC));
  struct stat attr {};
  if (fd.get() < 0 || fstat(fd.get(), &attr) != 0) {
    return ErrnoStatus("cannot read " + path, errno);
  }
  if ((attr.st_mode & 077) != 0) {
    return Status::InvalidArgument(path +
                                   " is accessible to other users; run chmod 600 on it, and "
                                   "replace the key if it may have leaked");
  }
  return ReadToEnd(fd.get(), path);
}

Status WriteSecretFile(const std::string& path, const std::string& text) {
  const env::posix::UniqueFd fd(
      open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, kSecretMode));
  if (fd.get() < 0) {
    return ErrnoStatus("cannot create " + path, errno);
  }
  const ssize_t written = write(fd.get(), text.data(), text.size());
  if (written != static_cast<ssize_t>(text.size()) || fsync(fd.get()) != 0) {
    const int error = written < 0 ? errno : EIO;
    unlink(path.c_str());
    return ErrnoStatus("cannot write " + path, error);
  }
  return Status::Ok();
}

Result<std::shared_ptr<const SecretKey>> LoadEncryptionKey(const KeySource& source) {
  if (!source.IsGiven()) {
    return std::shared_ptr<const SecretKey>();
  }
  if (!source.file.empty() && !source.command.empty()) {
    return Status::InvalidArgument(
        "both an encryption key file and a key command are set; use only one");
  }
  prctl(PR_SET_DUMPABLE, 0);
  KVFS_ASSIGN_OR_RETURN(std::string text, source.command.empty() ? ReadSecretFile(source.file)
                                                                 : OutputOf(source.command));
  const Result<SecretKey> key = ParseSecretKey(text);
  Wipe(&text);
  if (!key.ok()) {
    const std::string what =
        source.command.empty() ? source.file : "the output of '" + source.command + "'";
    return Status::InvalidArgument(what + " " + key.error().message() +
                                   "; create a key with `kvfs keygen --encryption FILE`");
  }
  return std::make_shared<const SecretKey>(*key);
}

}  // namespace kvfs::tools
