#include "tools/admin/merge_command.h"

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <vector>

#include "tools/admin/ask.h"
#include "tools/admin/locate.h"
#include "tools/admin/print.h"
#include "tools/common/paths.h"
#include "tools/common/process.h"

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

 private:
  std::string path_;
};

Status Copy(const std::string& from, const std::string& to) {
  std::ifstream in(from, std::ios::binary);
  std::ofstream out(to, std::ios::binary | std::ios::trunc);  // the inode stays, with its owner
  if (in.peek() != std::ifstream::traits_type::eof()) {
    out << in.rdbuf();
  }
  out.close();
  return in.bad() || !out ? Status::IoError("cannot copy " + from + " to " + to) : Status::Ok();
}

// The conflicts of contents of one file, oldest first, and whom to ask about them.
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
    if (conflict.kind() == "content" && !conflict.versions().empty()) {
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
  return out->flush() ? Status::Ok() : Status::IoError("cannot write the common ancestor out");
}

}  // namespace

Result<int> AncestorCommand(const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(const FileConflicts file, ConflictsOf(path));
  if (file.conflicts.empty()) {
    return Status::NotFound(path + ": nothing is known of two versions of its content");
  }
  if (!file.conflicts.back().has_ancestor()) {
    return Status::NotFound(
        path + ": it was empty before both sides wrote it, or what it held was not kept");
  }
  KVFS_RETURN_IF_ERROR(WriteAncestor(file, file.conflicts.back().ancestor(), &std::cout));
  return kExitOk;
}

Result<int> MergeCommand(const AdminFlags& flags, const std::string& path,
                         const std::string& command) {
  KVFS_ASSIGN_OR_RETURN(FileConflicts file, ConflictsOf(path));
  std::string target;
  std::vector<std::pair<std::string, admin::ConflictAncestor>> copies;
  bool is_three_way = true;
  for (const auto& conflict : file.conflicts) {
    if (!conflict.versions(0).is_there()) {
      continue;
    }
    target = file.mountpoint + conflict.versions(0).path();
    for (const auto& version : conflict.versions()) {
      if (version.is_there() && file.mountpoint + version.path() != target) {
        copies.emplace_back(file.mountpoint + version.path(), conflict.ancestor());
        is_three_way = is_three_way && conflict.has_ancestor();
      }
    }
  }
  if (copies.empty()) {
    return Status::NotFound(path + ": there are no two versions of its content to merge");
  }

  const WorkDirectory work;
  if (work.path().empty()) {
    return Status::IoError("cannot make a directory for temporary files");
  }
  const std::string extension = stdfs::path(target).extension().string();
  const std::string mine = work.path() + "/mine" + extension;
  const std::string base = work.path() + "/base" + extension;
  const std::string theirs = work.path() + "/theirs" + extension;
  KVFS_RETURN_IF_ERROR(Copy(target, mine));
  for (const auto& [copy, ancestor] : copies) {
    std::ofstream base_file(base, std::ios::binary | std::ios::trunc);
    KVFS_RETURN_IF_ERROR(WriteAncestor(file, ancestor, &base_file));
    KVFS_RETURN_IF_ERROR(Copy(copy, theirs));
    const Outcome outcome =
        RunCommand({"sh", "-c", command + " \"$@\"", "merge", mine, base, theirs});
    if (outcome.exit_code != 0) {
      std::fprintf(stderr, "%s%s: the command ended with %d; nothing is changed\n",
                   outcome.output.c_str(), copy.c_str(), outcome.exit_code);
      return kExitProblems;
    }
  }
  KVFS_RETURN_IF_ERROR(Copy(mine, target));
  file.request.mutable_conflicts()->set_action(admin::ConflictsRequest::NEWEST);
  KVFS_RETURN_IF_ERROR(Ask(file.data, file.request).status());
  if (flags.json) {
    PrintJson(
        {{"merged", target}, {"copies", copies.size()}, {"base", is_three_way ? "ancestor" : ""}});
  } else {
    std::printf("%s: merged with %zu other %s, %s\n", target.c_str(), copies.size(),
                copies.size() == 1 ? "version" : "versions",
                is_three_way ? "from their common ancestor" : "without a common ancestor");
  }
  return kExitOk;
}

}  // namespace kvfs::tools
