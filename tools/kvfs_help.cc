#include "tools/kvfs_help.h"

#include <array>
#include <format>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "tools/common/cli/help.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

struct EverydayCommand {
  std::string_view heading;
  std::string_view name;
};

constexpr std::string_view kSetUp = "Set up";
constexpr std::string_view kLook = "See how things are";
constexpr std::string_view kPutRight = "Put things right";

// Each is listed with its own description. The help must stay within 24 lines.
constexpr auto kEveryday = std::to_array<EverydayCommand>({
    {.heading = kSetUp, .name = "adopt"},
    {.heading = kSetUp, .name = "invite"},
    {.heading = kSetUp, .name = "join"},
    {.heading = kSetUp, .name = "vault"},
    {.heading = kLook, .name = "status"},
    {.heading = kLook, .name = "machines"},
    {.heading = kLook, .name = "space"},
    {.heading = kLook, .name = "ui"},
    {.heading = kPutRight, .name = "undo"},
    {.heading = kPutRight, .name = "history"},
    {.heading = kPutRight, .name = "conflicts"},
    {.heading = kPutRight, .name = "resolve"},
    {.heading = kPutRight, .name = "remove"},
    {.heading = kPutRight, .name = "recover"},
});

constexpr char kShortFooter[] = R"(
Example: kvfs adopt ~/Documents
`kvfs help undo` explains one. `kvfs help all` has mount, pin and the rest.
)";

class ShortHelpFormatter final : public CLI::FormatterBase {
 public:
  std::string make_help(const CLI::App* app, std::string /*name*/,
                        CLI::AppFormatMode /*mode*/) const override {
    std::string text = app->get_description() + "\nUsage: kvfs COMMAND ...\n\n";
    std::string_view heading;
    for (const EverydayCommand& everyday : kEveryday) {
      const auto is_named = [&](const CLI::App* one) { return one->get_name() == everyday.name; };
      for (const CLI::App* command : app->get_subcommands(is_named)) {
        if (std::exchange(heading, everyday.heading) != everyday.heading) {
          text += std::format("{}:\n", heading);
        }
        text += std::format("  {:<11}{}\n", everyday.name, command->get_description());
      }
    }
    return text + kShortFooter;
  }
};

}  // namespace

void UseShortHelp(CLI::App* app) { app->formatter(std::make_shared<ShortHelpFormatter>()); }

bool AnswerHelpAll(const CLI::App& app, int argc, const char* const* argv) {
  std::span<const char* const> words(argv, static_cast<size_t>(argc));
  // As in ParseCommandLine().
  const bool only_parses = words.size() > 1 && std::string_view(words[1]) == "--parse-only";
  words = words.subspan(only_parses ? 1 : 0);
  if (words.size() != 3 || std::string_view(words[1]) != "help" ||
      std::string_view(words[2]) != "all") {
    return false;
  }
  if (!only_parses) {
    PrintRaw(HelpFormatter().make_help(&app, app.get_name(), CLI::AppFormatMode::Normal));
  }
  return true;
}

}  // namespace kvfs::tools
