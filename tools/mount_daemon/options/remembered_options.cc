#include "tools/mount_daemon/options/remembered_options.h"

#include <algorithm>
#include <iterator>

#include "tools/common/os/text_input.h"
#include "tools/mount_daemon/options/mount_option_table.h"
#include "tools/mount_daemon/options/option_words.h"

namespace kvfs::tools {
namespace {

Status ParseRememberedLine(std::string_view line, MountOptions* saved) {
  KVFS_ASSIGN_OR_RETURN(const std::string word, ParseOptionLine(line));
  if (!IsRememberable(word)) {
    return Status::InvalidArgument("this file cannot hold the option " +
                                   std::string(OptionName(word)) +
                                   "; remove the line, and pass the option to `kvfs mount`");
  }
  return ParseMountOption(word, saved);
}

Result<std::vector<std::string>> ParseRememberedWords(std::string_view text) {
  KVFS_ASSIGN_OR_RETURN(const std::vector<TextLine> lines, SplitLines(text));
  MountOptions saved;
  for (const TextLine& line : lines) {
    if (const Status parsed = ParseRememberedLine(line.text, &saved); !parsed.ok()) {
      return parsed.Annotate("line " + std::to_string(line.number));
    }
  }
  if (saved.listen.empty()) {
    return Status::InvalidArgument("add a line listen=HOST:PORT");
  }
  return saved.words;
}

}  // namespace

bool IsRememberable(std::string_view word) {
  return IsRememberedOption(OptionName(word)) &&
         word.find_first_of("\r\n") == std::string_view::npos;
}

std::string FormatRememberedOptions(const std::vector<std::string>& words) {
  std::string text = "# Mount options that `kvfs mount` adds to those of its command line.\n";
  for (const std::string& word : words) {
    text += IsRememberable(word) ? QuoteOption(word) + "\n" : "";
  }
  return text;
}

Status AddRememberedOptions(std::string_view text, MountOptions* options) {
  KVFS_ASSIGN_OR_RETURN(std::vector<std::string> words, ParseRememberedWords(text));
  if (!options->join.empty()) {
    std::erase_if(words, [](const std::string& word) { return OptionName(word) == "join"; });
  }
  std::vector<std::string> given = options->words;
  std::vector<std::string> overrides;
  std::ranges::copy_if(given, std::back_inserter(overrides), IsRememberable);
  // Options that `kvfs invite` has just moved to the file no longer count as the command line's.
  // Otherwise `kvfs enable` would copy them, and they would override later edits of the file.
  if (overrides.size() <= words.size() &&
      std::equal(overrides.rbegin(), overrides.rend(), words.rbegin())) {
    std::erase_if(given, IsRememberable);
  } else {
    words.insert(words.end(), overrides.begin(), overrides.end());
  }
  options->join.clear();
  options->kernel.clear();
  for (const std::string& word : words) {
    KVFS_RETURN_IF_ERROR(ParseMountOption(word, options));
  }
  options->words = std::move(given);
  // An fstab line or a unit from before the invitation has to keep working.
  options->fuse.writeback = false;
  options->fuse.cache_readdir = false;
  UseOwnNode(options->listen, options);
  return Status::Ok();
}

Result<std::string> WithOption(std::string_view text, std::string_view name,
                               std::string_view value) {
  KVFS_ASSIGN_OR_RETURN(const std::vector<TextLine> lines, SplitLines(text));
  std::string changed(text);
  for (size_t i = lines.size(); i-- > 0;) {
    const std::string_view line = lines[i].text;
    if (const auto word = ParseOptionLine(line); word.ok() && OptionName(*word) == name) {
      changed.erase(line.data() - text.data(), line.size() + 1);
    }
  }
  changed += changed.ends_with('\n') ? "" : "\n";
  return value.empty() ? changed
                       : changed + QuoteOption(std::string(name) + "=" + std::string(value)) + "\n";
}

}  // namespace kvfs::tools
