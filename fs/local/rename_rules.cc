#include "fs/local/rename_rules.h"

#include "fs/local/staged_name.h"

namespace kvfs::fs {

Side SidePassedOn(ByteView from, ByteView to, Side side, Side exception) {
  if (const std::optional<StagedName> staged = ParseStagedName(from)) {
    const bool is_chosen = staged->stays_home || !staged->final_name.empty();
    return is_chosen ? side : Side::kNone;
  }
  // Otherwise a temporary name that was local once would keep all files made through it local.
  return exception == Side::kShared || to.starts_with(from) ? exception : Side::kNone;
}

bool IsBackupName(ByteView original, ByteView name) {
  if (!name.starts_with(original)) {
    return false;
  }
  const ByteView added = name.substr(original.size());
  // `sed -ie` takes the e for a suffix.
  return added == "e" || (!added.empty() && ByteView("~._-").contains(added.front()));
}

namespace trash {

bool IsTrash(ByteView path) {
  const size_t slash = path.rfind('/');
  const ByteView name = path.substr(slash + 1);
  // That of a home directory, of one user on a mount, or of one user in a trash for all.
  return name == "Trash" || name.starts_with(".Trash-") ||
         path.substr(0, slash).ends_with("/.Trash");
}

bool MayBeInfoName(ByteView name) { return name.contains(kInfoSuffix); }

}  // namespace trash
}  // namespace kvfs::fs
