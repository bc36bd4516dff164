// Ubuntu confines fusermount3 with an AppArmor profile that allows only a few directories as mount
// points. All that the user sees of that is "Permission denied".
#pragma once

#include <string>

namespace kvfs::fs {

// Returns lines to append to the error of a failed mount at the canonical `mountpoint`, or nothing
// if the profile cannot be the cause.
std::string AppArmorAdvice(const std::string& mountpoint);

}  // namespace kvfs::fs
