#include "fs/local/staged_name.h"

#include <climits>

#include "fs/model/own_names.h"

namespace kvfs::fs {

// A mark follows the final name, so that no rule for a suffix such as `-wal` applies.
Bytes FormatStagedName(ByteView stem, const StagedName& staged) {
  if (staged.stays_home) {
    return Bytes(stem) + "!";
  }
  const Bytes name = Bytes(stem) + "=" + staged.final_name + "=";
  return name.size() <= NAME_MAX ? name : Bytes(stem) + "==";
}

std::optional<StagedName> ParseStagedName(ByteView name) {
  const size_t mark = name.starts_with(kImportPrefix) ? name.find_first_of("=!") : ByteView::npos;
  if (mark == ByteView::npos) {
    return std::nullopt;
  }
  const ByteView rest = name.substr(mark + 1);
  if (name[mark] == '!') {
    return StagedName{.final_name = {}, .stays_home = true};
  }
  if (!rest.ends_with('=')) {
    return std::nullopt;
  }
  return StagedName{.final_name = Bytes(rest.substr(0, rest.size() - 1))};
}

}  // namespace kvfs::fs
