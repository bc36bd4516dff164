#include "tools/mount/every_folder.h"

#include <cstdio>
#include <set>

#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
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

Result<int> RunAndCollect(const FolderCommand& command, const std::string& folder,
                          nlohmann::json* all) {
  JsonCollector collector;
  Result<int> code = command(folder);
  nlohmann::json one = collector.value();
  one["mountpoint"] = folder;
  if (!code.ok()) {
    one["error"] = code.status().message();
  }
  all->push_back(std::move(one));
  return code;
}

}  // namespace

Result<int> OnEveryFolder(const FolderRun& run, const FolderCommand& command) {
  if (!run.named.empty() || !IsOutsideOfSeveralMounts()) {
    return command(run.named);
  }
  std::vector<std::string> folders = OwnMountPoints();
  if (run.wanted == Folders::kLocalFirst) {
    std::erase_if(folders, IsKnownToBeOtherThanLocalFirst);
  }
  if (folders.empty()) {
    return command(run.named);
  }
  std::set<int> codes;
  nlohmann::json all = nlohmann::json::array();
  for (const std::string& folder : folders) {
    if (!run.json) {
      if (folder != folders.front()) {
        PrintLine("");
      }
      PrintLine(folder + ":");
      std::fflush(stdout);
    }
    const Result<int> code = run.json ? RunAndCollect(command, folder, &all) : command(folder);
    if (!code.ok()) {
      PrintError("kvfs " + run.name, code.status().message());
    }
    codes.insert(code.ok() ? *code : kExitFailed);
  }
  if (run.json) {
    PrintJson({{"folders", all}});
  }
  return codes.contains(kExitFailed) ? kExitFailed : *codes.rbegin();
}

}  // namespace kvfs::tools
