#include "fs/history/restore/past_directory.h"

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <set>
#include <vector>

#include "fs/model/groups.h"
#include "fs/model/inode_store.h"
#include "fs/model/own_names.h"
#include "fs/subtrees/trash.h"

namespace kvfs::fs::history {

bool NameRange::Admits(ByteView name) const {
  const auto lower = [](unsigned char c) { return std::tolower(c); };
  return name > after && std::ranges::contains_subrange(name, contains, {}, lower, lower);
}

Task<Errno> ListPastDirectory(PastTree* tree, Bytes path, const NameRange* range,
                              PastEntries* entries) {
  const std::vector<Bytes> steps = SplitPath(path);
  KVFS_CO_ASSIGN_OR_RETURN(const auto chain, co_await tree->Resolve(steps));
  const PastFile& directory = chain.back();
  if (chain.size() <= steps.size() || !directory.is_directory()) {
    co_return Errno(ENOENT);
  }
  std::set<Bytes> names;
  const auto listed = co_await tree->AddNames(&directory, &names);
  if (!listed.ok()) {
    co_return listed.error();
  }
  // No rewind restores these.
  std::erase_if(names, [](const Bytes& name) { return name.starts_with(kFormerPrefix); });
  if (directory.origin.ino == kRootIno) {
    names.erase(Bytes(kSnapshotsName));
    names.erase(Bytes(kTrashName));
  }

  size_t added = 0;
  for (auto name = names.begin(); name != names.end() && added < range->limit; ++name) {
    if (!range->Admits(*name)) {
      continue;
    }
    const auto file = co_await tree->Find(&directory, *name);
    if (!file.ok() && file.error() != Errno(ENODATA)) {
      co_return file.error();
    }
    if (file.ok() && !file->has_value()) {
      continue;  // the directory had the name only at another time
    }
    PastEntry entry;
    if (file.ok()) {
      const pb::Inode& record = (*file)->source.record;
      entry = {.mode = record.mode(),
               .size = record.size(),
               .mtime_seconds = GetTime(record.mtime()).seconds};
    }
    entries->insert_or_assign(*name, entry);
    ++added;
  }
  co_return Errno();
}

}  // namespace kvfs::fs::history
