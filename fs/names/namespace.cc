#include "fs/names/namespace.h"

#include <utility>

#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/names/moved_directories.h"

namespace kvfs::fs {
namespace {

// Of one item in one operation: while a network heals, versions come one after the other, also
// while those that are there are being resolved.
constexpr int kMostResolutions = 100;

}  // namespace

Task<FsResult<LoadedInode>> LoadResolved(client::Client* client, ConflictHandler* conflicts,
                                         InodeRef ref, Freshness freshness) {
  auto loaded = co_await LoadInode(client, ref, freshness);
  int left = kMostResolutions;
  while (loaded.ok() && loaded->in_conflict && conflicts != nullptr && left-- > 0) {
    const Errno resolved = co_await conflicts->ResolveInode(ref);
    loaded = co_await LoadInode(client, ref);
    if (!resolved.ok()) {
      break;  // it cannot be now
    }
  }
  co_return loaded;
}

Namespace::Namespace(const NamespaceOptions& options, client::Client* client, env::Env env,
                     OpenFiles* open_files)
    : options_(options),
      client_(client),
      env_(env),
      open_files_(open_files),
      move_lock_(env.scheduler) {}

Namespace::Moment Namespace::Now() const {
  return {.now = WallTime(env_.clock), .set_at = client_->Now()};
}

Bytes Namespace::DentryKey(ByteView name) const {
  return keys::Dentry(keys::NameHash(client_->info().name_hash_key, name), name);
}

uint64_t Namespace::NewLinkId() const {
  const uint64_t id = env_.random->Next();
  return id == 0 ? 1 : id;
}

Task<Errno> Namespace::Initialise(Credentials owner) {
  constexpr uint32_t kRootMode = S_IFDIR | 0755;
  const InodeRef root = RootOf(client_);
  auto existing = co_await Load(root);
  if (existing.ok()) {
    co_return 0;
  }
  if (existing.error() != Errno(ENOENT) || root.ino != kRootIno) {
    co_return existing.error();
  }
  const Moment moment = Now();
  LoadedInode loaded{.ref = root, .record = {}, .version = {}};
  FillNewRecord(root, kRootMode, moment.now, moment.set_at, &loaded.record);
  loaded.record.set_uid(owner.uid);
  loaded.record.set_gid(owner.gid);
  loaded.record.mutable_sole_link()->set_parent(kRootIno);
  ChangeSet changes;
  changes.Update(loaded);
  changes.Put(kRootIno, keys::Alive(), {});
  const Errno done = co_await changes.Commit(client_);
  co_return done == kRetry ? Errno() : done;  // somebody else made it meanwhile
}

Task<FsResult<Namespace::FoundEntry>> Namespace::FindEntry(InodeRef dir, Bytes name,
                                                           Freshness freshness) {
  FoundEntry found;
  found.ck = DentryKey(name);
  std::vector<client::ItemKey> wanted;
  wanted.push_back({keys::DirectoryPk(dir.ino), found.ck});
  auto items = co_await GetItems(client_, std::move(wanted), freshness);
  if (!items.ok()) {
    co_return ToErrno(items.error());
  }
  Result<std::optional<client::Item>> item = std::move((*items)[0]);
  int left = kMostResolutions;
  while (item.ok() && item->has_value() && (*item)->siblings.size() > 1 && conflicts_ != nullptr &&
         left-- > 0) {
    const Errno resolved = co_await conflicts_->ResolveEntry(dir.ino, found.ck);
    item = co_await client_->Get({keys::DirectoryPk(dir.ino), found.ck});
    if (!resolved.ok()) {
      break;  // it cannot be now; the winner is what the name leads to
    }
  }
  if (!item.ok()) {
    co_return ToErrno(item.error());
  }
  if (!item->has_value()) {
    co_return Errno(ENOENT);
  }
  found.in_conflict = (*item)->siblings.size() > 1;
  auto dentry = DecodeDentry((*item)->value());
  if (!dentry.ok()) {
    co_return ToErrno(dentry.error());
  }
  found.dentry = std::move(*dentry);
  if (found.in_conflict) {
    KVFS_CO_ASSIGN_OR_RETURN(found.dentry, co_await hidden_.Choose(dir, name, &**item));
  }
  found.dentry.clear_claimed_name();  // a rename must not take it along
  found.version = (*item)->version;
  co_return found;
}

Task<FsResult<LoadedInode>> Namespace::Load(InodeRef ref, Freshness freshness) {
  return LoadResolved(client_, conflicts_, ref, freshness);
}

Task<FsResult<LoadedInode>> Namespace::LoadNamed(InodeRef dir, InodeRef ref, Freshness freshness) {
  auto inode = co_await Load(ref, freshness);
  // An inode that knows the directory is where it should be, and of a lone mount all are.
  if (!options_.policy.has_restricted_subtrees || !inode.ok() ||
      (inode->record.has_sole_link() && inode->record.sole_link().parent() == dir.ino)) {
    co_return inode;
  }
  std::vector<client::ItemKey> wanted;
  wanted.push_back({keys::DirectoryPk(dir.ino), keys::Realm()});
  auto marks = co_await GetItems(client_, std::move(wanted), Freshness::kRecent);
  if (!marks.ok()) {
    co_return ToErrno(marks.error());
  }
  const std::optional<client::Item>& mark = (*marks)[0];
  const Ino realm = RealmAround(*inode);
  const bool is_inside = realm == 0
                             ? !mark.has_value()
                             : mark.has_value() && mark->value() == client::EncodeRealm(realm);
  if (!is_inside) {
    co_return Errno(EIO);
  }
  co_return inode;
}

Task<FsResult<NodeInfo>> Namespace::Lookup(InodeRef dir, Bytes name, Freshness freshness) {
  if (name == ".") {
    auto self = co_await Load(dir);
    if (!self.ok()) {
      co_return self.error();
    }
    co_return NodeInfo{.ref = dir, .attr = AttrOf(self->record)};
  }
  if (name == "..") {
    auto parent = co_await LookupParent(dir);
    co_return parent;
  }
  if (const Errno bad = CheckName(name); !bad.ok()) {
    co_return bad;
  }
  auto recent = co_await TryLookup(dir, name, freshness);
  if (recent.ok() || recent.error() != kRetry) {
    co_return recent;
  }
  auto found = co_await RetryOnConflict([&] { return TryLookup(dir, name, Freshness::kNow); });
  co_return found;
}

Task<FsResult<NodeInfo>> Namespace::TryLookup(InodeRef dir, Bytes name, Freshness freshness) {
  auto entry = co_await FindEntry(dir, name, freshness);
  if (!entry.ok()) {
    co_return entry.error();
  }
  const InodeRef ref = entry->ref();
  auto inode = co_await LoadNamed(dir, ref, freshness);
  if (inode.ok() && options_.policy.prepares_merges &&
      IsOutdatedName(*inode, dir, name, entry->dentry.is_provisional())) {
    inode = Errno(ENOENT);
  }
  if (inode.ok() && options_.policy.prepares_merges && entry->is_directory()) {
    const bool is_second_name = co_await IsReachableElsewhere(client_, &*inode, dir.ino, name);
    if (is_second_name && freshness == Freshness::kRecent) {
      co_return kRetry;
    }
    if (is_second_name) {  // unless a rename came between the reads
      const auto again = co_await FindEntry(dir, name);
      co_return again.ok() && again->version == entry->version ? Errno(ENOENT) : kRetry;
    }
  }
  if (inode.ok()) {
    co_return NodeInfo{.ref = ref,
                       .attr = AttrOf(inode->record),
                       .was_born_here = entry->is_directory() || ref.home == dir.ino};
  }
  if (inode.error() != Errno(ENOENT)) {
    co_return inode.error();
  }
  // The entry went between the two reads, or it is one that should not be.
  if (freshness == Freshness::kRecent) {
    co_return kRetry;
  }
  const Errno explained = co_await ExplainDanglingEntry(dir, name, &*entry);
  co_return explained;
}

Task<Errno> Namespace::ExplainDanglingEntry(InodeRef dir, Bytes name, const FoundEntry* entry) {
  const auto check_unchanged = [&]() -> Task<Errno> {
    const auto again = co_await FindEntry(dir, name);
    co_return !again.ok() ? again.error() : again->version == entry->version ? Errno() : kRetry;
  };
  Errno changed = co_await check_unchanged();
  if (!changed.ok() || !options_.policy.has_other_writers) {
    co_return changed.ok() ? Errno(EIO) : changed;
  }
  // The inode's directory may be merged or copied later than the name. This call hastens that.
  const Bytes home = keys::DirectoryPk(entry->ref().home);
  const auto is_whole = co_await client_->IsWhole(home);
  const auto arrived = co_await Load(entry->ref());
  if (arrived.ok() && !IsOutdatedName(*arrived, dir, name, entry->dentry.is_provisional())) {
    co_return kRetry;
  }
  if (conflicts_ != nullptr) {
    // One side may have removed what the other has named again.
    (void)co_await conflicts_->ResolveEntry(dir.ino, entry->ck);
  }
  changed = co_await check_unchanged();
  if (!changed.ok()) {
    co_return changed;
  }
  // An inode that has not arrived is absent, as it would be if its name had not arrived.
  const bool may_arrive = arrived.ok() || !is_whole.ok() || !*is_whole;
  co_return Errno(may_arrive ? ENOENT : EIO);
}

Task<FsResult<InodeRef>> Namespace::ParentOf(InodeRef dir, Freshness freshness) {
  auto self = co_await Load(dir, freshness);
  if (!self.ok()) {
    co_return self.error();
  }
  const Ino above = dir == RootOf(client_) ? dir.ino : self->record.sole_link().parent();
  co_return InodeRef{.ino = above, .home = above};
}

Task<FsResult<NodeInfo>> Namespace::LookupParent(InodeRef dir) {
  const auto above = co_await ParentOf(dir, Freshness::kNow);
  if (!above.ok()) {
    co_return above.error();
  }
  const InodeRef ref = *above;
  auto parent = co_await Load(ref);
  if (!parent.ok()) {
    co_return parent.error();
  }
  co_return NodeInfo{.ref = ref, .attr = AttrOf(parent->record)};
}

Task<FsResult<Attr>> Namespace::GetAttr(InodeRef ref, Freshness freshness) {
  auto inode = co_await Load(ref, freshness);
  if (!inode.ok()) {
    co_return inode.error();
  }
  co_return AttrOf(inode->record);
}

Task<FsResult<Ino>> Namespace::AllocateInode() {
  auto ino = co_await client_->AllocateInode();
  if (!ino.ok()) {
    co_return ToErrno(ino.error());
  }
  co_return *ino;
}

Task<FsResult<Bytes>> Namespace::ReadSymlink(InodeRef ref) {
  std::vector<client::ItemKey> wanted;
  wanted.push_back({keys::DirectoryPk(ref.home), keys::Inline(ref.ino)});
  auto items = co_await client_->GetRecent(std::move(wanted));  // a target never changes
  if (!items.ok()) {
    co_return ToErrno(items.error());
  }
  if (!items->front().has_value()) {
    co_return Errno(ENOENT);
  }
  co_return items->front()->value();
}

}  // namespace kvfs::fs
