#include "fs/history/moments/changed_directories.h"

#include <algorithm>

namespace kvfs::fs::moments {
namespace {

constexpr size_t kMaxChangedDirectories = 100'000;

// A name that was added or removed has a row of its own, so the present names of an inode suffice.
class ChangeFinder {
 public:
  explicit ChangeFinder(const Rows* rows) : rows_(rows) {}

  Status Add(const Subject& subject) {
    if (subject.owner == 0 || subject.owner == subject.home) {
      return AddDirectory(subject.home);
    }
    KVFS_ASSIGN_OR_RETURN(const auto file, Present({.ino = subject.owner, .home = subject.home}));
    if (!file.has_value() || file->nlink() == 0) {
      return Status::Ok();
    }
    return file->has_sole_link() ? AddDirectory(file->sole_link().parent())
                                 : AddLinks({.ino = subject.owner, .home = subject.home});
  }

  std::set<Ino>& directories() { return directories_; }

 private:
  Result<std::optional<pb::Inode>> Present(InodeRef ref) const {
    KVFS_ASSIGN_OR_RETURN(const auto item,
                          rows_->Present(keys::DirectoryPk(ref.home), keys::Record(ref)));
    if (!item.has_value()) {
      return std::optional<pb::Inode>();
    }
    KVFS_ASSIGN_OR_RETURN(pb::Inode record, DecodeInode(*item));
    return std::optional(std::move(record));
  }

  Status AddDirectory(Ino ino) {
    while (ino != 0 && directories_.insert(ino).second) {
      KVFS_ASSIGN_OR_RETURN(const auto directory, Present({.ino = ino, .home = ino}));
      ino = directory.has_value() ? directory->sole_link().parent() : 0;
    }
    return Status::Ok();
  }

  Status AddLinks(InodeRef file) {
    KVFS_ASSIGN_OR_RETURN(const std::vector<pb::Link> links, rows_->PresentLinks(file));
    for (const pb::Link& link : links) {
      KVFS_RETURN_IF_ERROR(AddDirectory(link.parent()));
    }
    return Status::Ok();
  }

  const Rows* const rows_;
  std::set<Ino> directories_;
};

}  // namespace

Result<std::optional<std::set<Ino>>> ChangedDirectories(const Rows& rows, int64_t tag) {
  ChangeFinder finder(&rows);
  const Rows::Visitor visit = [&](ByteView subject, const std::vector<Row>& saved) -> Result<bool> {
    if (saved.back().tag >= tag) {
      KVFS_RETURN_IF_ERROR(finder.Add(ParseSubject(subject)));
    }
    return finder.directories().size() <= kMaxChangedDirectories;
  };
  KVFS_RETURN_IF_ERROR(rows.VisitItems(visit));
  if (finder.directories().size() > kMaxChangedDirectories) {
    return std::optional<std::set<Ino>>();
  }
  return std::optional(std::move(finder.directories()));
}

Result<std::set<Ino>> InodesWithVersions(const Rows& rows) {
  ChangeFinder finder(&rows);
  std::set<Ino> files;
  const Rows::Visitor visit = [&](ByteView key, const std::vector<Row>& saved) -> Result<bool> {
    const Subject subject = ParseSubject(key);
    const bool is_file = subject.is_record() && subject.owner != subject.home;
    // The deletion of a file is a version of its name.
    const auto has_value = [is_file](const Row& row) {
      return row.saved.has_value() && !(is_file && row.saved->cause() == pb::HistoryEntry::DELETED);
    };
    if ((subject.is_entry() || subject.is_record()) && std::ranges::any_of(saved, has_value)) {
      files.insert(subject.owner);
      KVFS_RETURN_IF_ERROR(finder.Add(subject));
    }
    return true;
  };
  KVFS_RETURN_IF_ERROR(rows.VisitItems(visit));
  files.merge(finder.directories());
  return files;
}

}  // namespace kvfs::fs::moments
