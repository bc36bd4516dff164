#include "fs/rescue/local_rescue.h"

#include <cassert>
#include <climits>
#include <map>
#include <set>

#include "fs/local/vfs_sink.h"
#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/offline/stored_tree.h"
#include "fs/rescue/store_rescue.h"
#include "kvcore/engine/rescue/damaged_engine.h"

namespace kvfs::fs {
namespace {

// Its methods note what is unreadable, and return only the errors of the new store.
class LocalTreeCopy {
 public:
  LocalTreeCopy(StoredTree* from, Vfs* to, Waiter wait, const Credentials& owner)
      : from_(from), to_(to), wait_(std::move(wait)), owner_(owner) {}

  FsResult<LocalRescue> Run(const std::vector<LostCommits>& gaps) {
    outcome_.has_lost_changes = !gaps.empty();
    for (const LostCommits& gap : gaps) {
      unfilled_.merge(FindUnfilled(gap, std::bind_front(&LocalTreeCopy::IsEmptyFile, this)));
      for (const InodeRef file : gap.mentioned) {
        mentioned_.insert(file.ino);
      }
    }
    seen_.insert(kRootIno);
    KVFS_RETURN_IF_ERROR(Fill(kRootIno, {.ino = kRootIno}));
    std::vector<pb::Inode> nameless;
    if (!from_->ListNameless(seen_, &nameless).ok()) {
      outcome_.lost.emplace_back("/?/...");
    }
    for (const pb::Inode& record : nameless) {
      if (!seen_.contains(record.ino())) {
        KVFS_RETURN_IF_ERROR(CopyNameless(record));
      }
    }
    return std::move(outcome_);
  }

 private:
  // A directory of the new store.
  struct Place {
    Ino ino = 0;
    std::string path{};  // in the folder, for messages
  };

  bool IsEmptyFile(InodeRef file) {
    const auto versions = from_->Load(file);
    return versions.ok() && S_ISREG(versions->front().record.mode()) &&
           versions->front().record.size() == 0;
  }

  // NOLINTBEGIN(misc-no-recursion): as deep as the tree, and no directory is entered twice
  Errno Fill(Ino source, const Place& copy) {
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

  Errno Copy(InodeRef source, const Place& parent, const Bytes& name) {
    const bool is_new = seen_.insert(source.ino).second;
    if (source.ino == source.home) {
      return is_new ? CopyDirectory(source, parent, name) : Errno();
    }
    if (const auto first = linked_.find(source.ino); first != linked_.end()) {
      const auto link = wait_(to_->Link(first->second, parent.ino, name));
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
  Errno CopyDirectory(InodeRef source, const Place& parent, const Bytes& name) {
    KVFS_ASSIGN_OR_RETURN(const NodeReply made,
                          wait_(to_->MakeDirectory(parent.ino, name, S_IRWXU, owner_)));
    const bool is_shadow = parent.ino == kRootIno;
    const Place copy{made.attr.ino, is_shadow ? PathOfShadow(source) : parent.path + "/" + name};
    const auto versions = from_->Load(source);
    KVFS_RETURN_IF_ERROR(Fill(source.ino, copy));
    return versions.ok() ? CopyAttributes(versions->front(), copy.ino) : Errno();
  }
  // NOLINTEND(misc-no-recursion)

  // Returns false, and leaves nothing, unless all of the content is readable.
  FsResult<bool> CopyFile(const StoredTree::Version& file, Ino parent, const Bytes& name) {
    const pb::Inode& record = file.record;
    if (S_ISLNK(record.mode()) && file.inline_bytes.empty()) {
      return false;
    }
    assert(!S_ISDIR(record.mode()));
    KVFS_ASSIGN_OR_RETURN(
        const NodeReply made,
        wait_(vfs_sink::Make(to_, parent, name, AttrOf(record), file.inline_bytes)));
    bool is_whole = true;
    if (S_ISREG(record.mode())) {
      KVFS_ASSIGN_OR_RETURN(is_whole, CopyContent(file, made.attr.ino));
    }
    if (is_whole) {
      KVFS_RETURN_IF_ERROR(CopyAttributes(file, made.attr.ino));
    } else {
      KVFS_RETURN_IF_ERROR(wait_(to_->Unlink(parent, name)));
    }
    if (is_whole && record.nlink() > 1) {
      linked_[file.ref.ino] = made.attr.ino;
    } else {
      to_->Forget(made.attr.ino, 1);
    }
    return is_whole;
  }

  FsResult<bool> CopyContent(const StoredTree::Version& file, Ino copy) {
    KVFS_ASSIGN_OR_RETURN(vfs_sink::Content content, wait_(vfs_sink::Content::Open(to_, copy)));
    Errno written;
    const Errno read = from_->ReadData(file, [&](uint64_t offset, ByteView bytes) {
      written = wait_(content.Write(offset, Bytes(bytes)));
      return written.ok();
    });
    const Errno closed = wait_(content.Close(file.record.size()));
    KVFS_RETURN_IF_ERROR(written.ok() ? closed : written);
    return read.ok();
  }

  Errno CopyAttributes(const StoredTree::Version& source, Ino copy) {
    return wait_(vfs_sink::SetAttributes(to_, copy, AttrOf(source.record), XattrsOf(source.ref)));
  }

  std::map<Bytes, Bytes> XattrsOf(InodeRef ref) {
    std::map<Bytes, Bytes> xattrs;
    (void)from_->ReadXattrs(ref, &xattrs).ok();  // it adds those that are readable
    return xattrs;
  }

  // A shadow holds the local children of a shared directory, and has its path as an attribute.
  std::string PathOfShadow(InodeRef shadow) {
    const std::map<Bytes, Bytes> xattrs = XattrsOf(shadow);
    const auto path = xattrs.find("trusted.path");
    if (path == xattrs.end()) {
      return "/?";
    }
    return path->second == "/" ? "" : path->second;
  }

  // A record names its place, so a lost entry costs nothing while the directory is known.
  Errno CopyNameless(const pb::Inode& record) {
    const InodeRef ref{.ino = record.ino(), .home = record.home()};
    const Bytes& name = record.sole_link().name();
    const bool has_name = CheckName(name).ok();
    const auto parent = directories_.find(record.sole_link().parent());
    if (has_name && parent != directories_.end() &&
        !wait_(to_->Lookup(parent->second.ino, name)).ok()) {
      return Copy(ref, parent->second, name);
    }
    KVFS_ASSIGN_OR_RETURN(const Ino top, RequireDirectory(kRootIno, std::to_string(kRootIno)));
    KVFS_ASSIGN_OR_RETURN(const Ino rescued, RequireDirectory(top, kRescuedName));
    ++outcome_.displaced;
    const Bytes numbered = std::to_string(outcome_.displaced) + (has_name ? "-" + name : "");
    return Copy(ref, {rescued, std::string("/") + kRescuedName}, numbered.substr(0, NAME_MAX));
  }

  FsResult<Ino> RequireDirectory(Ino parent, const Bytes& name) {
    auto found = wait_(to_->Lookup(parent, name));
    if (!found.ok()) {
      found = wait_(to_->MakeDirectory(parent, name, S_IRWXU, owner_));
    }
    if (!found.ok()) {
      return found.error();
    }
    return found->attr.ino;
  }

  StoredTree* const from_;
  Vfs* const to_;
  const Waiter wait_;
  const Credentials owner_;
  // The keys are inodes of the old store.
  std::set<Ino> seen_;
  std::set<Ino> unfilled_;   // empty only because a commit is lost
  std::set<Ino> mentioned_;  // by lost commits
  std::map<Ino, Place> directories_;
  std::map<Ino, Ino> linked_;  // the copies of files with several names
  LocalRescue outcome_;
};

// The old identity may be lost. A reader needs only some identity, which opening creates.
Result<std::unique_ptr<OfflineStore>> OpenReadablePart(const node::NodeOptions& options,
                                                       env::Env env, const Waiter& wait,
                                                       const LocalRescuePlaces& places) {
  {
    KVFS_ASSIGN_OR_RETURN(const auto node, wait(node::Node::Open(options, env, places.scratch)));
    KVFS_RETURN_IF_ERROR(wait(node->Close()));
  }
  return OfflineStore::Open(places.scratch, options, env, wait);
}

}  // namespace

Result<LocalRescue> RescueLocalFiles(const node::NodeOptions& options, env::Env env,
                                     const Waiter& wait, const LocalRescuePlaces& places,
                                     const Credentials& owner) {
  KVFS_ASSIGN_OR_RETURN(
      const std::vector<LostCommits> gaps,
      RescueItems(node::EngineOptions(options), env, wait, places.from, places.scratch));
  KVFS_ASSIGN_OR_RETURN(const auto readable, OpenReadablePart(options, env, wait, places));
  StoredTree tree(readable.get(), env, wait);
  KVFS_ASSIGN_OR_RETURN(const auto node, wait(node::Node::Open(options, env, places.to)));
  const auto vfs = Vfs::Create({}, node->client(), env);
  if (const Errno started = wait(vfs->Start({})); !started.ok()) {
    return ToJobStatus(started).Annotate("cannot write " + places.to);
  }
  FsResult<LocalRescue> rescue = LocalTreeCopy(&tree, vfs.get(), wait, owner).Run(gaps);
  const Errno stopped = wait(vfs->Stop());
  if (const Errno error = rescue.ok() ? stopped : rescue.error(); !error.ok()) {
    return ToJobStatus(error).Annotate("cannot write " + places.to);
  }
  KVFS_RETURN_IF_ERROR(wait(node->Close()));
  KVFS_ASSIGN_OR_RETURN(rescue->has_lost_keys,
                        engine::HasLostKeys(node::EngineOptions(options), env, places.from));
  return std::move(*rescue);
}

}  // namespace kvfs::fs
