#include "fs/rescue/lost_commits.h"

#include <algorithm>

#include "fs/model/keys.h"

namespace kvfs::fs {

void RecentFiles::Add(InodeRef file) {
  constexpr size_t kMaxFiles = 64;
  std::erase(files_, file);
  files_.push_front(file);
  if (files_.size() > kMaxFiles) {
    files_.pop_back();
  }
}

std::optional<InodeRef> InodeOfItem(ByteView pk, ByteView ck) {
  const std::optional<Ino> home = keys::HomeOfPk(pk);
  if (!home.has_value()) {
    return std::nullopt;
  }
  if (ck == keys::Self()) {
    return InodeRef{.ino = *home, .home = *home};
  }
  const std::optional<Ino> ino = keys::ParseOwner(ck);
  if (!ino.has_value() || (ck != keys::Inode(*ino) && ck != keys::Inline(*ino))) {
    return std::nullopt;
  }
  return InodeRef{.ino = *ino, .home = *home};
}

std::vector<InodeRef> InodesMentionedIn(ByteView damaged) {
  const size_t pk_bytes = keys::DirectoryPk(kRootIno).size();
  const size_t ck_bytes = keys::Inode(kRootIno).size();
  // In a key, the pk follows its length.
  const Bytes start{static_cast<char>(pk_bytes), keys::kDirectoryPkTag};
  std::vector<InodeRef> inodes;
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

std::set<Ino> FindUnfilled(const LostCommits& lost, const std::function<bool(InodeRef)>& is_empty) {
  std::set<Ino> unfilled;
  for (const InodeRef file : lost.mentioned) {
    if (is_empty(file)) {
      unfilled.insert(file.ino);
    }
  }
  // The damage may have hit the key itself, so the very last file is suspect in any case.
  const bool is_file_known = lost.count == 1 && !lost.mentioned.empty();
  uint64_t left = lost.count;  // a commit fills one file
  for (const InodeRef file : lost.before.files()) {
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

}  // namespace kvfs::fs
