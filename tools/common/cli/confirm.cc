#include "tools/common/cli/confirm.h"

#include <unistd.h>

#include <cstdio>
#include <iostream>
#include <string>

#include "tools/common/cli/printable.h"
#include "tools/common/os/text_input.h"

namespace kvfs::tools {

bool CanAsk() { return isatty(STDIN_FILENO) != 0 && isatty(STDERR_FILENO) != 0; }

bool Confirm(std::string_view question, bool default_answer) {
  std::fflush(stdout);  // the question may refer to what was printed
  const std::string prompt = Printable(question) + (default_answer ? " [Y/n] " : " [y/N] ");
  for (std::string line; std::cerr << prompt && std::getline(std::cin, line);) {
    const std::string_view answer = Trim(line);
    if (answer.empty()) {
      return default_answer;
    }
    if (EqualsIgnoringCase(answer, "y") || EqualsIgnoringCase(answer, "yes")) {
      return true;
    }
    if (EqualsIgnoringCase(answer, "n") || EqualsIgnoringCase(answer, "no")) {
      return false;
    }
  }
  std::cerr << '\n';
  return false;
}

std::optional<char> AskForKey(std::string_view question, std::string_view keys) {
  std::fflush(stdout);
  for (std::string line; std::cerr << Printable(question) << ' ' && std::getline(std::cin, line);) {
    for (const char& key : keys) {
      if (EqualsIgnoringCase(Trim(line), std::string_view(&key, 1))) {
        return key;
      }
    }
  }
  std::cerr << '\n';
  return std::nullopt;
}

}  // namespace kvfs::tools
