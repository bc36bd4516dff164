#include "tools/common/cli/terminal.h"

#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>

#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"

namespace kvfs::tools {
namespace {

constexpr char kBold[] = "\033[1m";
constexpr char kGood[] = "\033[32m";
constexpr char kNotice[] = "\033[33m";
constexpr char kBad[] = "\033[1;31m";
constexpr char kPlain[] = "\033[0m";

struct Mark {
  std::string_view word;
  const char* colour;
};
constexpr Mark kMarks[] = {{"WARNING:", kBad},
                           {"note:", kNotice},
                           {"MISSING", kBad},
                           {"STOPPED WRITING", kBad},
                           {"READ-ONLY", kBad}};

// "NODE  ST  ZONE".
bool IsTableHead(std::string_view line) {
  const size_t begin = line.find_first_not_of(' ');
  return begin != std::string_view::npos && line.find("  ", begin) != std::string_view::npos &&
         std::isupper(static_cast<unsigned char>(line[begin])) != 0 &&
         std::none_of(line.begin(), line.end(),
                      [](unsigned char c) { return std::islower(c) != 0; });
}

// Where the state stands in "   2  UN  rack-1"; npos: the line is none of a node.
size_t PlaceOfState(std::string_view line) {
  size_t at = line.find_first_not_of(' ');
  if (at == std::string_view::npos || std::isdigit(static_cast<unsigned char>(line[at])) == 0) {
    return std::string_view::npos;
  }
  at = line.find_first_not_of(' ', std::min(line.find(' ', at), line.size()));
  constexpr std::string_view kFirst = "USDL";
  constexpr std::string_view kSecond = "NCJ";
  const bool is_state = at != std::string_view::npos && line.size() > at + 2 &&
                        line[at + 2] == ' ' && kFirst.find(line[at]) != kFirst.npos &&
                        kSecond.find(line[at + 1]) != kSecond.npos;
  return is_state ? at : std::string_view::npos;
}

std::string ColouredLine(std::string line) {
  if (IsTableHead(line)) {
    return kBold + line + kPlain;
  }
  if (const size_t at = PlaceOfState(line); at != std::string_view::npos) {
    const char* const colour = line[at] == 'U' ? kGood : line[at] == 'D' ? kBad : kNotice;
    return line.substr(0, at) + colour + line.substr(at, 2) + kPlain + line.substr(at + 2);
  }
  for (const Mark& mark : kMarks) {
    if (const size_t at = line.find(mark.word); at != std::string::npos) {
      return line.substr(0, at) + mark.colour + std::string(mark.word) + kPlain +
             line.substr(at + mark.word.size());
    }
  }
  return line;
}

}  // namespace

std::string Coloured(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const size_t end = std::min(text.find('\n'), text.size());
    out += ColouredLine(Printable(text.substr(0, end)));
    out += end < text.size() ? "\n" : "";
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return out;
}

void PrintText(const std::string& text) {
  const char* const no_colour = std::getenv("NO_COLOR");
  const bool is_plain =
      isatty(STDOUT_FILENO) == 0 || (no_colour != nullptr && no_colour[0] != '\0');
  std::fputs((is_plain ? PrintableLines(text) : Coloured(text)).c_str(), stdout);
}

void PrintLine(std::string_view line) { PrintText(Printable(line) + "\n"); }

void PrintLine(std::FILE* stream, const char* format, ...) {
  std::va_list arguments;
  va_start(arguments, format);
  char* line = nullptr;
  const int size = vasprintf(&line, format, arguments);
  va_end(arguments);
  if (size >= 0) {
    std::fprintf(stream, "%s\n", Printable({line, static_cast<size_t>(size)}).c_str());
    std::free(line);
  }
}

void PrintError(std::string_view program, std::string_view message) {
  std::string text = std::string(program) + ": " + PrintableLines(message);
  for (size_t at = text.find('\n'); at != std::string::npos; at = text.find('\n', at + 1)) {
    if (text.compare(at + 1, 2, "  ") != 0) {
      text.insert(at + 1, "  ");
    }
  }
  std::fprintf(stderr, "%s\n", text.c_str());
}

void PrintRaw(std::string_view text) {
  const std::string out = isatty(STDOUT_FILENO) != 0 ? PrintableLines(text) : std::string(text);
  std::fwrite(out.data(), 1, out.size(), stdout);
}

std::string ProgressText(double part, const std::string& rate, double seconds) {
  constexpr double kLeastPart = 0.001;  // before that it is a guess
  part = std::min(part, 1.0);
  const std::string done =
      part < 0 ? rate : std::to_string(static_cast<int>(part * 100)) + " %, " + rate;
  if (part < kLeastPart) {
    return done;
  }
  const auto left = static_cast<uint64_t>(seconds * (1 - part) / part) + 1;
  return done + ", " +
         (left < 90      ? std::to_string(left) + " s"
          : left < 5'400 ? std::to_string((left + 30) / 60) + " min"
                         : std::to_string((left + 1'800) / 3'600) + " h") +
         " left";
}

std::string ProgressText(uint64_t done, uint64_t whole, uint64_t bytes, double seconds) {
  const double part = whole == 0 ? -1 : static_cast<double>(done) / static_cast<double>(whole);
  const double rate = static_cast<double>(bytes) / std::max(seconds, 0.001);
  return ProgressText(part, FormatSize(static_cast<uint64_t>(rate)) + "/s", seconds);
}

ProgressLine::ProgressLine() : is_watched_(isatty(STDERR_FILENO) != 0) {}

ProgressLine::~ProgressLine() { Clear(); }

void ProgressLine::Show(const std::string& text) {
  if (is_watched_) {
    std::fprintf(stderr, "\r\033[K%s", Printable(text).c_str());
    std::fflush(stderr);
    has_shown_ = true;
  }
}

void ProgressLine::Clear() {
  if (has_shown_) {
    std::fputs("\r\033[K", stderr);
    has_shown_ = false;
  }
}

}  // namespace kvfs::tools
