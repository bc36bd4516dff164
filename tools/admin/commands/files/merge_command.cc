#include "tools/admin/commands/files/merge_command.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <vector>

#include "kvcore/base/plural.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tools/admin/commands/common/standard_error.h"
#include "tools/admin/conflicts/databases.h"
#include "tools/admin/conflicts/discard.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

namespace stdfs = std::filesystem;

// Removed with all that is in it.
class WorkDirectory {
 public:
  WorkDirectory() {
    std::string pattern = (stdfs::temp_directory_path() / "kvfs-merge-XXXXXX").string();
    path_ = mkdtemp(pattern.data()) == nullptr ? "" : pattern;
  }
  ~WorkDirectory() {
    std::error_code ignored;
    stdfs::remove_all(path_, ignored);
  }
  WorkDirectory(const WorkDirectory&) = delete;
  WorkDirectory& operator=(const WorkDirectory&) = delete;
  const std::string& path() const { return path_; }
  // Leaves the directory in place.
  void Keep() { path_.clear(); }

 private:
  std::string path_;
};

// Overwrites `to` in place, so that it keeps its inode and owner, and syncs it.
Status Copy(const std::string& from, const std::string& to) {
  std::ifstream in(from, std::ios::binary);
  if (!in) {
    return ErrnoStatus("cannot open " + from, errno);
  }
  std::ofstream out(to, std::ios::binary | std::ios::trunc);
  std::vector<char> block(size_t{1} << 20);
  while (in && out) {
    in.read(block.data(), static_cast<std::streamsize>(block.size()));
    out.write(block.data(), in.gcount());
  }
  out.close();
  if (in.bad() || !out) {
    return ErrnoStatus("cannot copy " + from + " to " + to, errno);
  }
  const env::posix::UniqueFd written(open(to.c_str(), O_WRONLY | O_CLOEXEC));
  return written.get() >= 0 && fsync(written.get()) == 0 ? Status::Ok()
                                                         : ErrnoStatus("cannot sync " + to, errno);
}

// A file that takes part in a merge.
struct Input {
  std::string path;
  std::string saved;  // a private copy of what it held when the merge began
  admin::ConflictAncestor ancestor;

  // False also if either file cannot be read.
  bool IsUnchanged() const {
    std::ifstream now(path, std::ios::binary);
    std::ifstream before(saved, std::ios::binary);
    std::vector<char> left(size_t{1} << 20);
    std::vector<char> right(left.size());
    while (now && before) {
      now.read(left.data(), static_cast<std::streamsize>(left.size()));
      before.read(right.data(), static_cast<std::streamsize>(right.size()));
      if (!std::equal(left.begin(), left.begin() + now.gcount(), right.begin(),
                      right.begin() + before.gcount())) {
        return false;
      }
    }
    return now.eof() && before.eof();
  }
};

// Writes `merged` into the file. On failure, puts the previous content back.
Status Install(const std::string& merged, const Input& target, WorkDirectory* work) {
  const Status written = Copy(merged, target.path);
  if (written.ok()) {
    return written;
  }
  if (target.IsUnchanged() || Copy(target.saved, target.path).ok()) {
    return {written.code(), written.message() + "; nothing was changed"};
  }
  work->Keep();
  return {written.code(), written.message() + "; the file is incomplete. Its previous content is " +
                              "in " + target.saved + ", the merged one in " + merged};
}

// The conflicts between versions of one file, oldest first, and whom to ask about them.
struct FileConflicts {
  std::string data;
  std::string mountpoint;
  ops::AdminRequest request;
  std::vector<admin::Conflict> conflicts;
};

Result<FileConflicts> ConflictsOf(const std::string& path) {
  FileConflicts file;
  KVFS_ASSIGN_OR_RETURN(const std::string canonical, CanonicalPath(path));
  KVFS_ASSIGN_OR_RETURN(file.data, StoreOfFile(canonical));
  file.mountpoint = MountPointOf(canonical);
  file.request.mutable_conflicts()->set_path(PathInMount(canonical));
  KVFS_ASSIGN_OR_RETURN(const auto found, Ask(file.data, file.request));
  for (const auto& conflict : found.conflicts().conflicts()) {
    if ((conflict.kind() == "content" || conflict.kind() == "name") &&
        !conflict.versions().empty()) {
      file.conflicts.push_back(conflict);
    }
  }
  return file;
}

Status WriteAncestor(const FileConflicts& file, const admin::ConflictAncestor& ancestor,
                     std::ostream* out) {
  ops::AdminRequest request = file.request;
  request.mutable_conflicts()->set_ancestor(ancestor.ino());
  for (uint64_t offset = 0; offset < ancestor.size() && *out;) {
    request.mutable_conflicts()->set_offset(offset);
    KVFS_ASSIGN_OR_RETURN(const auto response, Ask(file.data, request));
    const std::string& bytes = response.conflicts().ancestor_bytes();
    if (bytes.empty()) {
      return Status::NotFound(request.conflicts().path() + ": its conflict has just been resolved");
    }
    *out << bytes;
    offset += bytes.size();
  }
  return out->flush() ? Status::Ok() : Status::IoError("cannot write the common ancestor");
}

struct Versions {
  Input target;
  std::vector<Input> copies;
  bool is_three_way = true;
};

// Writing into anything else would follow a link or block.
bool IsPlainFile(const std::string& path) {
  std::error_code error;
  return stdfs::is_regular_file(stdfs::symlink_status(path, error));
}

Result<Versions> VersionsOf(const FileConflicts& file, const std::string& path) {
  Versions found;
  for (const auto& conflict : file.conflicts) {
    // An editor may have replaced the winner by now, so whatever has its name counts.
    const std::string winner = file.mountpoint + conflict.versions(0).path();
    // A copy can have conflicts of its own. One run merges into one file.
    if (!IsPlainFile(winner) || (!found.copies.empty() && winner != found.target.path)) {
      continue;
    }
    found.target.path = winner;
    for (const auto& version : conflict.versions()) {
      const std::string copy = file.mountpoint + version.path();
      if (version.is_there() && copy != winner && IsPlainFile(copy)) {
        found.copies.push_back({.path = copy, .ancestor = conflict.ancestor()});
        found.is_three_way = found.is_three_way && conflict.has_ancestor();
      }
    }
  }
  if (found.copies.empty()) {
    return Status::NotFound(
        path + " has no conflicting versions to merge; see `kvfs conflicts`");
  }
  return found;
}

// Exits with 0, with 1 if the result has markers, or with 2 for binary files. $4 and $5 are labels.
constexpr char kLineMerge[] =
    R"(diff3 --merge --show-overlap -L "$4" -L ancestor -L "$5" "$1" "$2" "$3" > "$1.merged"
status=$?; mv "$1.merged" "$1" && exit $status; exit 2)";

std::string NameOf(const Input& input) { return stdfs::path(input.path).filename(); }

// Returns the copies, each followed by its companions.
Result<std::vector<StampedFile>> StampCopies(const Versions& versions) {
  std::vector<StampedFile> files;
  for (const Input& copy : versions.copies) {
    KVFS_ASSIGN_OR_RETURN(files.emplace_back(), StampFile(copy.path));
    for (const std::string& companion : CompanionsOf(copy.path)) {
      KVFS_ASSIGN_OR_RETURN(files.emplace_back(), StampFile(companion));
    }
  }
  return files;
}

// Removes the copies once the file has its new content, and closes their conflicts.
Result<Merged> FinishMerge(FileConflicts file, const Versions& versions,
                           const std::vector<StampedFile>& obsolete, bool has_markers,
                           bool is_dry_run) {
  const auto& [target, copies, is_three_way] = versions;
  Merged merged{.path = target.path,
                .copies = copies.size(),
                .is_three_way = is_three_way,
                .has_markers = has_markers};
  for (const StampedFile& copy : obsolete) {
    merged.removed.push_back(copy.path);
  }
  if (is_dry_run) {
    return merged;
  }
  for (const StampedFile& copy : obsolete) {
    if (const Status discarded = DiscardFile(copy); !discarded.ok()) {
      return discarded.Annotate("merged " + target.path + ", but cannot remove a copy");
    }
  }
  // By the names of the copies, so that conflicts that were not merged stay listed.
  file.request.mutable_conflicts()->set_action(admin::ConflictsRequest::KEEP_BOTH);
  for (const Input& copy : copies) {
    file.request.mutable_conflicts()->set_path(PathInMount(copy.path));
    KVFS_RETURN_IF_ERROR(Ask(file.data, file.request).status());
  }
  return merged;
}

// Judges as diff(1) does, so that a video is not copied three times only to be refused.
bool LooksBinary(const std::string& path) {
  std::string head(4096, '\n');
  std::ifstream(path, std::ios::binary).read(head.data(), static_cast<std::streamsize>(head.size()));
  return head.contains('\0');
}

}  // namespace

Result<int> DiffCommand(const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(const FileConflicts file, ConflictsOf(path));
  KVFS_ASSIGN_OR_RETURN(const Versions versions, VersionsOf(file, path));
  for (const Input& copy : versions.copies) {
    const Outcome outcome = RunCommand({"diff", "-u", "--label", Printable(copy.path), "--label",
                                        Printable(versions.target.path), copy.path,
                                        versions.target.path});
    if (outcome.exit_code != 0 && outcome.exit_code != 1) {
      return Status::IoError("cannot compare " + copy.path + " with diff: " + outcome.output);
    }
    // Another machine's text must not redraw the question that follows it.
    PrintRaw(isatty(STDOUT_FILENO) != 0 ? PrintableLines(outcome.output) : outcome.output);
  }
  return kExitOk;
}

Result<int> AncestorCommand(const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(const FileConflicts file, ConflictsOf(path));
  if (file.conflicts.empty()) {
    return Status::NotFound(path +
                            " has no recorded content conflict; see `kvfs conflicts`");
  }
  if (!file.conflicts.back().has_ancestor()) {
    return Status::NotFound(path +
                            " has no common ancestor: the file was empty before the conflict, or "
                            "its earlier content was not kept");
  }
  KVFS_RETURN_IF_ERROR(WriteAncestor(file, file.conflicts.back().ancestor(), &std::cout));
  return kExitOk;
}

Result<Merged> MergeVersions(const std::string& path, const MergeFlags& how) {
  const bool is_dry_run = how.is_dry_run || how.prints;
  KVFS_ASSIGN_OR_RETURN(FileConflicts file, ConflictsOf(path));
  KVFS_ASSIGN_OR_RETURN(Versions versions, VersionsOf(file, path));
  auto& [target, copies, is_three_way] = versions;
  KVFS_ASSIGN_OR_RETURN(const std::string named, CanonicalPath(path));
  if (how.keeps_path && named != target.path &&
      std::ranges::count(copies, named, &Input::path) == 0) {
    return Status::InvalidArgument(path +
                                   " is another name of one of the versions; pass a path that "
                                   "`kvfs conflicts` prints");
  }
  DatabaseLocks locks;
  KVFS_RETURN_IF_ERROR(locks.Add(target.path));
  for (const Input& copy : copies) {
    KVFS_RETURN_IF_ERROR(locks.Add(copy.path));
  }
  if (how.keeps_path && !locks.empty()) {
    // Not in place: an idle connection on another machine would trust its cached pages.
    if (named != target.path && !is_dry_run) {
      KVFS_RETURN_IF_ERROR(ExchangeDatabases(target.path, named));
    }
    KVFS_ASSIGN_OR_RETURN(const auto losers, StampCopies(versions));
    return FinishMerge(file, versions, losers, /*has_markers=*/false, is_dry_run);
  }
  if (!how.keeps_path || named != target.path) {
    KVFS_RETURN_IF_ERROR(CheckSelfContained(target.path));
  }
  for (const Input& copy : copies) {
    KVFS_RETURN_IF_ERROR(CheckSelfContained(copy.path));
  }
  const bool is_built_in = how.command == kLineMergeCommand;
  if (is_built_in && LooksBinary(target.path)) {
    return Merged{.refusal = target.path + " is not a text file; nothing was changed"};
  }

  WorkDirectory work;
  if (work.path().empty()) {
    return Status::IoError("cannot create a temporary directory; check TMPDIR");
  }
  const std::string extension = stdfs::path(target.path).extension().string();
  const std::string mine = work.path() + "/mine" + extension;
  const std::string base = work.path() + "/base" + extension;
  const std::string theirs = work.path() + "/theirs" + extension;
  target.saved = work.path() + "/previous";
  KVFS_RETURN_IF_ERROR(Copy(target.path, target.saved));
  KVFS_RETURN_IF_ERROR(Copy(target.saved, mine));
  int number = 0;
  bool has_markers = false;
  for (Input& copy : copies) {
    std::ofstream base_file(base, std::ios::binary | std::ios::trunc);
    KVFS_RETURN_IF_ERROR(WriteAncestor(file, copy.ancestor, &base_file));
    copy.saved = work.path() + "/copy-" + std::to_string(++number);
    KVFS_RETURN_IF_ERROR(Copy(copy.path, copy.saved));
    KVFS_RETURN_IF_ERROR(Copy(copy.saved, theirs));
    if (how.keeps_path) {
      KVFS_RETURN_IF_ERROR(copy.path == named ? Copy(theirs, mine) : Status::Ok());
      continue;
    }
    const Outcome outcome =
        is_built_in
            ? RunCommand({"sh", "-c", kLineMerge, "merge", mine, base, theirs, NameOf(target),
                          NameOf(copy)})
            : RunCommand({"sh", "-c", how.command + " \"$@\"", "merge", mine, base, theirs});
    const bool collides = is_built_in && outcome.exit_code == 1;
    has_markers = has_markers || collides;
    if (collides && !how.allows_markers) {
      return Merged{.refusal = copy.path +
                               ": both sides changed the same lines; nothing was changed. Add "
                               "--markers to get both in the file"};
    }
    if (outcome.exit_code != 0 && !collides) {
      std::fputs(outcome.output.c_str(), stderr);
      return Merged{.refusal = copy.path + ": the merge command exited with " +
                               std::to_string(outcome.exit_code) + "; nothing was changed"};
    }
  }
  if (!stdfs::is_regular_file(stdfs::path(mine))) {
    return Merged{.refusal = target.path +
                             ": the merge command left no result in MINE, its first argument; "
                             "nothing was changed"};
  }
  // An interactive merge can take hours, and the result lacks what was written meanwhile.
  KVFS_ASSIGN_OR_RETURN(const auto obsolete, StampCopies(versions));
  std::vector<Input> inputs = copies;
  inputs.push_back(target);
  for (const Input& input : inputs) {
    if (!input.IsUnchanged()) {
      work.Keep();
      return Merged{.refusal = input.path +
                               " was changed during the merge, so the result was not applied. Run "
                               "the command again. The result of this run is in " +
                               mine};
    }
  }
  if (how.prints) {
    std::ifstream result(mine, std::ios::binary);
    PrintRaw(std::string(std::istreambuf_iterator<char>(result), {}));
  }
  if (!is_dry_run && (!how.keeps_path || named != target.path)) {
    KVFS_RETURN_IF_ERROR(Install(mine, target, &work));
  }
  return FinishMerge(file, versions, obsolete, has_markers, is_dry_run);
}

Result<int> MergeCommand(const AdminFlags& flags, const std::string& path, const MergeFlags& how) {
  KVFS_ASSIGN_OR_RETURN(const Merged merged, MergeVersions(path, how));
  if (!merged.refusal.empty()) {
    PrintToStderr(merged.refusal);
    return kExitProblems;
  }
  const int code = merged.has_markers ? kExitProblems : kExitOk;
  if (how.prints) {
    return code;
  }
  if (flags.json) {
    PrintJson({{"merged", merged.path},
               {"copies", merged.copies},
               {"base", merged.is_three_way ? "ancestor" : ""},
               {"markers", merged.has_markers},
               {"removed", merged.removed}});
    return code;
  }
  for (const std::string& copy : merged.removed) {
    PrintLine("removed " + copy);
  }
  if (how.keeps_path) {
    PrintLine(merged.path + ": kept the version in " + stdfs::path(path).filename().string());
  } else {
    PrintLine(merged.path + ": merged with " + Plural(merged.copies, "other version") +
              (merged.is_three_way ? ", from their common ancestor" : ", without a common ancestor"));
  }
  if (merged.has_markers) {
    PrintToStderr(merged.path + ": edit the lines between <<<<<<< and >>>>>>>");
  }
  return code;
}

}  // namespace kvfs::tools
