// The command line of `kvfs vault` and `kvfs recover`.
#pragma once

#include "tools/command_actions.h"
#include "tools/mount/recover_command.h"
#include "tools/mount/vault_command.h"

namespace kvfs::tools {

// Adds the commands to `app`, whose options then point to the flags.
void AddVaultCommands(CLI::App* app, VaultFlags* flags, RecoverFlags* recover,
                      CommandActions* actions);

}  // namespace kvfs::tools
