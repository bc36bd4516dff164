#include "tools/page/command_table.h"

#include <algorithm>
#include <array>
#include <cassert>
#include <cctype>
#include <cstdint>
#include <ranges>
#include <string_view>

namespace kvfs::tools {
namespace {

enum class Effect : uint8_t { kReads, kChanges, kChangesUnlessDryRun };

struct CommandRow {
  std::string_view name;
  // PATH stands before the options, so that none can take it for its value.
  std::string_view words;
  Effect effect = Effect::kReads;
  bool follows_symlink = true;
};

constexpr auto kCommandRows = std::to_array<CommandRow>({
    {"status", "status PATH --json"},
    {"changes", "history PATH --json --groups --limit=VALUE"},
    {"versions", "history PATH --json --limit=50", Effect::kReads, false},
    {"conflicts", "conflicts PATH --json"},
    {"diff", "resolve PATH --diff"},
    {"merged", "resolve PATH --merge --print"},
    {"space", "space PATH --json"},
    {"undo", "undo PATH --json --yes --id=VALUE", Effect::kChangesUnlessDryRun},
    {"restore", "rewind PATH --json --at=VALUE", Effect::kChangesUnlessDryRun, false},
    {"keep", "resolve PATH --keep --json", Effect::kChangesUnlessDryRun},
    {"keep-both", "resolve PATH --keep-both --json", Effect::kChangesUnlessDryRun, false},
    {"merge", "resolve PATH --merge --json", Effect::kChangesUnlessDryRun},
    {"newest", "resolve PATH --newest --json", Effect::kChangesUnlessDryRun, false},
    {"git", "resolve PATH --git --json", Effect::kChangesUnlessDryRun},
    {"pin", "pin PATH --json", Effect::kChanges},
    {"unpin", "unpin PATH --json", Effect::kChanges},
    {"evict", "evict PATH --json", Effect::kChanges},
    {"pause", "pause PATH", Effect::kChanges},
    {"resume", "resume PATH", Effect::kChanges},
    {"invite", "invite PATH", Effect::kChanges},
    {"invite-read-only", "invite PATH --read-only", Effect::kChanges},
    {"remove", "remove VALUE PATH", Effect::kChanges},
    {"remove-running", "remove VALUE PATH --force", Effect::kChanges},
});

// An option without its value would take the next word, and a word with a dash first is an option.
bool IsHarmlessValue(std::string_view value) {
  const auto is_plain = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 || std::string_view("-+:.").contains(c);
  };
  return !value.empty() && !value.starts_with('-') && std::ranges::all_of(value, is_plain);
}

}  // namespace

Result<PageCommand> PageCommandFor(const CommandRequest& request) {
  constexpr std::string_view kValue = "VALUE";
  assert(request.path.starts_with('/'));
  const auto* const row = std::ranges::find(kCommandRows, request.name, &CommandRow::name);
  if (row == kCommandRows.end()) {
    return Status::InvalidArgument("the page has no command '" + request.name + "'");
  }
  if (row->words.contains(kValue) ? !IsHarmlessValue(request.value) : !request.value.empty()) {
    return Status::InvalidArgument(request.name + " does not take '" + request.value + "'");
  }
  if (request.is_dry_run && row->effect != Effect::kChangesUnlessDryRun) {
    return Status::InvalidArgument(request.name + " has no dry run");
  }
  if (!request.plan.empty() &&
      (row->effect != Effect::kChangesUnlessDryRun || !IsHarmlessValue(request.plan))) {
    return Status::InvalidArgument(request.name + " does not take the plan '" + request.plan + "'");
  }

  PageCommand command{.makes_changes = row->effect != Effect::kReads && !request.is_dry_run,
                      .prints_json = row->words.contains("--json"),
                      .follows_symlink = row->follows_symlink};
  for (const auto part : std::views::split(row->words, ' ')) {
    std::string word{std::string_view(part)};
    if (word == "PATH") {
      word = request.path;
    } else if (word.ends_with(kValue)) {
      word.replace(word.size() - kValue.size(), kValue.size(), request.value);
    }
    command.arguments.push_back(word);
  }
  if (!request.plan.empty()) {
    command.arguments.push_back("--plan=" + request.plan);
  }
  if (request.is_dry_run) {
    command.arguments.emplace_back("--dry-run");
  }
  return command;
}

}  // namespace kvfs::tools
