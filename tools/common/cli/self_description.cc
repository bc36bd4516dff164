#include "tools/common/cli/self_description.h"

#include <cstdio>
#include <functional>
#include <string_view>
#include <vector>

#include "tools/common/cli/help.h"

namespace kvfs::tools {
namespace {

std::vector<const CLI::App*> CommandsOf(const CLI::App& app) {
  std::vector<const CLI::App*> commands;
  for (const CLI::App* command : app.get_subcommands(nullptr)) {
    if (!command->get_name().empty()) {  // else a group of options
      commands.push_back(command);
    }
  }
  return commands;
}

// Those of its groups included.
std::vector<const CLI::Option*> OptionsOf(const CLI::App& app) {
  std::vector<const CLI::Option*> options;
  for (const CLI::Option* option : app.get_options()) {
    options.push_back(option);
  }
  for (const CLI::App* group : app.get_subcommands(nullptr)) {
    if (group->get_name().empty()) {
      const auto more = OptionsOf(*group);
      options.insert(options.end(), more.begin(), more.end());
    }
  }
  return options;
}

// "-f", "--foreground".
std::vector<std::string> NamesOf(const CLI::Option& option) {
  std::vector<std::string> names;
  for (const std::string& name : option.get_snames()) {
    names.push_back("-" + name);
  }
  for (const std::string& name : option.get_lnames()) {
    names.push_back("--" + name);
  }
  return names;
}

// Each command with its words: "kv get".
void ForEachCommand(const CLI::App& app, const std::string& words,
                    const std::function<void(const CLI::App&, const std::string&)>& take) {
  take(app, words);
  for (const CLI::App* command : CommandsOf(app)) {
    ForEachCommand(*command, words + " " + command->get_name(), take);
  }
}

// ---- roff ------------------------------------------------------------------

std::string Escaped(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (c == '\\') {
      out += "\\e";
    } else if (c == '-') {
      out += "\\-";
    } else if ((c == '.' || c == '\'') && (out.empty() || out.back() == '\n')) {
      out += std::string("\\&") + c;
    } else {
      out += c;
    }
  }
  return out;
}

// Text that is laid out already, as footers are.
std::string AsItIs(const std::string& text) {
  return text.empty() ? "" : ".PP\n.nf\n" + Escaped(text) + "\n.fi\n";
}

std::string OptionText(const CLI::Option& option) {
  std::string names;
  for (const std::string& name : NamesOf(option)) {
    names += (names.empty() ? "\\fB" : ", \\fB") + Escaped(name) + "\\fR";
  }
  if (names.empty()) {
    names = "\\fI" + Escaped(option.get_single_name()) + "\\fR";
  } else if (const std::string value = ValueName(option); !value.empty()) {
    names += " \\fI" + Escaped(value) + "\\fR";
  }
  return ".TP\n" + names + "\n" + Escaped(option.get_description()) + "\n";
}

std::string Synopsis(const CLI::App& app, const std::string& words) {
  std::string out = ".B " + Escaped(words) + "\n[\\fIOPTIONS\\fR]";
  for (const CLI::Option* option : OptionsOf(app)) {
    if (option->get_positional()) {
      const std::string name = "\\fI" + Escaped(option->get_single_name()) + "\\fR";
      out += " " + (option->get_required() ? name : "[" + name + "]");
    }
  }
  return out + (CommandsOf(app).empty() ? "" : " \\fICOMMAND\\fR ...") + "\n";
}

// Omits hidden options, and those that the page already lists for `program`.
std::string OptionTexts(const CLI::App& app, const CLI::App& program) {
  std::string out;
  for (const CLI::Option* option : OptionsOf(app)) {
    const bool is_common =
        &app != &program && program.get_option_no_throw(option->get_name()) != nullptr;
    out += option->get_group().empty() || is_common ? "" : OptionText(*option);
  }
  return out;
}

// ---- completion ------------------------------------------------------------

std::string FunctionName(const CLI::App& app) {
  std::string name = "_" + app.get_name();
  for (char& c : name) {
    c = c == '-' ? '_' : c;
  }
  return name;
}

// The lines of a shell's `case` that follow the words of the command line down to the command that
// is meant.
std::string PathCases(const CLI::App& app) {
  std::string out;
  ForEachCommand(app, "", [&](const CLI::App&, const std::string& words) {
    if (!words.empty()) {
      out += "      '" + words + "') at='" + words + "' ;;\n";
    }
  });
  return out;
}

// 'name:what it is' for zsh; apostrophes are quoted for the shell.
std::string Described(const std::string& name, const std::string& about) {
  std::string quoted;
  for (const char c : about) {
    quoted += c == '\'' ? "'\\''" : std::string(1, c == '\n' ? ' ' : c);
  }
  return " '" + name + ":" + quoted + "'";
}

std::string WordList(const std::vector<std::string>& words) {
  std::string list;
  for (const std::string& word : words) {
    list += " " + word;
  }
  return list;
}

}  // namespace

// Hyphenation is off (.nh), because it would split option names and paths.
std::string ManualPage(const CLI::App& app, const ManualFacts& facts) {
  std::string upper = app.get_name();
  for (char& c : upper) {
    c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
  }
  const std::string about = app.get_description();
  const size_t colon = about.find(": ");
  std::string out =
      ".TH " + upper + " " + std::to_string(facts.section) + " \"\" \"kvfs " + facts.version +
      "\" kvfs\n.nh\n.ad l\n.SH NAME\n" + Escaped(app.get_name()) + " \\- " +
      Escaped(colon == std::string::npos ? about : about.substr(colon + 2)) + "\n" +
      ".SH SYNOPSIS\n" + Synopsis(app, app.get_name()) + ".SH OPTIONS\n" + OptionTexts(app, app);
  bool has_commands = false;
  ForEachCommand(app, app.get_name(), [&](const CLI::App& command, const std::string& words) {
    if (&command == &app || !CommandsOf(command).empty()) {
      return;
    }
    out += has_commands ? "" : ".SH COMMANDS\n";
    has_commands = true;
    out += ".SS " + Escaped(words.substr(app.get_name().size() + 1)) + "\n" +
           Synopsis(command, words) + ".PP\n" + Escaped(command.get_description()) + ".\n" +
           OptionTexts(command, app) + AsItIs(command.get_footer());
  });
  if (!app.get_footer().empty()) {
    out += ".SH NOTES\n" + AsItIs(app.get_footer());
  }
  return out + ".SH SEE ALSO\n" + Escaped(facts.see_also) + "\n";
}

std::string BashCompletion(const CLI::App& app, const std::vector<std::string>& option_words) {
  const std::string name = FunctionName(app);
  std::string out = "# bash completion for " + app.get_name() + "\n" + name +
                    "() {\n  local cur=${COMP_WORDS[COMP_CWORD]} at='' i known=''\n"
                    "  for ((i = 1; i < COMP_CWORD; i++)); do\n"
                    "    case \"$at ${COMP_WORDS[i]}\" in\n" +
                    PathCases(app) + "    esac\n  done\n  case $at in\n";
  ForEachCommand(app, "", [&](const CLI::App& command, const std::string& words) {
    out += "    '" + words + "') known='";
    for (const CLI::App* below : CommandsOf(command)) {
      out += below->get_name() + " ";
    }
    for (const CLI::Option* option : OptionsOf(command)) {
      for (const std::string& one : NamesOf(*option)) {
        out += one + " ";
      }
    }
    out += "' ;;\n";
  });
  out += "  esac\n";
  if (!option_words.empty()) {
    out +=
        "  if [[ ${COMP_WORDS[COMP_CWORD-1]} == -o ]]; then\n"
        "    compopt -o nospace 2>/dev/null\n"
        "    COMPREPLY=($(compgen -P \"${cur%\"${cur##*,}\"}\" -W '" +
        WordList(option_words) + "' -- \"${cur##*,}\"))\n    return\n  fi\n";
  }
  return out +
         "  COMPREPLY=($(compgen -W \"$known\" -- \"$cur\"))\n"
         "  # Complete file names if the word is empty and only options could follow.\n"
         "  [[ -n $cur || ${known%% *} != -* ]] || COMPREPLY=()\n}\n"
         "complete -o default -F " +
         name + " " + app.get_name() + "\n";
}

std::string ZshCompletion(const CLI::App& app, const std::vector<std::string>& option_words) {
  std::string out = "#compdef " + app.get_name() +
                    "\nlocal at='' word\nlocal -a commands options\n"
                    "for word in ${words[2,CURRENT-1]}; do\n  case \"$at $word\" in\n" +
                    PathCases(app) + "  esac\ndone\ncase $at in\n";
  ForEachCommand(app, "", [&](const CLI::App& command, const std::string& words) {
    out += "  '" + words + "')\n    commands=(";
    for (const CLI::App* below : CommandsOf(command)) {
      out += Described(below->get_name(), below->get_description());
    }
    out += " )\n    options=(";
    for (const CLI::Option* option : OptionsOf(command)) {
      for (const std::string& one : NamesOf(*option)) {
        out += Described(one, option->get_description());
      }
    }
    out += " ) ;;\n";
  });
  out += "esac\n";
  if (!option_words.empty()) {
    out += "if [[ $words[CURRENT-1] == -o ]]; then\n  compset -P '*,'\n  compadd -S '' --" +
           WordList(option_words) + "\n  return\nfi\n";
  }
  return out +
         "if [[ $PREFIX == -* ]]; then\n  _describe -o option options\n"
         "elif (( $#commands )); then\n  _describe command commands\n"
         "else\n  _files\nfi\n";
}

bool DescribeItself(const CLI::App& app, const ManualFacts& facts, int argc,
                    const char* const* argv) {
  if (argc != 3 || std::string_view(argv[1]) != "--describe") {
    return false;
  }
  const std::string_view form = argv[2];
  const std::string text = form == "man"    ? ManualPage(app, facts)
                           : form == "bash" ? BashCompletion(app, facts.option_words)
                           : form == "zsh"  ? ZshCompletion(app, facts.option_words)
                                            : "";
  std::fputs(text.c_str(), stdout);
  return !text.empty();
}

}  // namespace kvfs::tools
