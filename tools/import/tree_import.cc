#include "tools/import/tree_import.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <map>
#include <thread>
#include <utility>

#include "fs/local/staged_name.h"
#include "fs/model/groups.h"
#include "fs/model/own_names.h"
#include "fs/model/sqlite_format.h"
#include "tools/common/os/paths.h"
#include "tools/import/local_files.h"
#include "tools/import/meeting_rules.h"

namespace kvfs::tools {
namespace {

using env::posix::UniqueFd;

constexpr int kAttempts = 5;
constexpr std::chrono::seconds kMoveTimeout{10};
constexpr std::chrono::milliseconds kMovePoll{20};
constexpr std::string_view kConflictMark = ".conflict-";
// A conflict name keeps at least this much of the original.
constexpr size_t kStemBytes = 128;

// Another machine that imports the same tree has made, moved or merged the entry meanwhile.
bool IsRace(int error) { return error == ENOENT || error == EEXIST || error == ESTALE; }

bool IsFatal(int error) {
  return error == EINTR || error == ENOSPC || error == EDQUOT || error == ENOTCONN ||
         error == ETIMEDOUT || error == EROFS;
}

// A directory of the destination. In a dry run it may be absent.
struct Target {
  Target* parent = nullptr;
  std::string name;  // of the topmost: its whole path
  std::string path;  // below the destination
  bool is_new = false;
  // For groups that the mount can recognise only later: the main file of the one that it lies in,
  // and its own kind.
  std::string main_file;
  const fs::groups::DirectoryKind* group = nullptr;
  UniqueFd fd;
  std::map<std::string, std::string> renamed_databases;     // the names of their conflict copies
  std::multimap<std::string, std::string> conflict_copies;  // by the start of their stems

  // Returns "" unless the entry belongs to such a group.
  std::string MainFileFor(const std::string& entry) const {
    return group != nullptr && group->HasMember(name, entry) ? std::string(group->markers.front())
                                                             : main_file;
  }
  int parent_fd() const { return parent == nullptr ? AT_FDCWD : parent->fd.get(); }
  int Open() {
    fd = OpenQuietly(parent_fd(), name, O_DIRECTORY);
    return fd.get() >= 0 ? 0 : errno;
  }
  // The name may lead to another directory by now, with which this one is being merged.
  void Reopen() {
    if (parent != nullptr) {
      parent->Reopen();
    }
    if (UniqueFd again = OpenQuietly(parent_fd(), name, O_DIRECTORY); again.get() >= 0) {
      fd = std::move(again);
    }
  }
};

// The different entry that has the name of an imported one.
enum class Rival : uint8_t { kNone, kStays, kYields };

class Importer {
 public:
  Importer(const ImportJob& job, ImportTotals* totals)
      : job_(job),
        totals_(totals),
        temporary_prefix_(std::string(fs::kImportPrefix) + job.machine_id + "-") {}

  Status Run() {
    DirectoryEntry source{.directory = AT_FDCWD, .name = job_.source};
    if (const int error = Stat(&source); error != 0) {
      return ErrnoStatus("cannot read " + job_.source, error);
    }
    Target root{.name = job_.destination};
    KVFS_RETURN_IF_ERROR(PrepareTop(source, &root));
    root_ = &root;
    int error = Fill(source, "", &root);
    if (error == 0 && !job_.is_dry_run && fsync(root.fd.get()) != 0) {
      error = errno;
    }
    root_ = nullptr;
    if (error == EINTR) {
      return Status::Unavailable("interrupted; run the command again to go on");
    }
    return error == 0 ? Status::Ok()
                      : ErrnoStatus("cannot import " + job_.source + stopped_at_, error);
  }

 private:
  bool merges() const { return job_.meeting != Meeting::kMirror; }

  Status PrepareTop(const DirectoryEntry& source, Target* root) const {
    DirectoryEntry there{.directory = AT_FDCWD, .name = job_.destination};
    if (Stat(&there) != 0) {
      const int error = job_.is_dry_run ? 0 : CopyContent(source, AT_FDCWD, there.name, counter_);
      root->is_new = error == 0;
      return error == 0 || error == EEXIST ? Status::Ok()
                                           : ErrnoStatus("cannot create " + there.name, error);
    }
    bool are_rivals = false;
    if (const int error = merges() ? AreRivalUnits(source, there, counter_, &are_rivals) : 0;
        error != 0) {
      return ErrnoStatus("cannot compare " + job_.source + " with " + there.name, error);
    }
    return are_rivals ? Status::InvalidArgument(
                            job_.source + " and its destination differ, and one of them is a " +
                            "database that a merge would damage; move it into a subdirectory")
                      : Status::Ok();
  }

  // Imports the entries and then the attributes of a directory at `path` below the source.
  int Fill(const DirectoryEntry& source, const std::string& path, Target* target) {
    const UniqueFd from = OpenQuietly(source.directory, source.name, O_DIRECTORY);
    std::vector<std::string> names;
    int error = from.get() < 0 ? errno : ListNames(from.get(), &names);
    error = error != 0 ? error : Prepare(target);
    if (!fs::groups::IsGitDirectoryName(target->name)) {
      target->group = fs::groups::KindOfDirectory({}, {names.begin(), names.end()});
    }
    DirectoryEntry wanted{.directory = from.get(), .name = ".", .attr = source.attr};
    const auto there = [target] { return DirectoryEntry{target->fd.get(), "."}; };
    const bool takes_attributes =
        !job_.is_dry_run && (job_.takes_top_attributes || target != root_);
    const bool is_union = merges() && !target->is_new;
    if (error == 0 && takes_attributes && is_union) {  // before it has the source's entries
      error = Retrying(target, [&] { return NarrowToShared(&wanted, there()); });
    }
    for (size_t i = 0; error == 0 && i < names.size(); ++i) {
      const std::string below = path + "/" + names[i];
      if (!job_.excluded.contains(below)) {
        error = Report(below, Import({.directory = from.get(), .name = names[i]}, below, target));
      }
    }
    if (error != 0 || !takes_attributes) {
      return error;
    }
    return Retrying(target, [&] {
      bool is_incomplete = false;
      const int failure = CopyAttributes(
          wanted, there(), is_union ? Xattrs::kAdded : Xattrs::kExact, &is_incomplete);
      totals_->incomplete += is_incomplete ? 1 : 0;
      return failure;
    });
  }

  // Opens a directory, notes its conflict copies, and removes what a killed run has left.
  int Prepare(Target* target) {
    int error = job_.is_dry_run ? target->Open() : Retrying(target, [&] { return target->Open(); });
    if (error != 0) {
      return job_.is_dry_run && error != EACCES ? 0 : error;
    }
    std::vector<std::string> names;
    error = ListNames(target->fd.get(), &names);
    for (const std::string& name : names) {
      if (const size_t mark = name.rfind(kConflictMark); mark != std::string::npos) {
        target->conflict_copies.emplace(name.substr(0, std::min(mark, kStemBytes)), name);
      } else if (name.starts_with(temporary_prefix_) && !job_.is_dry_run) {
        Remove(*target, name);
      }
    }
    return IsRace(error) ? 0 : error;
  }

  // Returns only errors that end the import.
  int Report(const std::string& path, int error) {
    if (IsFatal(error)) {
      stopped_at_ = stopped_at_.empty() ? path : stopped_at_;
      return error;
    }
    if (error != 0) {
      ++totals_->failed;
      job_.report_failure(
          path, error == kSourceChanged ? "it changed while it was read" : std::strerror(error));
    }
    return Count(0) ? 0 : EINTR;
  }

  template <typename Attempt>
  static int Retrying(Target* target, const Attempt& attempt) {
    int error = attempt();
    for (int i = 1; i < kAttempts && IsRace(error); ++i) {
      target->Reopen();
      error = attempt();
    }
    return error;
  }

  int Import(DirectoryEntry source, const std::string& path, Target* target) {
    if (const int error = Stat(&source); error != 0) {
      return error;
    }
    importing_ = path;
    const std::string wanted = WantedName(source.name, *target);
    std::string name;
    bool is_new = false;
    if (const int error =
            Retrying(target, [&] { return Place(source, target, &(name = wanted), &is_new); });
        error != 0) {
      return error;
    }
    const std::string placed = target->path + "/" + name;
    if (S_ISDIR(source.attr.st_mode)) {
      Target below{.parent = target,
                   .name = name,
                   .path = placed,
                   .is_new = is_new,
                   .main_file = target->MainFileFor(name)};
      return Fill(source, path, &below);
    }
    if (name != source.name && IsSqliteDatabase(source)) {
      target->renamed_databases[source.name] = name;
    }
    if (source.attr.st_nlink > 1) {
      links_.try_emplace({source.attr.st_dev, source.attr.st_ino}, placed.substr(1));
    }
    return 0;
  }

  // A database's log follows it. Beside another database, it would be applied to that.
  static std::string WantedName(const std::string& name, const Target& target) {
    const auto companion = fs::sqlite::ParseCompanion(name);
    return companion.has_value() && target.renamed_databases.contains(companion->database)
               ? fs::sqlite::NameOfCompanion(target.renamed_databases.at(companion->database),
                                             companion->kind)
               : name;
  }

  // Finds an entry equal to `source`, or makes one. Changes `name` to that entry's.
  int Place(const DirectoryEntry& source, Target* target, std::string* name, bool* is_new) {
    const bool is_directory = S_ISDIR(source.attr.st_mode);
    DirectoryEntry there{.directory = target->fd.get(), .name = *name};
    int error = target->fd.get() < 0 ? ENOENT : Stat(&there);
    const bool is_taken = error == 0;
    if (is_taken) {
      DirectoryEntry equal = there;
      bool is_found = false;
      error = FindEqual(source, *target, &equal, &is_found);
      if (error != 0 || is_found) {
        *name = equal.name;
        if (error == 0 && !is_directory && !job_.is_dry_run) {
          error = JoinAttributes(source, equal);
        }
        totals_->unchanged += error == 0 && !is_directory ? 1 : 0;
        return error;
      }
    } else if (error != ENOENT) {
      return error;
    }
    *is_new = true;
    Rival rival = is_taken ? Rival::kStays : Rival::kNone;
    if (is_taken && job_.meeting == Meeting::kLaterHasName && TakesName(source, there)) {
      rival = Rival::kYields;
    }
    error = job_.is_dry_run ? 0 : Create(source, target, rival, name);
    if (error == 0 && is_taken) {
      totals_->conflicts.push_back(target->path + "/" + there.name);
    }
    if (error == 0 && !is_directory) {
      ++totals_->copied;
      totals_->bytes += S_ISREG(source.attr.st_mode) ? source.attr.st_size : 0;
    }
    return error;
  }

  int JoinAttributes(DirectoryEntry source, const DirectoryEntry& equal) const {
    bool is_incomplete = false;
    if (!merges()) {
      return CopyAttributes(source, equal, Xattrs::kExact, &is_incomplete);
    }
    const int error = NarrowToShared(&source, equal);
    return error != 0 ? error : CopyXattrs(source, equal, Xattrs::kAdded, &is_incomplete);
  }

  // Compares `source` with `there`, and then with its conflict copies.
  int FindEqual(const DirectoryEntry& source, const Target& target, DirectoryEntry* there,
                bool* is_found) {
    const auto compare = merges() ? CanUnite : Compare;
    const std::string name = there->name;
    int error = compare(source, *there, counter_, is_found);
    for (const size_t end : {name.size(), name.rfind('.')}) {
      const auto [first, last] =
          target.conflict_copies.equal_range(name.substr(0, std::min(end, kStemBytes)));
      for (auto copy = first; copy != last && error == 0 && !*is_found; ++copy) {
        there->name = copy->second;
        error = Stat(there) == 0 ? compare(source, *there, counter_, is_found) : 0;
      }
    }
    return error;
  }

  // Records that `loser` is in conflict with `name`, and changes `name` to that of the copy.
  int RecordConflict(const Target& target, const std::string& loser, std::string* name) const {
    const Result<std::string> copy = job_.record_conflict(target.path + "/" + *name, loser);
    if (!copy.ok()) {
      return copy.status().code() == Code::kNotFound ? ENOENT : EIO;
    }
    *name = *copy;
    return 0;
  }

  // Gives the temporary file the name. Its holder never has a temporary one, which the next run
  // would remove.
  int Displace(const Target& target, const std::string& name) const {
    const std::string beside =
        name.substr(0, kStemBytes) + std::string(kConflictMark) + StagingNumber();
    std::string copy = name;
    int error = Rename(target, temporary_, beside, RENAME_NOREPLACE);
    error = error != 0 ? error : Rename(target, beside, name, RENAME_EXCHANGE);
    error = error != 0 ? error : RecordConflict(target, beside, &copy);
    return error != 0 ? error : Rename(target, beside, copy, RENAME_NOREPLACE);
  }

  static int Rename(const Target& target, const std::string& from, const std::string& to,
                    unsigned flags) {
    const int directory = target.fd.get();
    return renameat2(directory, from.c_str(), directory, to.c_str(), flags) == 0 ? 0 : errno;
  }

  int Create(const DirectoryEntry& source, Target* target, Rival rival, std::string* name) {
    const int directory = target->fd.get();
    AllowWriting(directory);
    const auto announce = [&] {
      if (job_.on_create) {
        job_.on_create(importing_, target->path + "/" + *name, source.attr);
      }
    };
    const bool stays_home = rival == Rival::kNone && job_.home.contains(importing_);
    const std::string main_file = target->MainFileFor(*name);
    if (S_ISDIR(source.attr.st_mode) && rival == Rival::kNone && !stays_home && main_file.empty()) {
      announce();
      return CopyContent(source, directory, *name, counter_);
    }
    // A merge may still be moving an earlier temporary file, so each gets a name of its own.
    ++staged_;
    const std::string& follows = main_file.empty() ? *name : main_file;
    temporary_ = fs::FormatStagedName(temporary_prefix_ + StagingNumber(), {follows, stays_home});
    bool is_staged = false;
    int error = Stage(source, directory, &is_staged);
    if (error == 0 && rival == Rival::kStays) {
      error = RecordConflict(*target, temporary_, name);
    }
    if (error == 0) {
      announce();
      error = rival == Rival::kYields ? Displace(*target, *name)
                                      : Rename(*target, temporary_, *name, RENAME_NOREPLACE);
    }
    if (error != 0 && IsRace(Remove(*target, temporary_))) {
      RemoveMoved(target, /*must_exist=*/is_staged);
    }
    return error;
  }

  // A merge of two directories has moved the temporary file. This mount may see it arrive later.
  void RemoveMoved(Target* target, bool must_exist) const {
    const auto deadline = std::chrono::steady_clock::now() + (must_exist ? 1 : 0) * kMoveTimeout;
    target->Reopen();
    while (IsRace(Remove(*target, temporary_)) && std::chrono::steady_clock::now() < deadline) {
      std::this_thread::sleep_for(kMovePoll);
      target->Reopen();
    }
  }

  // Makes a complete copy under the temporary name. Sets `is_staged` once the content is there.
  int Stage(const DirectoryEntry& source, int directory, bool* is_staged) {
    const auto link = links_.find({source.attr.st_dev, source.attr.st_ino});
    // Where the link fails, as across the border of a quota, the file is copied.
    if (link != links_.end() &&
        linkat(root_->fd.get(), link->second.c_str(), directory, temporary_.c_str(), 0) == 0) {
      *is_staged = true;
      return 0;
    }
    int error = CopyContent(source, directory, temporary_, counter_);
    *is_staged = error == 0;
    if (error == 0 && !S_ISDIR(source.attr.st_mode)) {
      bool is_incomplete = false;
      error = CopyAttributes(source, {.directory = directory, .name = temporary_}, Xattrs::kExact,
                             &is_incomplete);
      totals_->incomplete += is_incomplete ? 1 : 0;
    }
    return error;
  }

  // An earlier run may have made the directory read-only. Fill sets its mode again.
  static void AllowWriting(int directory) {
    struct stat attr{};
    if (geteuid() != 0 && fstat(directory, &attr) == 0 && (attr.st_mode & S_IWUSR) == 0) {
      fchmod(directory, attr.st_mode | S_IWUSR);
    }
  }

  static int Remove(const Target& target, const std::string& name) {
    const bool is_removed =
        unlinkat(target.fd.get(), name.c_str(), 0) == 0 ||
        (errno == EISDIR && unlinkat(target.fd.get(), name.c_str(), AT_REMOVEDIR) == 0);
    return is_removed ? 0 : errno;
  }

  std::string StagingNumber() const {
    return std::to_string(getpid()) + "-" + std::to_string(staged_);
  }

  bool Count(uint64_t bytes) { return job_.progress(*totals_, bytes_read_ += bytes); }

  const ImportJob& job_;
  ImportTotals* const totals_;
  const std::string temporary_prefix_;
  std::string importing_;  // the path of the entry that is being created
  std::string temporary_;  // its name meanwhile
  uint64_t staged_ = 0;
  const ByteCounter counter_ = [this](uint64_t bytes) { return Count(bytes); };
  Target* root_ = nullptr;
  // Where each source inode with several names was put first, relative to the destination.
  std::map<std::pair<dev_t, ino_t>, std::string> links_;
  uint64_t bytes_read_ = 0;
  std::string stopped_at_;
};

}  // namespace

Status ImportTree(const ImportJob& job, ImportTotals* totals) {
  return Importer(job, totals).Run();
}

}  // namespace kvfs::tools
