// Which mount options mount.conf holds, and how they combine with the command line. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "kvcore/base/status.h"
#include "tools/mount_daemon/options/mount_options.h"

namespace kvfs::tools {

// Returns whether mount.conf may hold this option. It holds all but those that name keys or the
// data directory, turn authentication off, or apply only to a first or a standalone mount.
bool IsRememberable(std::string_view word);

// Returns the text of a mount.conf with those of `words` that it may hold.
std::string FormatRememberedOptions(const std::vector<std::string>& words);

// Adds the options in the text of a mount.conf to `options`, whose own take precedence. Fails with
// kInvalidArgument and the number of the line.
Status AddRememberedOptions(std::string_view text, MountOptions* options);

// Returns the text of a mount.conf with another value for an option, or without it if that is
// empty.
Result<std::string> WithOption(std::string_view text, std::string_view name,
                               std::string_view value);

}  // namespace kvfs::tools
