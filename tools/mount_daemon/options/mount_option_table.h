// The options of `kvfs mount`: the words of -o and mount.conf, and the flags that stand for words.
#pragma once

#include <string>

#include "tools/common/cli/option_table.h"
#include "tools/mount_daemon/options/mount_options.h"

namespace kvfs::tools {

// The setters of both tables write to `options`. The words of the first are flags too.
OptionTable MountFlagTable(MountOptions* options);
OptionTable MountWordTable(MountOptions* options);

// Sets the option that `word` names. Fails with kNotFound if there is none.
Status SetMountOption(std::string_view word, MountOptions* options);
// Whether mount.conf may hold the option `name`.
bool IsRememberedOption(std::string_view name);
// Returns the part of `kvfs mount --help` that lists the words.
std::string MountWordsHelp();
// Returns all words, with "=" after those that take a value.
std::vector<std::string> MountWords();

}  // namespace kvfs::tools
