// What --help says of each command of kvfs-admin besides its own options: where it belongs, whom it
// asks, and how it is used.
#pragma once

#include <CLI/CLI.hpp>
#include <string>

#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Adds --json and the connection options. The program, each group and each command has them, all
// bound to `flags`, so they work at any position. Hidden connection options are still accepted.
void AddCommonOptions(AdminFlags* flags, bool is_shown, CLI::App* command);

// A command with others below it.
CLI::App* AddGroup(CLI::App* app, AdminFlags* flags, const std::string& name,
                   const std::string& about);

// Gives a command its place, the options that all have, and its examples, behind its footer.
// `words`: it and what stands before it, "keys add".
void Complete(const std::string& words, AdminFlags* flags, CLI::App* command);

}  // namespace kvfs::tools
