#include "tools/mount/folder/local_rescue.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <climits>
#include <map>
#include <set>

#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/mount/vfs.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "tools/admin/check/stored_tree.h"
#include "tools/common/os/paths.h"
#include "tools/mount/folder/store_rescue.h"

namespace kvfs::tools {
namespace {

using env::posix::BlockingWait;
using fs::Errno;

// Its methods note what is unreadable, and return only the errors of the new store.
class LocalTreeCopy {
 public:
  LocalTreeCopy(StoredTree* from, fs::Vfs* to, const fs::Credentials& owner)
      : from_(from), to_(to), owner_(owner) {}

  fs::FsResult<LocalRescue> Run(const std::vector<LostCommits>& gaps) {
    outcome_.has_lost_changes = !gaps.empty();
    for (const LostCommits& gap : gaps) {
      unfilled_.merge(FindUnfilled(gap, std::bind_front(&LocalTreeCopy::IsEmptyFile, this)));
      for (const fs::InodeRef file : gap.mentioned) {
        mentioned_.insert(file.ino);
      }
    }
    seen_.insert(fs::kRootIno);
    KVFS_RETURN_IF_ERROR(Fill(fs::kRootIno, {.ino = fs::kRootIno}));
    const std::map<fs::Ino, fs::pb::Inode> nameless = FindNameless();
    // The tops of the lost trees come first, so that the rest keeps its names.
    for (const bool only_tops : {true, false}) {
      for (const auto& [ino, record] : nameless) {
        const bool is_top = !nameless.contains(record.sole_link().parent());
        if (!seen_.contains(ino) && (is_top || !only_tops)) {
          KVFS_RETURN_IF_ERROR(CopyNameless(record));
        }
      }
    }
    return std::move(outcome_);
  }

 private:
  // A directory of the new store.
  struct Place {
    fs::Ino ino = 0;
    std::string path{};  // in the folder, for messages
  };

  bool IsEmptyFile(fs::InodeRef file) {
    const auto versions = from_->Load(file);
    return versions.ok() && S_ISREG(versions->front().record.mode()) &&
           versions->front().record.size() == 0;
  }

  // NOLINTBEGIN(misc-no-recursion): as deep as the tree, and no directory is entered twice
  Errno Fill(fs::Ino source, const Place& copy) {
    directories_[source] = copy;
    std::vector<StoredTree::Name> names;
    if (!from_->ListNames(source, &names).ok()) {
      outcome_.lost.push_back(copy.path + "/...");
    }
    for (const StoredTree::Name& name : names) {
      KVFS_RETURN_IF_ERROR(Copy(name.ref, copy, name.name));
    }
    return 0;
  }

  Errno Copy(fs::InodeRef source, const Place& parent, const Bytes& name) {
    const bool is_new = seen_.insert(source.ino).second;
    if (source.ino == source.home) {
      return is_new ? CopyDirectory(source, parent, name) : Errno();
    }
    if (const auto first = linked_.find(source.ino); first != linked_.end()) {
      const auto link = BlockingWait(to_->Link(first->second, parent.ino, name));
      return link.ok() ? Errno() : link.error();
    }
    const auto versions = from_->Load(source);
    bool is_whole = versions.ok() && !unfilled_.contains(source.ino);
    if (is_whole) {
      KVFS_ASSIGN_OR_RETURN(is_whole, CopyFile(versions->front(), parent.ino, name));
    }
    if (is_whole) {
      ++outcome_.files;
      if (mentioned_.contains(source.ino)) {
        outcome_.doubtful.push_back(parent.path + "/" + name);
      }
    } else {
      outcome_.lost.push_back(parent.path + "/" + name);
    }
    return 0;
  }

  // The entries are worth having also if the directory's own record is lost.
  Errno CopyDirectory(fs::InodeRef source, const Place& parent, const Bytes& name) {
    KVFS_ASSIGN_OR_RETURN(const fs::NodeReply made,
                          BlockingWait(to_->MakeDirectory(parent.ino, name, S_IRWXU, owner_)));
    const bool is_shadow = parent.ino == fs::kRootIno;
    const Place copy{made.attr.ino, is_shadow ? PathOfShadow(source) : parent.path + "/" + name};
    const auto versions = from_->Load(source);
    KVFS_RETURN_IF_ERROR(Fill(source.ino, copy));
    return versions.ok() ? CopyAttributes(versions->front(), copy.ino) : Errno();
  }
  // NOLINTEND(misc-no-recursion)

  // Returns false, and leaves nothing, unless all of the content is readable.
  fs::FsResult<bool> CopyFile(const StoredTree::Version& file, fs::Ino parent, const Bytes& name) {
    const fs::pb::Inode& record = file.record;
    if (S_ISLNK(record.mode()) && file.inline_bytes.empty()) {
      return false;
    }
    fs::NodeReply made;
    if (S_ISLNK(record.mode())) {
      KVFS_ASSIGN_OR_RETURN(
          made, BlockingWait(to_->MakeSymlink(parent, name, file.inline_bytes, owner_)));
    } else {
      KVFS_ASSIGN_OR_RETURN(
          made, BlockingWait(to_->MakeNode(parent, name, record.mode(), record.rdev(), owner_)));
    }
    bool is_whole = true;
    if (S_ISREG(record.mode())) {
      KVFS_ASSIGN_OR_RETURN(is_whole, CopyContent(file, made.attr.ino));
    }
    if (is_whole) {
      KVFS_RETURN_IF_ERROR(CopyAttributes(file, made.attr.ino));
    } else {
      KVFS_RETURN_IF_ERROR(BlockingWait(to_->Unlink(parent, name)));
    }
    if (is_whole && record.nlink() > 1) {
      linked_[file.ref.ino] = made.attr.ino;
    } else {
      to_->Forget(made.attr.ino, 1);
    }
    return is_whole;
  }

  fs::FsResult<bool> CopyContent(const StoredTree::Version& file, fs::Ino copy) {
    KVFS_ASSIGN_OR_RETURN(const fs::OpenReply opened, BlockingWait(to_->Open(copy, O_WRONLY)));
    Errno written;
    const Errno read = from_->ReadData(file, [&](uint64_t offset, ByteView bytes) {
      const auto taken = BlockingWait(to_->Write(copy, opened.handle, offset, Bytes(bytes)));
      written = taken.ok() ? Errno() : taken.error();
      return written.ok();
    });
    const Errno flushed = BlockingWait(to_->Flush(copy, opened.handle));
    const Errno released = BlockingWait(to_->Release(copy, opened.handle));
    for (const Errno error : {written, flushed, released}) {
      KVFS_RETURN_IF_ERROR(error);
    }
    return read.ok();
  }

  Errno CopyAttributes(const StoredTree::Version& source, fs::Ino copy) {
    const fs::pb::Inode& record = source.record;
    const fs::SetAttrRequest request{.set_mode = !S_ISLNK(record.mode()),
                                     .set_uid = true,
                                     .set_gid = true,
                                     .set_size = S_ISREG(record.mode()),  // it may end in a hole
                                     .set_atime = true,
                                     .set_mtime = true,
                                     .mode = record.mode() & ALLPERMS,
                                     .uid = record.uid(),
                                     .gid = record.gid(),
                                     .size = record.size(),
                                     .atime = fs::GetTime(record.atime()),
                                     .mtime = fs::GetTime(record.mtime()),
                                     .ctime = {}};
    if (const auto set = BlockingWait(to_->SetAttr(copy, request, {})); !set.ok()) {
      return set.error();
    }
    const backup::Entry readable = XattrsOf(source.ref);
    for (const backup::Xattr& xattr : readable.xattrs()) {
      KVFS_RETURN_IF_ERROR(
          BlockingWait(to_->SetXattr(copy, xattr.name(), xattr.value(), 0, false)));
    }
    return 0;
  }

  backup::Entry XattrsOf(fs::InodeRef ref) {
    backup::Entry entry;
    (void)from_->ReadXattrs(ref, &entry).ok();  // it adds those that are readable
    return entry;
  }

  // A shadow holds the local children of a shared directory, and has its path as an attribute.
  std::string PathOfShadow(fs::InodeRef shadow) {
    const backup::Entry entry = XattrsOf(shadow);
    const auto path = std::ranges::find(entry.xattrs(), "trusted.path", &backup::Xattr::name);
    if (path == entry.xattrs().end()) {
      return "/?";
    }
    return path->value() == "/" ? "" : path->value();
  }

  // Returns the inodes that the walk has not reached.
  std::map<fs::Ino, fs::pb::Inode> FindNameless() {
    std::set<Bytes> keys;
    bool is_complete = from_->store()->ListKeys(&keys).ok();
    std::map<fs::Ino, fs::pb::Inode> nameless;
    for (const Bytes& key : keys) {
      std::vector<fs::pb::Inode> records;
      if (const auto home = fs::keys::HomeOfPk(key); home.has_value()) {
        is_complete = from_->ListInodes(*home, &records).ok() && is_complete;
      }
      for (const fs::pb::Inode& record : records) {
        if (!seen_.contains(record.ino())) {
          nameless.emplace(record.ino(), record);
        }
      }
    }
    if (!is_complete) {
      outcome_.lost.emplace_back("/?/...");
    }
    return nameless;
  }

  // A record names its place, so a lost entry costs nothing while the directory is known.
  Errno CopyNameless(const fs::pb::Inode& record) {
    const fs::InodeRef ref{.ino = record.ino(), .home = record.home()};
    const Bytes& name = record.sole_link().name();
    const bool has_name = fs::CheckName(name).ok();
    const auto parent = directories_.find(record.sole_link().parent());
    if (has_name && parent != directories_.end() &&
        !BlockingWait(to_->Lookup(parent->second.ino, name)).ok()) {
      return Copy(ref, parent->second, name);
    }
    KVFS_ASSIGN_OR_RETURN(const fs::Ino top,
                          RequireDirectory(fs::kRootIno, std::to_string(fs::kRootIno)));
    KVFS_ASSIGN_OR_RETURN(const fs::Ino rescued, RequireDirectory(top, kRescuedName));
    ++outcome_.displaced;
    const Bytes numbered = std::to_string(outcome_.displaced) + (has_name ? "-" + name : "");
    return Copy(ref, {rescued, std::string("/") + kRescuedName}, numbered.substr(0, NAME_MAX));
  }

  fs::FsResult<fs::Ino> RequireDirectory(fs::Ino parent, const Bytes& name) {
    auto found = BlockingWait(to_->Lookup(parent, name));
    if (!found.ok()) {
      found = BlockingWait(to_->MakeDirectory(parent, name, S_IRWXU, owner_));
    }
    if (!found.ok()) {
      return found.error();
    }
    return found->attr.ino;
  }

  StoredTree* const from_;
  fs::Vfs* const to_;
  const fs::Credentials owner_;
  // The keys are inodes of the old store.
  std::set<fs::Ino> seen_;
  std::set<fs::Ino> unfilled_;   // empty only because a commit is lost
  std::set<fs::Ino> mentioned_;  // by lost commits
  std::map<fs::Ino, Place> directories_;
  std::map<fs::Ino, fs::Ino> linked_;  // the copies of files with several names
  LocalRescue outcome_;
};

// The old identity may be lost. A reader needs only some identity, which opening creates.
Result<std::unique_ptr<OfflineStore>> OpenReadablePart(const node::NodeOptions& options,
                                                       env::Env env,
                                                       const LocalRescuePlaces& places) {
  {
    KVFS_ASSIGN_OR_RETURN(const auto node,
                          BlockingWait(node::Node::Open(options, env, places.scratch)));
    KVFS_RETURN_IF_ERROR(BlockingWait(node->Close()));
  }
  return OfflineStore::Open(places.scratch, options.encryption_key, options.holder, env);
}

}  // namespace

Result<LocalRescue> RescueLocalFiles(const node::NodeOptions& options, env::Env env,
                                     const LocalRescuePlaces& places,
                                     const fs::Credentials& owner) {
  KVFS_ASSIGN_OR_RETURN(
      const std::vector<LostCommits> gaps,
      RescueItems(node::EngineOptions(options), env, places.from, places.scratch));
  KVFS_ASSIGN_OR_RETURN(const auto readable, OpenReadablePart(options, env, places));
  StoredTree tree(readable.get(), env);
  KVFS_ASSIGN_OR_RETURN(const auto node, BlockingWait(node::Node::Open(options, env, places.to)));
  const auto vfs = fs::Vfs::Create({}, node->client(), env);
  if (const Errno started = BlockingWait(vfs->Start({})); !started.ok()) {
    return ErrnoStatus("cannot write " + places.to, started.value());
  }
  fs::FsResult<LocalRescue> rescue = LocalTreeCopy(&tree, vfs.get(), owner).Run(gaps);
  const Errno stopped = BlockingWait(vfs->Stop());
  if (const Errno error = rescue.ok() ? stopped : rescue.error(); !error.ok()) {
    return ErrnoStatus("cannot write " + places.to, error.value());
  }
  KVFS_RETURN_IF_ERROR(BlockingWait(node->Close()));
  return std::move(*rescue);
}

}  // namespace kvfs::tools
