#include "tools/care_commands.h"

#include "tools/admin/commands/cluster/keys_commands.h"

namespace kvfs::tools {

void AddEncryptionKey(CLI::App* sub, AdminFlags* flags) {
  sub->add_option("--encryption-key", flags->encryption.file,
                  "Key file of an encrypted data directory")
      ->type_name("FILE");
  sub->add_option("--encryption-key-command", flags->encryption.command,
                  "Read the encryption key from the output of COMMAND")
      ->type_name("COMMAND");
}

void CareCommands::AddBackups(const Adder& add) {
  add("backup", "Back up a directory tree to a repository", [this](CLI::App* sub) {
    sub->add_option("PATH", backup_.path, "Mount point, or a directory below it")->required();
    sub->add_option(
           "REPOSITORY", backup_.repository,
           "Directory that holds the backups, preferably on another disk; created on first use")
        ->required();
    sub->add_option("--name", backup_.name, "Backup name (default: the current time in UTC)")
        ->type_name("NAME");
    sub->add_flag("--unencrypted", backup_.plain, "Also back up an encrypted store");
    sub->footer(
        "The backup shows one point in time. It reads only files that changed\nsince the last "
        "backup, and writes only data that the repository lacks.\nAfter Ctrl-C or a crash, run "
        "the same command again to resume."
        "\n\nThe backup is not encrypted, so an encrypted store needs --unencrypted.");
    return Run([this] { return BackupCommand(*flags_, backup_); });
  });
  add("restore", "Restore a backup into a directory", [this](CLI::App* sub) {
    sub->add_option("REPOSITORY", backup_.repository, "Directory that holds the backups")
        ->required();
    sub->add_option("DIRECTORY", backup_.path, "New or empty target directory, on any filesystem")
        ->required();
    sub->add_option("--name", backup_.name, "Backup to restore (default: the latest)")
        ->type_name("NAME");
    sub->footer(
        "Every chunk is checked against its SHA-256. Files with damaged content\nare listed, and "
        "the exit code is then 2. After Ctrl-C or a crash, run\nthe same command again to "
        "resume.");
    return Run([this] { return RestoreCommand(*flags_, backup_); });
  });
  add("backups", "List, verify or remove backups", [this](CLI::App* sub) {
    sub->add_option("REPOSITORY", backup_.repository, "Directory that holds the backups")
        ->required();
    sub->add_flag("--verify", backup_.verify, "Read all backups and verify their checksums");
    sub->add_option("--remove", backup_.remove,
                    "Remove this backup and the data that no other backup needs")
        ->type_name("NAME");
    return Run([this] { return BackupsCommand(*flags_, backup_); });
  });
  add("export", "Write the files of an unmounted store to a directory", [this](CLI::App* sub) {
    sub->add_option("DATA_DIR", flags_->store, "Data directory that is not in use")->required();
    sub->add_option("OUT", path_, "New or empty target directory, on any filesystem")->required();
    AddEncryptionKey(sub, flags_);
    sub->footer(
        "Needs neither FUSE nor a network, and does not change the store. Unsent\nchanges, "
        "machine-local files and all versions of a conflict are included.\nFiles that are "
        "damaged or not on this machine are listed and left out,\nand the exit code is then "
        "2.");
    return Run([this] { return ExportCommand(*flags_, path_); });
  });
}

void CareCommands::AddKeyCommands(const Adder& add) {
  add("keygen", "Create a key pair and print its public key", [this](CLI::App* sub) {
    sub->add_option("FILE", path_, "Key file to create, readable only by its owner")->required();
    sub->add_flag("--encryption", for_encryption_,
                  "Create an encryption key for a data directory instead");
    return Run([this] {
      return for_encryption_ ? EncryptionKeygenCommand(*flags_, path_)
                             : KeygenCommand(*flags_, path_);
    });
  });
  add("rotate-key", "Change the key of an encrypted data directory, mounted or not",
      [this](CLI::App* sub) {
        AddEncryptionKey(sub, flags_);
        sub->add_option("--new-key", new_key_.file, "File that holds the new key")
            ->type_name("FILE");
        sub->add_option("--new-key-command", new_key_.command,
                        "Read the new key from the output of COMMAND")
            ->type_name("COMMAND");
        return Run([this] { return RotateKeyCommand(*flags_, new_key_); });
      });
}

void CareCommands::AddScrub(const Adder& add) {
  add("scrub", "Read and verify all stored data on every machine", [this](CLI::App* sub) {
    sub->add_option("--from", scrub_.from,
                    "Resume from the position that an interrupted scrub printed")
        ->type_name("NODE/PLACE");
    sub->add_flag("--skip-files", scrub_.skip_files,
                  "Check only live data, not every byte of the engine's files");
    return Run([this] { return ScrubCommand(*flags_, scrub_); });
  });
}

}  // namespace kvfs::tools
