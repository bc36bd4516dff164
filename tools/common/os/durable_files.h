// Small configuration files and links. Each change is atomic, and survives a power cut once its
// function has returned. Paths are absolute, and a path has one writer at a time.
#pragma once

#include <sys/types.h>

#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

inline constexpr size_t kMaxSettingsBytes = 4U << 20;

// Fails with kNotFound only if the file does not exist, and with kInvalidArgument if it is larger
// than `max_bytes`, which is a number of MiB.
Result<std::string> ReadWholeFile(const std::string& path, size_t max_bytes = kMaxSettingsBytes);

// Create or replace `path`, by way of PATH.tmp.
Status ReplaceFile(const std::string& path, const std::string& text, mode_t mode);
Status ReplaceSymlink(const std::string& path, const std::string& target);

// Removes a file or link, if it exists.
Status RemoveFile(const std::string& path);

// Syncs the directory that holds `path`.
Status SyncParent(const std::string& path);

}  // namespace kvfs::tools
