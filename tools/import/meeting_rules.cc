#include "tools/import/meeting_rules.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <tuple>

#include "fs/model/groups.h"
#include "fs/model/own_names.h"
#include "fs/model/program_names.h"
#include "fs/model/sqlite_format.h"
#include "fs/model/union_rules.h"

namespace kvfs::tools {
namespace {

// An entry's permissions, in the form that the rules of sync take.
struct Access {
  explicit Access(const DirectoryEntry& entry) {
    record.set_mode(entry.attr.st_mode);
    record.set_uid(entry.attr.st_uid);
    record.set_gid(entry.attr.st_gid);
    if (const std::string list = AccessAclOf(entry); !list.empty()) {
      acl = fs::PosixAcl::Parse(list);
    }
  }
  uint32_t SharedWith(const Access& there) const {
    return fs::union_rules::SharedBits(record, acl, there.record, there.acl);
  }

  fs::pb::Inode record;
  std::optional<fs::PosixAcl> acl;
};

bool Exists(DirectoryEntry* entry) { return Stat(entry) == 0; }

// Two git directories are merged like any others.
bool IsUnit(const DirectoryEntry& entry) {
  const env::posix::UniqueFd directory = OpenQuietly(entry.directory, entry.name, O_DIRECTORY);
  std::vector<std::string> names;
  if (ListNames(directory.get(), &names) != 0) {
    return false;
  }
  const fs::groups::DirectoryKind* const kind =
      fs::groups::KindOfDirectory({}, {names.begin(), names.end()});
  return kind != nullptr && !kind->is_git;
}

// Finds out whether `whole` has everything that the directory `part` has.
int IsPartOf(const DirectoryEntry& part, const DirectoryEntry& whole, const ByteCounter& counter,
             bool* is_part) {
  const env::posix::UniqueFd from = OpenQuietly(part.directory, part.name, O_DIRECTORY);
  std::vector<std::string> names;
  int error = from.valid() ? ListNames(from.get(), &names) : errno;
  const env::posix::UniqueFd to = OpenQuietly(whole.directory, whole.name, O_DIRECTORY);
  std::erase_if(names, [](const auto& name) { return name.starts_with(fs::kImportPrefix); });
  *is_part = true;
  for (size_t i = 0; error == 0 && *is_part && i < names.size(); ++i) {
    DirectoryEntry one{.directory = from.get(), .name = names[i]};
    DirectoryEntry other{.directory = to.get(), .name = names[i]};
    *is_part = Exists(&one) && Exists(&other);
    error = *is_part ? Compare(one, other, counter, is_part) : 0;
    if (error == 0 && *is_part && S_ISDIR(one.attr.st_mode)) {
      error = IsPartOf(one, other, counter, is_part);
    }
  }
  return error;
}

// Equal database files are different databases if their logs differ.
int CompareLogs(const DirectoryEntry& source, const DirectoryEntry& there,
                const ByteCounter& counter, bool* is_equal) {
  int error = 0;
  for (const fs::FileRole log : {fs::FileRole::kJournal, fs::FileRole::kWal}) {
    DirectoryEntry own{source.directory, fs::sqlite::NameOfCompanion(source.name, log)};
    DirectoryEntry other{there.directory, fs::sqlite::NameOfCompanion(there.name, log)};
    if (error == 0 && *is_equal && Exists(&own) && IsSqliteDatabase(source) && Exists(&other)) {
      error = Compare(own, other, counter, is_equal);
    }
  }
  return error;
}

bool BelongsToDatabase(const DirectoryEntry& file) {
  const auto companion = fs::sqlite::ParseCompanion(file.name);
  DirectoryEntry database{file.directory, companion.has_value() ? companion->database : file.name};
  return IsSqliteDatabase(file) || (Exists(&database) && IsSqliteDatabase(database));
}

}  // namespace

int AreRivalUnits(const DirectoryEntry& source, const DirectoryEntry& there,
                  const ByteCounter& counter, bool* are_rivals) {
  // An interrupted import has left a part of the source.
  bool is_part = !IsUnit(source) && !IsUnit(there);
  int error = is_part ? 0 : IsPartOf(there, source, counter, &is_part);
  if (error == 0 && !is_part) {
    error = IsPartOf(source, there, counter, &is_part);
  }
  *are_rivals = !is_part;
  return error;
}

int CanUnite(const DirectoryEntry& source, const DirectoryEntry& there, const ByteCounter& counter,
             bool* can_unite) {
  if (const int error = Compare(source, there, counter, can_unite); error != 0 || !*can_unite) {
    return error;
  }
  if (!S_ISDIR(source.attr.st_mode)) {
    return CompareLogs(source, there, counter, can_unite);
  }
  const Access from(source);
  const Access to(there);
  // The user who imports can read the source anyway, and owns the copies that only root could give
  // away.
  const bool admits_owner =
      there.attr.st_uid == geteuid() ||
      fs::union_rules::AdmitsOwner(from.record, to.record, from.SharedWith(to));
  bool are_rivals = false;
  const int error = AreRivalUnits(source, there, counter, &are_rivals);
  *can_unite = admits_owner && !are_rivals;
  return error;
}

int NarrowToShared(DirectoryEntry* source, DirectoryEntry there) {
  if (const int error = Stat(&there); error != 0 || S_ISLNK(there.attr.st_mode)) {
    return error;
  }
  const Access from(*source);
  const Access to(there);
  const mode_t united = fs::union_rules::UnitedMode(from.record, to.record, from.SharedWith(to));
  const mode_t narrowed = united | (there.attr.st_mode & S_IRWXU);
  // Only the owner may change the mode.
  if (narrowed != there.attr.st_mode &&
      fchmodat(there.directory, there.name.c_str(), narrowed & ALLPERMS, AT_SYMLINK_NOFOLLOW) !=
          0 &&
      errno != EPERM) {
    return errno;
  }
  source->attr.st_mode = united;
  source->attr.st_uid = there.attr.st_uid;
  source->attr.st_gid = there.attr.st_gid;
  return 0;
}

bool IsSqliteDatabase(const DirectoryEntry& file) {
  if (!S_ISREG(file.attr.st_mode)) {
    return false;
  }
  std::string start(fs::sqlite::kMagicBytes, '\0');
  const env::posix::UniqueFd opened = OpenQuietly(file.directory, file.name, 0);
  return read(opened.get(), start.data(), start.size()) > 0 && fs::sqlite::IsDatabase(start);
}

bool TakesName(const DirectoryEntry& source, const DirectoryEntry& there) {
  // Another machine may have the database open, and would go on with its log under the old name.
  if (!S_ISREG(source.attr.st_mode) || !S_ISREG(there.attr.st_mode) || source.attr.st_size == 0 ||
      BelongsToDatabase(source) || BelongsToDatabase(there)) {
    return false;
  }
  return there.attr.st_size == 0 ||
         std::tie(source.attr.st_mtim.tv_sec, source.attr.st_mtim.tv_nsec) >
             std::tie(there.attr.st_mtim.tv_sec, there.attr.st_mtim.tv_nsec);
}

}  // namespace kvfs::tools
