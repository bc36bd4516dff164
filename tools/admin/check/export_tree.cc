#include "tools/admin/check/export_tree.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <map>
#include <set>
#include <utility>

#include "fs/local/spool_name.h"
#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "kvcore/env/posix/posix_env.h"
#include "tools/admin/check/export_forecast.h"
#include "tools/admin/check/export_mark.h"
#include "tools/admin/check/offline_access.h"
#include "tools/backup/free_name.h"
#include "tools/backup/posix_sink.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

using env::posix::UniqueFd;

backup::Entry EntryOf(const fs::pb::Inode& record, const Bytes& name) {
  backup::Entry entry;
  entry.set_name(name);
  entry.set_mode(record.mode());
  entry.set_uid(record.uid());
  entry.set_gid(record.gid());
  entry.set_rdev(record.rdev());
  entry.mutable_atime()->set_seconds(record.atime().seconds());
  entry.mutable_atime()->set_nanos(record.atime().nanos());
  entry.mutable_mtime()->set_seconds(record.mtime().seconds());
  entry.mutable_mtime()->set_nanos(record.mtime().nanos());
  return entry;
}

// One of the two stores of a data directory: the shared one, or that of the machine-local files.
struct ExportSource {
  ExportSource(std::unique_ptr<fs::OfflineStore> opened, std::string path, env::Env env)
      : store(std::move(opened)),
        directory(std::move(path)),
        tree(store.get(), env, BlockingWaiter()) {}

  const std::unique_ptr<fs::OfflineStore> store;
  const std::string directory;
  fs::StoredTree tree;
  std::set<fs::Ino> seen;
  std::map<fs::Ino, std::string> linked;  // the first path of each file with several names
};

// A directory of the target that is being filled.
struct ExportDirectory {
  Bytes Claim(const Bytes& wanted) { return ClaimName(wanted, &taken); }

  UniqueFd fd;
  std::string path;  // below the target, with a leading slash; empty for the target itself
  std::set<Bytes> taken;
  size_t depth = 0;
};

// Its methods return only the errors that end the export.
class Exporter {
 public:
  // `local` is null if there are no machine-local files.
  Exporter(const ExportRequest& request, ExportSource* shared, ExportSource* local)
      : request_(request), shared_(shared), local_(local) {}

  Result<ExportCounts> Run() {
    KVFS_ASSIGN_OR_RETURN(const fs::InodeRef part, FindPart());
    KVFS_RETURN_IF_ERROR(OpenTarget());
    const Status written = WriteTree(part);
    if (written.ok()) {
      return counts_;
    }
    if (is_trial()) {
      return written;
    }
    if (mark_.has_value()) {
      (void)mark_->Save();  // if it fails, the next run only writes more again
      return written;
    }
    return Status(written.code(), written.message() + "; the export is incomplete, so empty " +
                                      request_.target + " before you repeat it");
  }

 private:
  bool is_trial() const { return request_.target.empty(); }
  bool resumes() const { return mark_.has_value() && mark_->resumes(); }

  Result<fs::InodeRef> FindPart() {
    fs::InodeRef ref{fs::kRootIno, fs::kRootIno};
    for (const std::filesystem::path& step :
         std::filesystem::path(request_.only).lexically_normal().relative_path()) {
      if (step.empty() || step == ".") {
        continue;
      }
      const auto names = ref.ino == ref.home ? NamesIn(shared_, ref.ino, request_.only)
                                             : std::vector<fs::StoredTree::Name>();
      const auto found = std::ranges::find(names, step.string(), &fs::StoredTree::Name::name);
      if (found == names.end()) {
        return Status::NotFound("that state has no " + request_.only +
                                "; write the path as seen from the top of the folder");
      }
      ref = found->ref;
      only_.push_back(found->name);
    }
    return ref;
  }

  Status OpenTarget() {
    if (is_trial()) {
      return Status::Ok();
    }
    KVFS_RETURN_IF_ERROR(MakeDirectories(request_.target));
    top_.fd = UniqueFd(open(request_.target.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (top_.fd.get() < 0) {
      return ErrnoStatus("cannot open " + request_.target, errno);
    }
    if (!request_.mark.empty()) {
      KVFS_ASSIGN_OR_RETURN(mark_, ExportMark::Open(top_.fd.get(), request_.target, request_.mark));
      top_.taken.insert(ExportMark::Name());
    }
    return Status::Ok();
  }

  Status WriteTree(fs::InodeRef part) {
    Prepare(shared_);
    if (local_ != nullptr) {
      Prepare(local_);
      for (const fs::StoredTree::Name& shadow : NamesIn(local_, fs::kRootIno, local_->directory)) {
        shadows_[shadow.name] = shadow.ref;
      }
    }
    if (request_.read_ahead != nullptr) {
      forecast_.emplace(&shared_->tree, part, request_.read_ahead);
      counts_.whole_bytes = request_.measures ? forecast_->Measure() : 0;
    }
    KVFS_RETURN_IF_ERROR(FillDirectory(shared_, fs::kRootIno, &top_));
    if (only_.empty()) {
      KVFS_RETURN_IF_ERROR(WriteNameless(shared_));
      KVFS_RETURN_IF_ERROR(local_ == nullptr ? Status::Ok() : WriteNameless(local_));
    }
    KVFS_RETURN_IF_ERROR(ShowProgress());  // the last file may have met an outage
    if (is_trial()) {
      return Status::Ok();
    }
    if (mark_.has_value()) {
      KVFS_RETURN_IF_ERROR(Checked(mark_->Remove(), "write", ""));
    }
    KVFS_RETURN_IF_ERROR(FinishDirectory(shared_, fs::kRootIno, top_));
    // The user may delete the store next.
    return Checked(posix_sink::Sync(top_.fd.get()), "write", "");
  }

  std::string Shown(const std::string& path) const {
    return is_trial() ? "." + path : request_.target + path;
  }

  Status Checked(int error, const std::string& verb, const std::string& path) const {
    return error == 0 ? Status::Ok() : ErrnoStatus("cannot " + verb + " " + Shown(path), error);
  }

  void ReportUnreadable(const std::string& shown, fs::Errno error, const std::string& outcome) {
    const bool is_damaged = error == fs::Errno(EIO);
    request_.report({shown, is_damaged ? "damaged" : "missing",
                     shown + (is_damaged ? " is damaged in the store" : " is not on this machine") +
                         "; " + outcome});
  }

  // Reports what the target has refused.
  Status Tolerate(const Status& status, const std::string& path) {
    if (!status.ok() && status.code() != Code::kNoSpace) {
      request_.report({Shown(path), "refused", status.message()});
      return Status::Ok();
    }
    return status;
  }

  Status ShowProgress() {
    if (mark_.has_value()) {
      KVFS_RETURN_IF_ERROR(Checked(mark_->SaveNowAndThen(), "write", ""));
    }
    return request_.progress(counts_) ? Status::Ok() : Status::Unavailable("interrupted");
  }

  void Prepare(ExportSource* source) {
    source->seen.insert(fs::kRootIno);
    const engine::Stats stats = source->store->db()->GetStats();
    counts_.whole_bytes += stats.DiskBytes();
    if (!stats.background_error.ok()) {
      request_.report({source->directory, "damaged",
                       stats.background_error.message() + "; the latest changes are missing"});
    }
    if (!source->store->KeepsAllKeys()) {
      request_.report({source->directory, "missing",
                       source->directory + " holds only a part of its cluster's directories"});
    }
  }

  std::vector<fs::StoredTree::Name> NamesIn(ExportSource* source, fs::Ino directory,
                                            const std::string& shown) {
    std::vector<fs::StoredTree::Name> names;
    if (const fs::Errno listed = source->tree.ListNames(directory, &names); !listed.ok()) {
      ReportUnreadable(shown, listed, "some of its entries were not exported");
    }
    return names;
  }

  // The shadow is the directory of the local store that holds a shared directory's local children.
  std::optional<fs::InodeRef> ShadowOf(const ExportSource* source, fs::Ino directory) const {
    const auto found = shadows_.find(std::to_string(directory));
    return source == shared_ && found != shadows_.end() ? std::optional(found->second)
                                                        : std::nullopt;
  }

  // Returns the content of a private file that a crash has kept from its shared inode, or nullopt.
  // A spool that is not taken here has no path, and so is reported and goes to lost+found.
  std::optional<fs::StoredTree::Version> TakeSpoolOf(const ExportSource* source,
                                                     const fs::StoredTree::Version& file) {
    const Bytes start = fs::SpoolNameStart(file.ref.ino);
    const auto found = shadows_.lower_bound(start);
    const bool has_spool = found != shadows_.end() && found->first.starts_with(start);
    if (source != shared_ || !has_spool || file.record.size() > 0) {
      return std::nullopt;
    }
    const auto versions = local_->tree.Load(found->second);
    if (!versions.ok()) {
      return std::nullopt;
    }
    local_->seen.insert(found->second.ino);
    return versions->front();
  }

  Status FillDirectory(ExportSource* source, fs::Ino ino, ExportDirectory* directory) {
    // Local names go first: as on the mount, they prevail over shared ones.
    if (const auto shadow = ShadowOf(source, ino)) {
      local_->seen.insert(shadow->ino);
      KVFS_RETURN_IF_ERROR(FillDirectory(local_, shadow->ino, directory));
    }
    std::vector<fs::StoredTree::Name> names = NamesIn(source, ino, Shown(directory->path));
    if (directory->depth < only_.size()) {
      std::erase_if(names, [&](const auto& name) { return name.name != only_[directory->depth]; });
    }
    if (mark_.has_value()) {
      directory->taken.insert(ExportMark::PartialName());
    }
    for (fs::StoredTree::Name& name : names) {
      name.name = directory->Claim(name.name);
    }
    for (const fs::StoredTree::Name& name : names) {
      KVFS_RETURN_IF_ERROR(WriteInode(source, name.ref, name.name, directory));
    }
    return Status::Ok();
  }

  // Comes last, because the mode may forbid new entries, and they would change the mtime.
  Status FinishDirectory(ExportSource* source, fs::Ino ino, const ExportDirectory& directory) {
    auto versions = source->tree.Load({ino, ino});
    if (!versions.ok()) {
      ReportUnreadable(Shown(directory.path), versions.error(), "its attributes were not exported");
      return Status::Ok();
    }
    fs::pb::Inode& record = versions->front().record;
    if (const auto shadow = ShadowOf(source, ino)) {
      const auto local = local_->tree.Load(*shadow);
      if (local.ok() && fs::GetTime(local->front().record.mtime()) > fs::GetTime(record.ctime())) {
        *record.mutable_mtime() = local->front().record.mtime();
      }
    }
    if (source == local_ && record.sole_link().parent() == fs::kRootIno) {
      record.clear_xattr_bits();  // those of a shadow are kvfs's own
    }
    return SetAttributes(source, versions->front(), directory.fd.get(), ".", directory.path);
  }

  Status SetAttributes(ExportSource* source, const fs::StoredTree::Version& version, int directory,
                       const Bytes& name, const std::string& path) {
    backup::Entry entry = EntryOf(version.record, name);
    std::map<Bytes, Bytes> xattrs;
    if (version.record.xattr_bits() != 0) {
      if (const fs::Errno read = source->tree.ReadXattrs(version.ref, &xattrs); !read.ok()) {
        ReportUnreadable(Shown(path), read, "some of its extended attributes were not exported");
      }
    }
    for (const auto& [key, value] : xattrs) {
      backup::Xattr* const xattr = entry.add_xattrs();
      xattr->set_name(key);
      xattr->set_value(value);
    }
    if (is_trial()) {
      return Status::Ok();
    }
    posix_sink::Refusals refusals;
    const int rights =
        posix_sink::SetRights(directory, name, entry, posix_sink::Xattrs::kExact, &refusals);
    const int times = posix_sink::SetTimes(directory, name, entry, &refusals);
    const Status set = Checked(rights != 0 ? rights : times, "set the attributes of", path);
    return Tolerate(set.ok() ? refusals.ToStatus(Shown(path)) : set, path);
  }

  Result<ExportDirectory> MakeDirectory(const ExportDirectory& parent, const Bytes& name) const {
    ExportDirectory directory{.path = parent.path + "/" + name, .depth = parent.depth + 1};
    if (is_trial()) {
      return directory;
    }
    if (mkdirat(parent.fd.get(), name.c_str(), S_IRWXU) == 0 ||
        (errno == EEXIST && resumes() &&
         fchmodat(parent.fd.get(), name.c_str(), S_IRWXU, AT_SYMLINK_NOFOLLOW) == 0)) {
      directory.fd = UniqueFd(
          openat(parent.fd.get(), name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    }
    if (directory.fd.get() < 0) {
      return ErrnoStatus("cannot create " + Shown(directory.path), errno);
    }
    return directory;
  }

  // Sets errno if it fails.
  bool Link(const std::string& first, const ExportDirectory& parent, const Bytes& name) const {
    if (linkat(top_.fd.get(), first.c_str() + 1, parent.fd.get(), name.c_str(), 0) == 0) {
      return true;
    }
    struct stat original{};
    struct stat found{};
    return errno == EEXIST &&
           fstatat(top_.fd.get(), first.c_str() + 1, &original, AT_SYMLINK_NOFOLLOW) == 0 &&
           fstatat(parent.fd.get(), name.c_str(), &found, AT_SYMLINK_NOFOLLOW) == 0 &&
           original.st_ino == found.st_ino;
  }

  bool Relink(ExportSource* source, fs::InodeRef ref, const std::string& first,
              const ExportDirectory& parent, const Bytes& name) const {
    const auto versions = source->tree.Load(ref);
    return versions.ok() &&
           mark_->Look(parent.fd.get(), name, EntryOf(versions->front().record, name)) !=
               ExportMark::Found::kChanged &&
           unlinkat(parent.fd.get(), name.c_str(), 0) == 0 && Link(first, parent, name);
  }

  // `name` has been claimed in `parent`.
  Status WriteInode(ExportSource* source, fs::InodeRef ref, const Bytes& name,
                    ExportDirectory* parent) {
    KVFS_RETURN_IF_ERROR(ShowProgress());
    const std::string path = parent->path + "/" + name;
    const bool is_new = source->seen.insert(ref.ino).second;
    if (ref.ino == ref.home) {
      if (!is_new) {  // concurrent moves can give a directory two names, or form a cycle
        return Status::Ok();
      }
      auto directory = MakeDirectory(*parent, name);
      if (!directory.ok()) {
        return Tolerate(directory.error(), path);
      }
      ++counts_.entries;
      KVFS_RETURN_IF_ERROR(FillDirectory(source, ref.ino, &*directory));
      return FinishDirectory(source, ref.ino, *directory);
    }
    if (forecast_.has_value() && source == shared_) {
      forecast_->Reach(ref.ino);
    }
    if (const auto first = source->linked.find(ref.ino); first != source->linked.end()) {
      if (is_trial() || Link(first->second, *parent, name)) {
        ++counts_.entries;
        return Status::Ok();
      }
      // The first name has a new file if the earlier run's was not known to be durable.
      if (errno == EEXIST && resumes() && Relink(source, ref, first->second, *parent, name)) {
        ++counts_.entries;
        return Status::Ok();
      }
      KVFS_RETURN_IF_ERROR(Tolerate(
          ErrnoStatus(Shown(path) + " is a copy: cannot link it to " + Shown(first->second), errno),
          path));
    }
    const auto versions = source->tree.Load(ref);
    if (!versions.ok()) {
      ReportUnreadable(Shown(path), versions.error(), "it was not exported");
      return Status::Ok();
    }
    for (const fs::StoredTree::Version& version : *versions) {
      const Bytes own = version.lost ? parent->Claim(fs::ConflictName(name, *version.lost)) : name;
      KVFS_RETURN_IF_ERROR(WriteFile(source, version, own, *parent));
    }
    return Status::Ok();
  }

  Status WriteFile(ExportSource* source, const fs::StoredTree::Version& version, const Bytes& name,
                   const ExportDirectory& parent) {
    using Found = ExportMark::Found;
    const std::string path = parent.path + "/" + name;
    const Found found = mark_.has_value()
                            ? mark_->Look(parent.fd.get(), name, EntryOf(version.record, name))
                            : Found::kNothing;
    if (found == Found::kChanged) {
      request_.report({Shown(path), "refused",
                       Shown(path) + " has changed since it was written, and stays as it is"});
      return Status::Ok();
    }
    if (found == Found::kComplete) {
      counts_.bytes += version.record.size();
      counts_.kept_bytes += version.record.size();
    } else {
      KVFS_ASSIGN_OR_RETURN(const bool is_written,
                            is_trial() ? CopyContent(source, version, UniqueFd(), path)
                                       : CreateFile(source, version, name, parent));
      if (!is_written) {
        return Status::Ok();
      }
    }
    ++counts_.entries;
    if (version.record.nlink() > 1 && !version.lost.has_value()) {
      source->linked.emplace(version.ref.ino, path);
    }
    return Status::Ok();
  }

  // Renames the partial file. Sets errno if it fails.
  bool GiveName(int directory, const Bytes& name) const {
    // The target may take names that differ only in case for one.
    if (!resumes() && faccessat(directory, name.c_str(), F_OK, AT_SYMLINK_NOFOLLOW) == 0) {
      errno = EEXIST;
      return false;
    }
    return renameat(directory, ExportMark::PartialName().c_str(), directory, name.c_str()) == 0;
  }

  // Returns false after reporting why the file is not there.
  Result<bool> CreateFile(ExportSource* source, const fs::StoredTree::Version& version,
                          const Bytes& name, const ExportDirectory& parent) {
    const std::string path = parent.path + "/" + name;
    const int directory = parent.fd.get();
    const Bytes first_name = mark_.has_value() ? ExportMark::PartialName() : name;
    backup::Entry entry = EntryOf(version.record, name);
    entry.set_target(version.inline_bytes);
    UniqueFd file;
    int error = posix_sink::Create(directory, first_name, entry, &file);
    if (error == EEXIST && resumes() && unlinkat(directory, first_name.c_str(), 0) == 0) {
      error = posix_sink::Create(directory, first_name, entry, &file);
    }
    if (error != 0) {
      KVFS_RETURN_IF_ERROR(Tolerate(Checked(error, "create", path), path));
      return false;
    }
    Result<bool> is_whole = CopyContent(source, version, std::move(file), path);
    if (is_whole.ok() && *is_whole) {
      KVFS_RETURN_IF_ERROR(SetAttributes(source, version, directory, first_name, path));
      if (first_name == name || GiveName(directory, name)) {
        return true;
      }
      const Status refused = Tolerate(Checked(errno, "create", path), path);
      is_whole = refused.ok() ? Result<bool>(false) : refused;
    }
    // A part of a file would pass for the whole.
    if (unlinkat(directory, first_name.c_str(), 0) != 0) {
      return ErrnoStatus("cannot remove the incomplete " + Shown(path), errno);
    }
    return is_whole;
  }

  // Returns false after reporting why the file is not whole. A trial passes no `file`.
  Result<bool> CopyContent(ExportSource* source, const fs::StoredTree::Version& version,
                           UniqueFd file, const std::string& path) {
    if (!S_ISREG(version.record.mode())) {
      return true;
    }
    const std::optional<fs::StoredTree::Version> spool = TakeSpoolOf(source, version);
    const fs::StoredTree::Version& content = spool.has_value() ? *spool : version;
    fs::StoredTree& tree = spool.has_value() ? local_->tree : source->tree;
    const uint64_t bytes_before = counts_.bytes;
    Status written;
    Status may_go_on;
    const fs::Errno read = tree.ReadData(content, [&](uint64_t offset, ByteView bytes) {
      counts_.bytes += bytes.size();
      if (file.valid()) {
        written = Checked(posix_sink::Write(file.get(), offset, bytes), "write", path);
      }
      may_go_on = ShowProgress();
      return written.ok() && may_go_on.ok();
    });
    KVFS_RETURN_IF_ERROR(may_go_on);
    if (read.ok() && written.ok() && file.valid()) {
      written = Checked(posix_sink::Close(std::move(file), content.record.size()), "write", path);
    }
    if (!read.ok() && written.ok()) {
      ReportUnreadable(Shown(path), read, "it was not exported");
    }
    KVFS_RETURN_IF_ERROR(Tolerate(written, path));
    const bool is_whole = read.ok() && written.ok();
    counts_.bytes = is_whole ? counts_.bytes : bytes_before;
    return is_whole;
  }

  // Rescues what no path leads to: the contents of a damaged directory, or of one that another
  // machine has removed in a conflict that is not resolved yet.
  Status WriteNameless(ExportSource* source) {
    std::vector<fs::pb::Inode> nameless;
    if (!source->tree.ListNameless(source->seen, &nameless).ok()) {
      ReportUnreadable(source->directory, EIO, "files that have lost their names may be missing");
    }
    for (const fs::pb::Inode& record : nameless) {
      const fs::Ino ino = record.ino();
      std::vector<fs::StoredTree::Name> names;
      if (source->seen.contains(ino) ||
          (S_ISDIR(record.mode()) && !ShadowOf(source, ino).has_value() &&
           source->tree.ListNames(ino, &names).ok() && names.empty())) {
        continue;
      }
      if (lost_and_found_.path.empty()) {
        KVFS_ASSIGN_OR_RETURN(lost_and_found_, MakeDirectory(top_, top_.Claim("lost+found")));
      }
      const Bytes& last_name = record.sole_link().name();
      const Bytes name = lost_and_found_.Claim(
          std::to_string(ino) + (fs::CheckName(last_name).ok() ? "-" + last_name : ""));
      const std::string shown = Shown(lost_and_found_.path + "/" + name);
      request_.report({shown, "nameless", shown + " has no path in the store"});
      KVFS_RETURN_IF_ERROR(WriteInode(source, {ino, record.home()}, name, &lost_and_found_));
    }
    return Status::Ok();
  }

  const ExportRequest& request_;
  ExportSource* const shared_;
  ExportSource* const local_;
  // The root of the local store. A shadow's name is the shared directory's inode number.
  std::map<Bytes, fs::InodeRef> shadows_;
  std::vector<Bytes> only_;  // the names on the way to the one part that is wanted
  std::optional<ExportForecast> forecast_;
  std::optional<ExportMark> mark_;
  ExportDirectory top_;
  ExportDirectory lost_and_found_;  // made when it is needed
  ExportCounts counts_;
};

Status CheckExportTarget(const ExportRequest& request) {
  if (request.target.empty() || (!request.mark.empty() && ExportMark::TextIn(request.target))) {
    return Status::Ok();
  }
  if (IsWithin(request.target, request.data_directory)) {
    return Status::InvalidArgument(request.target +
                                   " is inside the data directory; export to another place");
  }
  std::error_code error;
  if (std::filesystem::exists(request.target, error) &&
      !(std::filesystem::is_directory(request.target, error) &&
        std::filesystem::is_empty(request.target, error))) {
    return Status::AlreadyExists(request.target +
                                 " is not empty; export into an empty or new directory");
  }
  return Status::Ok();
}

}  // namespace

Result<ExportCounts> Export(const ExportRequest& request) {
  constexpr int kThreads = 2;
  KVFS_RETURN_IF_ERROR(CheckExportTarget(request));
  env::posix::PosixEnv posix(kThreads);
  const env::Env env = posix.env();
  std::shared_ptr<const SecretKey> key = request.key;
  if (key == nullptr) {
    KVFS_ASSIGN_OR_RETURN(key, LoadEncryptionKey(request.encryption));
  }
  const node::NodeOptions options = OfflineOptions(key, ProgramName() + " export");
  node::NodeOptions of_shared = options;
  of_shared.memory_bytes = request.memory_bytes.value_or(options.memory_bytes);
  KVFS_ASSIGN_OR_RETURN(
      auto store, fs::OfflineStore::Open(request.data_directory, of_shared, env, BlockingWaiter()));
  if (request.read_chunk) {
    store->ReadChunksWith(request.read_chunk);
  }
  ExportSource shared(std::move(store), request.data_directory, env);

  const std::string local_directory = LocalStoreIn(request.data_directory);
  KVFS_ASSIGN_OR_RETURN(const bool has_local, env.files->Exists(local_directory));
  std::optional<ExportSource> local;
  if (has_local) {
    auto opened = fs::OfflineStore::Open(local_directory, options, env, BlockingWaiter());
    if (opened.ok()) {
      local.emplace(std::move(*opened), local_directory, env);
    } else {
      request.report({local_directory, "damaged",
                      opened.error().message() + "; no machine-local file was exported"});
    }
  }
  return Exporter(request, &shared, local ? &*local : nullptr).Run();
}

}  // namespace kvfs::tools
