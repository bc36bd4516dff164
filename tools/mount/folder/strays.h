// Files that were saved into a marked folder while it was not mounted. Only root can do that.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tools/mount_daemon/options/folder_mark.h"
#include "tools/mount_daemon/options/mount_checks.h"

namespace kvfs::tools {

class Strays {
 public:
  // Call it before the mount. Returns nothing if there are none. Fails if they have to stay hidden
  // this time.
  static Result<std::optional<Strays>> Find(const MountPlaces& places);

  // Moves them into the mount, where they replace nothing. One that fails stays where it is.
  Status BringIn() const;

 private:
  Strays(std::string folder, BareFolder bare, std::vector<std::string> names)
      : folder_(std::move(folder)), bare_(std::move(bare)), names_(std::move(names)) {}

  std::string folder_;
  BareFolder bare_;
  std::vector<std::string> names_;  // sorted
};

}  // namespace kvfs::tools
