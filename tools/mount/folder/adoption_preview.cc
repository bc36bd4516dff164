#include "tools/mount/folder/adoption_preview.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>

#include "fs/content/tree_change.h"
#include "fs/content/zeros.h"
#include "fs/model/conflict.h"
#include "fs/model/groups.h"
#include "kvcore/base/hash.h"
#include "kvcore/base/plural.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"
#include "tools/common/os/paths.h"
#include "tools/import/local_files.h"
#include "tools/kvfsd/tree_preview.h"
#include "tools/mount/folder/folder_swap.h"

namespace kvfs::tools {
namespace {

namespace stdfs = std::filesystem;

// Returns the digest that the file would have in kvfs.
Result<Bytes> DigestOfRegularFile(const std::string& path) {
  const fs::Geometry geometry;
  fs::TreeEdit edit;
  fs::Content content{.chunked = true};
  std::ifstream file(path, std::ios::binary);
  Bytes chunk(geometry.chunk_bytes, '\0');
  while (file.read(chunk.data(), geometry.chunk_bytes).gcount() > 0) {
    const ByteView stored = fs::WithoutTrailingZeros(ByteView(chunk).substr(0, file.gcount()));
    edit.chunks[edit.new_limit++] = stored.empty() ? fs::kHole : Sha256(stored);
    content.size += file.gcount();
  }
  if (!file.eof()) {
    return ErrnoStatus("cannot read " + path, errno);
  }
  fs::NodeSet no_nodes(geometry.fan_out);
  const auto change = fs::PlanTreeChange(geometry, {}, 0, edit, &no_nodes);
  if (!change.has_value()) {
    return Status::Corruption("cannot compute the digest of " + path);
  }
  content.tree = change->tree;
  fs::pb::Inode record;
  fs::StoreContent(content, geometry, &record);
  return fs::ContentDigest(record, {});
}

Result<Bytes> DigestOfEntry(const std::string& path, const struct stat& attr) {
  if (S_ISREG(attr.st_mode)) {
    return DigestOfRegularFile(path);
  }
  std::error_code error;
  const std::string target = S_ISLNK(attr.st_mode) ? stdfs::read_symlink(path, error) : "";
  if (error) {
    return ErrnoStatus("cannot read " + path, error.value());
  }
  fs::pb::Inode record;
  record.set_size(target.size());
  return fs::ContentDigest(record, target);
}

// Returns why the entry cannot be copied, or "".
std::string ObstacleOf(const std::string& path, const struct stat& attr) {
  const int needed = S_ISDIR(attr.st_mode) ? R_OK | X_OK : R_OK;
  if ((S_ISDIR(attr.st_mode) || S_ISREG(attr.st_mode)) && access(path.c_str(), needed) != 0) {
    return "you cannot read it";
  }
  const bool is_device = S_ISCHR(attr.st_mode) || S_ISBLK(attr.st_mode);
  return is_device && geteuid() != 0 ? "only root can make a device" : "";
}

class FolderWalk {
 public:
  FolderWalk(std::string folder, const std::optional<InviterFiles>& inviter, bool compares_content)
      : folder_(std::move(folder)), compares_content_(compares_content) {
    if (inviter.has_value()) {
      code_ = inviter->code;
      const admin::TreePreview& theirs = inviter->preview;
      their_list_ = theirs.ignore_list();
      preview_.lacks_shared_list = !theirs.has_ignore_list();
      for (int i = 0; i < std::min(theirs.paths_size(), theirs.contents_size()); ++i) {
        theirs_[theirs.paths(i)] = theirs.contents(i);
      }
    }
  }

  Result<AdoptionPreview> Run(const FolderLists& lists) {
    for (const std::string path : {"/.stfolder", "/.stversions"}) {
      if (PathExists(folder_ + path)) {
        LeaveOut(path, "it is Syncthing's");
      }
    }
    const HomeSurvey home = lists.is_empty() ? HomeSurvey() : SurveyHome(folder_, lists.rules);
    for (const std::string& path : home.unreadable) {
      LeaveOut(path, "it is ignored, and you cannot read all of it");
    }
    for (const HomeSurvey::Item& item : home.items) {
      if (!HasNamesake(item)) {
        KeepHere(item);
        continue;
      }
      for (const std::string& path : item.paths) {
        LeaveOut(path, "it is ignored here, but the others share that name");
      }
    }
    if (!their_list_.empty()) {
      ObeyTheirList(lists);
    }
    KVFS_RETURN_IF_ERROR(VisitEntries(""));
    return std::move(preview_);
  }

 private:
  bool HasNamesake(const HomeSurvey::Item& item) const {
    return std::ranges::any_of(item.paths, [this](const std::string& path) {
      return MarkAt(path).value_or(kWasDeleted) != kWasDeleted;
    });
  }

  void KeepHere(const HomeSurvey::Item& item) {
    for (const std::string& path : item.paths) {
      if (skipped_.insert(path).second) {
        preview_.at_home.push_back(path.substr(1));
      }
    }
  }

  // The mount applies the merged list to each new name. A name that is shared already stays so.
  void ObeyTheirList(const FolderLists& lists) {
    const fs::IgnoreRules merged =
        fs::IgnoreRules().WithList("", fs::ParseIgnoreList(lists.shared_text + "\n" + their_list_));
    for (const HomeSurvey::Item& item : SurveyHome(folder_, merged).items) {
      if (!HasNamesake(item)) {
        KeepHere(item);
      }
    }
  }

  void LeaveOut(const std::string& path, const std::string& reason) {
    if (skipped_.insert(path).second) {
      preview_.not_kept.push_back(path.substr(1) + ": " + reason);
    }
  }

  std::optional<uint64_t> MarkAt(const std::string& path) const {
    const auto found = theirs_.find(PreviewOfPath(code_, path));
    return found == theirs_.end() ? std::nullopt : std::optional(found->second);
  }

  Status VisitEntries(const std::string& directory) {
    const env::posix::UniqueFd fd = OpenQuietly(AT_FDCWD, folder_ + directory, O_DIRECTORY);
    std::vector<std::string> names;
    if (const int error = fd.get() < 0 ? errno : ListNames(fd.get(), &names); error != 0) {
      return ErrnoStatus("cannot list " + folder_ + directory, error);
    }
    std::ranges::sort(names);
    const size_t conflicts = preview_.conflicts.size();
    const size_t brought_back = preview_.brought_back.size();
    const uint64_t new_files = preview_.new_files;
    for (const std::string& name : names) {
      std::string path = directory;
      path.append("/").append(name);
      if (!skipped_.contains(path)) {
        KVFS_RETURN_IF_ERROR(Visit(path));
      }
    }
    // Two sides of a unit are not merged file by file.
    const auto* const group = fs::groups::KindOfDirectory({}, {names.begin(), names.end()});
    if (group != nullptr && !group->is_git && MarkAt(directory) == kIsDirectory &&
        preview_.new_files > new_files) {
      preview_.brought_back.resize(brought_back);
      preview_.conflicts.resize(conflicts);
      preview_.conflicts.push_back(directory.substr(1));
    }
    return Status::Ok();
  }

  Status Visit(const std::string& path) {
    struct stat attr{};
    if (lstat((folder_ + path).c_str(), &attr) != 0) {
      return ErrnoStatus("cannot read " + folder_ + path, errno);
    }
    if (const std::string obstacle = ObstacleOf(folder_ + path, attr); !obstacle.empty()) {
      preview_.obstacles.push_back(path.substr(1) + ": " + obstacle);
      return Status::Ok();
    }
    if (geteuid() != 0 && attr.st_uid != geteuid()) {
      preview_.not_kept.push_back(path.substr(1) + ": its owner, which only root can set");
    }
    if (!S_ISDIR(attr.st_mode)) {
      return VisitFile(path, attr);
    }
    if (const uint64_t mark = MarkAt(path).value_or(kIsDirectory);
        mark != kIsDirectory && mark != kWasDeleted) {
      preview_.conflicts.push_back(path.substr(1));
    }
    return VisitEntries(path);
  }

  // Returns the database that the file belongs to, if both sides have that.
  std::optional<std::string> CommonDatabaseOf(const std::string& path) const {
    const size_t name = path.rfind('/') + 1;
    const std::optional<Bytes> main = fs::groups::MainFileOf(ByteView(path).substr(name));
    if (!main.has_value()) {
      return std::nullopt;
    }
    const std::string database = path.substr(0, name) + *main;
    struct stat attr{};
    const bool is_common = lstat((folder_ + database).c_str(), &attr) == 0 &&
                           fs::groups::MayBeDatabase(attr.st_mode, attr.st_size) &&
                           MarkAt(database).value_or(kWasDeleted) != kWasDeleted;
    return is_common ? std::optional(database) : std::nullopt;
  }

  void AddConflict(const std::string& path) {
    if (conflicted_.insert(path).second) {
      preview_.conflicts.push_back(path.substr(1));
    }
  }

  Status VisitFile(const std::string& path, const struct stat& attr) {
    const std::optional<uint64_t> mark = MarkAt(path);
    const bool is_list = path.substr(1) == fs::kIgnoreFileName;  // its lines are merged
    const std::optional<std::string> database = CommonDatabaseOf(path);
    if (mark == kWasDeleted && !database.has_value()) {
      preview_.brought_back.push_back(path.substr(1));
    } else if (mark == kIsUnknown ||
               ((mark.has_value() || database.has_value()) && !compares_content_)) {
      preview_.undecided.push_back(path.substr(1));
    } else if (mark.has_value() || database.has_value()) {
      KVFS_ASSIGN_OR_RETURN(const Bytes digest, DigestOfEntry(folder_ + path, attr));
      if (mark == PreviewOfContent(digest)) {
        ++preview_.equal_files;
        return Status::Ok();
      }
      if (!is_list) {
        AddConflict(database.value_or(path));
      }
    }
    preview_.adds_to_list = preview_.adds_to_list || is_list;
    ++preview_.new_files;
    constexpr int64_t kBlockBytes = 512;  // holes are not sent
    preview_.new_bytes +=
        S_ISREG(attr.st_mode) ? std::min<int64_t>(attr.st_size, attr.st_blocks * kBlockBytes) : 0;
    return Status::Ok();
  }

  const std::string folder_;
  const bool compares_content_;
  std::string code_;
  std::string their_list_;
  std::map<uint64_t, uint64_t> theirs_;  // as in admin::TreePreview
  std::set<std::string> skipped_;
  std::set<std::string> conflicted_;
  AdoptionPreview preview_;
};

std::string Section(const std::string& heading, const std::vector<std::string>& lines) {
  std::string text = lines.empty() ? "" : heading + ":\n";
  for (const std::string& line : lines) {
    text += "  " + Printable(line) + "\n";
  }
  return text;
}

std::string DeletedFiles(const AdoptionPreview& preview) {
  return Plural(preview.brought_back.size(), "file") +
         " that the other machines have deleted or moved";
}

}  // namespace

Result<AdoptionPreview> PreviewAdoption(const std::string& folder, const FolderLists& lists,
                                        const std::optional<InviterFiles>& inviter,
                                        bool compares_content) {
  return FolderWalk(folder, inviter, compares_content).Run(lists);
}

Status CheckIsReadable(const AdoptionPreview& preview) {
  return preview.obstacles.empty()
             ? Status::Ok()
             : Status::InvalidArgument(Section("these cannot be copied", preview.obstacles) +
                                       "move them out of the folder, or change their permissions");
}

std::string AdoptionPreviewText(const AdoptionPreview& preview, bool joins) {
  const std::string files =
      Plural(preview.new_files, "file") + " (" + FormatSize(preview.new_bytes) + ")";
  return Section("would keep on this machine", preview.at_home) +
         Section("would keep both versions of " + Plural(preview.conflicts.size(), "file"),
                 preview.conflicts) +
         Section("would compare, and keep both versions if they differ", preview.undecided) +
         Section("would bring back " + DeletedFiles(preview), preview.brought_back) +
         Section("would not keep", preview.not_kept) +
         (preview.lacks_shared_list ? "the inviting machine cannot read the shared .kvfsignore, "
                                      "which may keep more on this machine\n"
                                    : "") +
         (joins && preview.adds_to_list
              ? "would add this folder's lines to the .kvfsignore that all machines obey\n"
              : "") +
         (joins ? "would send " + files + "; " + std::to_string(preview.equal_files) +
                      " already there\nnothing was changed, and the token is still valid\n"
                : "would import " + files + ", which invited machines get\nnothing was changed\n");
}

std::string BroughtBackText(const AdoptionPreview& preview) {
  return Section("brought back " + DeletedFiles(preview), preview.brought_back);
}

}  // namespace kvfs::tools
