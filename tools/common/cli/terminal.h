// What people see on a terminal, and programs that read the same do not: colours, and a line that
// says how far a long command is.
#pragma once

#include <cstdint>
#include <cstdio>
#include <string>
#include <string_view>

namespace kvfs::tools {

// The Print functions escape what a terminal would act on (printable.h). Use them for all output
// that may contain a name, a path or an option value, except JSON.

// To standard output: in colour if that is a terminal and NO_COLOR is not set.
void PrintText(const std::string& text);

// Prints one line to standard output and appends the newline. Newlines in `line` are escaped.
void PrintLine(std::string_view line);

// Formats one line as printf does and appends the newline. Newlines in the arguments are escaped.
[[gnu::format(printf, 2, 3)]] void PrintLine(std::FILE* stream, const char* format, ...);

// Prints "PROGRAM: MESSAGE" to standard error. Further lines of the message are indented, so that
// a name with a newline cannot pass for a message of its own.
void PrintError(std::string_view program, std::string_view message);

// Prints output that scripts read. It is escaped only if standard output is a terminal.
void PrintRaw(std::string_view text);

// Tables with their heads, states of nodes and warnings marked. Control characters are escaped.
std::string Coloured(std::string_view text);

// "31 %, RATE, 4 min left", after so many seconds; a `part` below 0 is not known.
std::string ProgressText(double part, const std::string& rate, double seconds);
// The same with "120 MiB/s"; a whole of 0 is not known.
std::string ProgressText(uint64_t done, uint64_t whole, uint64_t bytes, double seconds);

// On standard error, written over again and again; nothing where that is no terminal.
class ProgressLine {
 public:
  ProgressLine();
  ~ProgressLine();
  ProgressLine(const ProgressLine&) = delete;
  ProgressLine& operator=(const ProgressLine&) = delete;

  bool is_watched() const { return is_watched_; }
  void Show(const std::string& text);
  void Clear();

 private:
  const bool is_watched_;
  bool has_shown_ = false;
};

}  // namespace kvfs::tools
