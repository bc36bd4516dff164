#include "tools/mount/folder/lost_commits.h"

#include <algorithm>

#include "fs/model/keys.h"

namespace kvfs::tools {

void RecentFiles::Add(fs::InodeRef file) {
  constexpr size_t kMaxFiles = 64;
  std::erase(files_, file);
  files_.push_front(file);
  if (files_.size() > kMaxFiles) {
    files_.pop_back();
  }
}

std::optional<fs::InodeRef> InodeOfItem(ByteView pk, ByteView ck) {
  const std::optional<fs::Ino> home = fs::keys::HomeOfPk(pk);
  if (!home.has_value()) {
    return std::nullopt;
  }
  if (ck == fs::keys::Self()) {
    return fs::InodeRef{.ino = *home, .home = *home};
  }
  const std::optional<fs::Ino> ino = fs::keys::ParseOwner(ck);
  if (!ino.has_value() || (ck != fs::keys::Inode(*ino) && ck != fs::keys::Inline(*ino))) {
    return std::nullopt;
  }
  return fs::InodeRef{.ino = *ino, .home = *home};
}

std::vector<fs::InodeRef> InodesMentionedIn(ByteView damaged) {
  const size_t pk_bytes = fs::keys::DirectoryPk(fs::kRootIno).size();
  const size_t ck_bytes = fs::keys::Inode(fs::kRootIno).size();
  // In a key, the pk follows its length.
  const Bytes start{static_cast<char>(pk_bytes), fs::keys::kDirectoryPkTag};
  std::vector<fs::InodeRef> inodes;
  for (size_t at = damaged.find(start);
       at != ByteView::npos && at + 1 + pk_bytes + ck_bytes <= damaged.size();
       at = damaged.find(start, at + 1)) {
    const auto inode =
        InodeOfItem(damaged.substr(at + 1, pk_bytes), damaged.substr(at + 1 + pk_bytes, ck_bytes));
    if (inode.has_value() && !std::ranges::contains(inodes, *inode)) {
      inodes.push_back(*inode);
    }
  }
  return inodes;
}

std::set<fs::Ino> FindUnfilled(const LostCommits& lost,
                               const std::function<bool(fs::InodeRef)>& is_empty) {
  std::set<fs::Ino> unfilled;
  for (const fs::InodeRef file : lost.mentioned) {
    if (is_empty(file)) {
      unfilled.insert(file.ino);
    }
  }
  // The damage may have hit the key itself, so the very last file is suspect in any case.
  const bool is_file_known = lost.count == 1 && !lost.mentioned.empty();
  uint64_t left = lost.count;  // a commit fills one file
  for (const fs::InodeRef file : lost.before.files()) {
    if (left > 0 && is_empty(file)) {
      unfilled.insert(file.ino);
      --left;
    }
    if (is_file_known) {
      break;
    }
  }
  return unfilled;
}

}  // namespace kvfs::tools
