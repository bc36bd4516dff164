#include "tools/mount/every_folder.h"

#include <cstdio>
#include <set>

#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

// A mount that does not answer is kept, so that the command reports it.
bool IsKnownToBeOtherThanLocalFirst(const std::string& folder) {
  const Result<std::string> store = StoreOfFile(folder);
  const Result<bool> is_local_first = store.ok() ? IsLocalFirst(*store) : store.status();
  return is_local_first.ok() && !*is_local_first;
}

}  // namespace

Result<int> OnEveryFolder(const std::string& name, const std::string& named, Folders wanted,
                          const FolderCommand& command) {
  if (!named.empty() || !IsOutsideOfSeveralMounts()) {
    return command(named);
  }
  std::vector<std::string> folders = OwnMountPoints();
  if (wanted == Folders::kLocalFirst) {
    std::erase_if(folders, IsKnownToBeOtherThanLocalFirst);
  }
  if (folders.empty()) {
    return command(named);
  }
  std::set<int> codes;
  for (const std::string& folder : folders) {
    if (folder != folders.front()) {
      PrintLine("");
    }
    PrintLine(folder + ":");
    std::fflush(stdout);
    const Result<int> code = command(folder);
    if (!code.ok()) {
      PrintError("kvfs " + name, code.status().message());
    }
    codes.insert(code.ok() ? *code : kExitFailed);
  }
  return codes.contains(kExitFailed) ? kExitFailed : *codes.rbegin();
}

}  // namespace kvfs::tools
