// The commands of kvfs and kvfs-admin, so that each program can point to the other. Neither links
// the other's definitions; tests/fuse/test_command_line.py checks these lists against --help.
#pragma once

#include <algorithm>
#include <string_view>

namespace kvfs::tools {

// Returns the program that has the top-level command `word`, or an empty view. Neither asks about
// a command that both have.
inline std::string_view ProgramWithCommand(std::string_view word) {
  const auto is_one_of = [word](std::initializer_list<std::string_view> commands) {
    return std::ranges::contains(commands, word);
  };
  if (is_one_of({"adopt",   "cache",    "clone",   "disable", "enable",  "events",
                 "evict",   "history",  "import",  "invite",  "local",   "machines",
                 "missing", "mount",    "pause",   "pin",     "rebuild", "resume",
                 "rewind",  "snapshot", "sync",    "tokens",  "tunnel",  "ui",
                 "umount",  "unpin",    "resolve", "space",   "undo",    "vault"})) {
    return "kvfs";
  }
  if (is_one_of(
          {"abort",          "apply",   "backup",      "backups",    "bench",     "checkpoint",
           "config",         "engine",  "explain",     "export",     "fsck",      "gc",
           "hints",          "keygen",  "keys",        "kv",         "log-level", "members",
           "metrics",        "plan",    "profile",     "quota",      "recover",   "repair",
           "replace",        "restore", "ring",        "rotate-key", "salvage",   "scrub",
           "support-bundle", "top",     "trace",       "transfers",  "trash",     "verify",
           "wait-converged", "clients", "maintenance", "ok-to-stop"})) {
    return "kvfs-admin";
  }
  return {};
}

}  // namespace kvfs::tools
