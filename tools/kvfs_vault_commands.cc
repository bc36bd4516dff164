#include "tools/kvfs_vault_commands.h"

namespace kvfs::tools {
namespace {

constexpr char kVaultPlaceHelp[] = "DIRECTORY, USER@HOST:DIRECTORY or sftp://USER@HOST:PORT/PATH";

constexpr char kVaultAddFooter[] = R"(Examples:
  kvfs vault add me@vps.example.org:kvfs
  kvfs vault add /media/me/usb/kvfs

Run it on each machine. The first one creates the vault, and shows its recovery
phrase once. ssh must log in without a question. To change --keep, run it again.

Exit codes: 0 success, 1 failure, 2 added, but the first upload has not ended.)";

constexpr char kVaultCheckFooter[] =
    "Exit codes: 0 success, 1 failure, 2 it found damage, or a vault is incomplete.";

constexpr char kRecoverFooter[] = R"(Examples:
  kvfs recover me@vps.example.org:kvfs ~/Documents
  kvfs recover --trial me@vps.example.org:kvfs
  kvfs recover --at yesterday --only taxes/2026 /media/me/usb/kvfs ~/found

The command reads the recovery phrase from standard input. It writes plain
files, and never changes the vault. It keeps its index in $TMPDIR or /var/tmp.
The same command continues a recovery that was interrupted.

Exit codes: 0 success, 1 failure, 2 some files or changes are missing.)";

// As from a variable that is not set. It must not stand for the latest state, or for all files.
std::string RefuseEmpty(const std::string& value) { return value.empty() ? "it is empty" : ""; }

}  // namespace

void AddVaultCommands(CLI::App* app, VaultFlags* flags, RecoverFlags* recover,
                      CommandActions* actions) {
  CLI::App* const vault =
      app->add_subcommand("vault", "Sync and keep a copy through storage that cannot read it");
  vault->require_subcommand(1);
  CLI::App* const add = vault->add_subcommand("add", "Create a vault, or use an existing one");
  add->footer(kVaultAddFooter)->add_option("PLACE", flags->place, kVaultPlaceHelp)->required();
  add->add_option("--phrase-file", flags->phrase_file,
                  "Write a new vault's phrase to this new file")
      ->type_name("FILE");
  add->add_option("--keep", flags->keep, "Keep a state of each day for so long (default: 30d)")
      ->type_name("PERIOD");
  (*actions)[add] = [flags] { return AddVault(*flags); };

  CLI::App* const check = vault->add_subcommand("check", "Read all vaults, and repair them");
  check->footer(kVaultCheckFooter)
      ->add_flag("--tidy", flags->tidies,
                 "Also free space now; a full vault gives up its oldest states");
  (*actions)[check] = [flags] { return CheckVaults(*flags); };

  CLI::App* const remove = vault->add_subcommand("remove", "Stop using a vault; its files stay");
  remove->add_option("PLACE", flags->place, "As `kvfs status` shows it")->required();
  (*actions)[remove] = [flags] { return RemoveVault(*flags); };
  for (CLI::App* const command : {add, check, remove}) {
    command->add_option("MOUNTPOINT", flags->mountpoint,
                        "The folder (default: the current or the only kvfs mount)");
  }

  CLI::App* const back = app->add_subcommand("recover", "Get the files back from a vault");
  back->footer(kRecoverFooter)->add_option("PLACE", recover->place, kVaultPlaceHelp)->required();
  back->add_option("DIRECTORY", recover->directory, "An empty or new directory for the files");
  back->add_flag("--trial", recover->is_trial, "Only read everything, to prove that it works");
  back->add_flag("--list", recover->lists, "Only list the last state of each day");
  back->add_option("--at", recover->at, "Recover the last state up to this time")
      ->type_name("TIME")
      ->check(RefuseEmpty)
      ->excludes("--list");
  back->add_option("--only", recover->only, "Recover only this file or directory of the folder")
      ->type_name("PATH")
      ->check(RefuseEmpty)
      ->excludes("--list");
  back->add_option("--distrust", recover->distrusted,
                   "Of two machines that have removed each other, the one to ignore")
      ->type_name("MACHINE");
  (*actions)[back] = [recover] { return Recover(*recover); };
}

}  // namespace kvfs::tools
