// The options of the `kvfs-admin kv` commands.
#pragma once

#include <CLI/CLI.hpp>
#include <string>

#include "tools/admin/commands/cluster/kv_commands.h"

namespace kvfs::tools {

inline void AddKvPartitionKey(CLI::App* command, KvFlags* flags) {
  command->add_option("PK", flags->pk, "Partition key: text, 0xHEX or dir:INODE")->required();
}

inline void AddKvItemKey(CLI::App* command, KvFlags* flags) {
  AddKvPartitionKey(command, flags);
  command->add_option("CK", flags->ck, "Clustering key: text or 0xHEX")->required();
}

inline void AddKvReadOptions(CLI::App* command, KvFlags* flags) {
  command
      ->add_option("-r,--level", flags->level,
                   "Replicas that must answer: a number, or one, local-quorum, quorum, each-quorum "
                   "or all (default: quorum)")
      ->type_name("R");
}

// Callbacks set the optional flags, because CLI11 takes an empty argument for a missing one.
inline void AddKvWriteOptions(CLI::App* command, KvFlags* flags) {
  command
      ->add_option("-w,--level", flags->level,
                   "Replicas that must store the change: a number, or one, local-quorum, quorum, "
                   "each-quorum or all (default and minimum: quorum)")
      ->type_name("W");
  command
      ->add_option_function<std::string>(
          "--context", [flags](const std::string& text) { flags->context = text; },
          "Replace only the versions that this context from `kv get` names, or `none`; "
          "the others stay as siblings (default: replace all)")
      ->type_name("CONTEXT");
  command
      ->add_flag("--if-unchanged", flags->if_unchanged,
                 "Fail unless the item has exactly the versions of --context")
      ->needs("--context");
  command->add_flag("--force", flags->force,
                    "Allow changing the filesystem's own items; this can destroy files");
}

inline void AddKvGetOptions(CLI::App* command, KvFlags* flags) {
  AddKvItemKey(command, flags);
  AddKvReadOptions(command, flags);
  command->add_flag("--versions", flags->shows_versions,
                    "Show the vector clock and the context, also of an item without siblings");
  command->add_flag("--raw", flags->is_raw, "Print the value without a newline; fail on siblings")
      ->excludes("--versions");
}

inline void AddKvPutOptions(CLI::App* command, KvFlags* flags) {
  AddKvItemKey(command, flags);
  command->add_option_function<std::string>(
      "VALUE", [flags](const std::string& text) { flags->value = text; },
      "Value to write, of up to 1 MiB");
  command->add_option("--file", flags->file, "Read the value from this file; - is standard input")
      ->type_name("FILE");
  AddKvWriteOptions(command, flags);
}

inline void AddKvDeleteOptions(CLI::App* command, KvFlags* flags) {
  AddKvItemKey(command, flags);
  AddKvWriteOptions(command, flags);
}

inline void AddKvScanOptions(CLI::App* command, KvFlags* flags) {
  AddKvPartitionKey(command, flags);
  command->add_option("--begin", flags->begin, "Start at this clustering key")->type_name("CK");
  command->add_option("--end", flags->end, "Stop before this clustering key")->type_name("CK");
  command->add_option("--limit", flags->limit,
                      "Maximum number of items, up to 10000 (default: 100)");
  AddKvReadOptions(command, flags);
}

}  // namespace kvfs::tools
