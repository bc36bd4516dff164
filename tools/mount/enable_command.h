// `kvfs enable` and `kvfs disable`: hand a mount to systemd, so that it outlasts logouts and
// reboots. Root's mounts go to the system's service manager, and a user's to the user's.
#pragma once

#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// Enables a unit that repeats the mount, and remounts through it. A failure undoes all steps.
Status Enable(const std::string& mountpoint);

// Disables the unit. A filesystem that is mounted stays so. Fails with kNotFound if there is none.
Status Disable(const std::string& mountpoint);

// Returns whether fstab or a unit names the mount point.
bool IsStartedAtBoot(const std::string& mountpoint);
// Enables a new mount where systemd can take it over, and otherwise says what to do after a reboot.
void EnableIfPossible(const std::string& mountpoint, bool is_wanted);

// Returns the line with which other commands point to `kvfs enable`.
std::string EnableAdvice(const std::string& mountpoint);

}  // namespace kvfs::tools
