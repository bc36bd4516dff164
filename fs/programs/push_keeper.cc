#include "fs/programs/push_keeper.h"

#include <algorithm>
#include <utility>

#include "fs/model/conflict.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/model/program_names.h"
#include "fs/programs/unit_keeper.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs {
namespace {

constexpr ByteView kPushesPk = "G";
constexpr ByteView kPushTag = "\x55";

// An item's key is the tag, this, and the ref's name. Its value is the object id.
Bytes RepositoryPrefix(Ino repository) {
  Bytes prefix;
  PutBigEndian64(&prefix, repository);
  return prefix;
}

Bytes PushKey(const GitRef& ref) {
  return Bytes(kPushTag) + RepositoryPrefix(ref.repository.ino) + ref.name;
}

std::optional<GitRef> ParsePushKey(ByteView ck) {
  ck.remove_prefix(std::min(ck.size(), kPushTag.size()));
  uint64_t repository = 0;
  if (!GetBigEndian64(&ck, &repository) || !ck.starts_with("refs/")) {
    return std::nullopt;
  }
  return GitRef{.repository = {.ino = repository, .home = repository}, .name = Bytes(ck)};
}

bool IsCopyOfPackedRefs(ByteView name) {
  return name.starts_with(git::kPackedRefsName) && IsConflictName(name);
}

// Returns "" for a symbolic ref.
Bytes ObjectOfRef(ByteView content) {
  return Bytes(content.substr(0, content.find_first_not_of("0123456789abcdef")));
}

// A ref has the line "OBJECT NAME".
void ParsePackedRefs(ByteView text, std::multimap<Bytes, Bytes>* refs) {
  while (!text.empty()) {
    const ByteView line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(text.size(), line.size() + 1));
    if (Bytes object = ObjectOfRef(line); !object.empty() && object.size() < line.size()) {
      const Bytes name(line.substr(object.size() + 1));
      refs->emplace(name, std::move(object));
    }
  }
}

std::set<Bytes> ObjectsNamed(const std::multimap<Bytes, Bytes>& refs, const Bytes& name) {
  std::set<Bytes> objects;
  for (auto [at, end] = refs.equal_range(name); at != end; ++at) {
    objects.insert(at->second);
  }
  return objects;
}

// Erases the item only in the version that was read, so that a push which arrives meanwhile stays.
Task<Errno> ErasePush(client::Client* client, const client::Item* item) {
  client::Commit commit;
  commit.may_use_reserve = true;
  client::Txn& txn = commit.txns.emplace_back();
  txn.pk = kPushesPk;
  txn.asserts.push_back(
      {.kind = client::Assert::Kind::kVersion, .ck = item->ck, .version = item->version});
  txn.writes.push_back({client::Write::Kind::kErase, item->ck, {}});
  const client::CommitResult result = co_await client->Submit(std::move(commit));
  co_return result.status.code() == Code::kConflict ? Errno() : ToErrno(result.status);
}

}  // namespace

Task<Errno> PushKeeper::AfterUpdate(InodeRef directory, Bytes name) {
  if (!parts_.policy.guards_file_groups) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto ref, co_await parts_.git->RefAt(directory, name));
  if (!ref.has_value()) {
    co_return Errno();
  }
  // A repository with a checkout has reflogs, which keep a hidden commit. It has no index at first.
  KVFS_CO_ASSIGN_OR_RETURN(const auto index,
                           co_await parts_.git->Find(ref->repository, Bytes(git::kIndexName)));
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode top,
                           co_await LoadInode(parts_.client, ref->repository));
  if (index.has_value() || top.record.sole_link().name() == git::kDirectoryName) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes content, co_await parts_.git->Read(directory, name));
  const Bytes object = ObjectOfRef(content);
  if (object.empty()) {
    co_return Errno();
  }
  const auto guard = co_await mutex_.Lock();
  const client::ItemKey key{Bytes(kPushesPk), PushKey(*ref)};
  const auto earlier = co_await parts_.client->Get(key);
  KVFS_CO_RETURN_IF_ERROR(ToErrno(earlier.status()));
  if (earlier->has_value() && (*earlier)->siblings.size() > 1) {  // Settle() has yet to see them
    KVFS_CO_ASSIGN_OR_RETURN(const PackedRefs packed, co_await ReadPacked(ref->repository, true));
    const Errno settled = co_await SettleRef(&*ref, &**earlier, &packed);
    KVFS_CO_RETURN_IF_ERROR(settled);
  }
  client::Commit commit;
  commit.txns.emplace_back().pk = key.pk;
  commit.txns.back().writes.push_back({client::Write::Kind::kPut, key.ck, object});
  const client::CommitResult result = co_await parts_.client->Submit(std::move(commit));
  co_return ToErrno(result.status);
}

bool PushKeeper::Note(const std::vector<client::Change>& changes) {
  std::set<Bytes> due;
  for (const client::Change& change : changes) {
    const Ino home = keys::HomeOfPk(change.pk).value_or(0);
    for (const Bytes& ck : change.cks) {
      if (home != 0) {
        const auto entry = keys::ParseDentry(ck);
        if (entry.has_value() && IsCopyOfPackedRefs(entry->name)) {
          due.insert(RepositoryPrefix(home));
        }
      } else if (const auto ref = ParsePushKey(ck); ref.has_value() && change.pk == kPushesPk) {
        due.insert(RepositoryPrefix(ref->repository.ino));
      }
    }
  }
  if (due.empty()) {
    return false;
  }
  const std::lock_guard lock(due_mutex_);
  due_prefixes_.merge(due);
  return true;
}

Task<Errno> PushKeeper::Settle() {
  if (!parts_.policy.guards_file_groups) {
    co_return Errno();
  }
  std::set<Bytes> due;
  {
    const std::lock_guard lock(due_mutex_);
    due.swap(due_prefixes_);
  }
  Errno first;
  for (const Bytes& prefix : due) {
    const Errno settled = co_await SettleItems(Bytes(kPushTag) + prefix);
    if (!settled.ok()) {
      const std::lock_guard lock(due_mutex_);
      due_prefixes_.insert(prefix);
    }
    first = first.ok() && settled != kRetry ? settled : first;
  }
  co_return first;
}

// Fails with kRetry while changes arrive, after which the job runs again.
Task<Errno> PushKeeper::SettleItems(Bytes prefix) {
  constexpr uint32_t kPushesPerPage = 256;
  ItemPages pages(parts_.client, Bytes(kPushesPk), prefix, keys::PrefixEnd(prefix), kPushesPerPage);
  while (pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<client::Item> items, co_await pages.Next());
    std::map<Ino, PackedRefs> packed;
    const auto has_rivals = [](const client::Item& item) { return item.siblings.size() > 1; };
    if (std::ranges::any_of(items, has_rivals)) {  // the `git gc` follows the push
      const bool has_all = co_await parts_.client->local_replica()->AwaitIncoming(kIncomingMicros);
      if (!has_all) {
        co_return kRetry;
      }
    }
    const auto guard = co_await mutex_.Lock();
    for (const client::Item& item : items) {
      const std::optional<GitRef> ref = ParsePushKey(item.ck);
      if (!ref.has_value()) {
        co_return Errno(EIO);
      }
      const Ino repository = ref->repository.ino;
      if (!packed.contains(repository) || (has_rivals(item) && packed[repository].shown.empty())) {
        KVFS_CO_ASSIGN_OR_RETURN(packed[repository],
                                 co_await ReadPacked(ref->repository, has_rivals(item)));
      }
      const Errno settled = co_await SettleRef(&*ref, &item, &packed[repository]);
      KVFS_CO_RETURN_IF_ERROR(settled);
    }
  }
  co_return Errno();
}

// Reads no content unless there is a conflict, since a thin machine would have to fetch it.
Task<FsResult<PushKeeper::PackedRefs>> PushKeeper::ReadPacked(InodeRef repository,
                                                              bool has_rivals) {
  PackedRefs packed;
  const FsResult<std::vector<DirEntry>> entries = co_await parts_.git->List(repository, "");
  if (!entries.ok()) {
    co_return entries.error() == Errno(ENOENT) ? FsResult<PackedRefs>(packed) : entries.error();
  }
  for (const DirEntry& entry : *entries) {
    if (IsCopyOfPackedRefs(entry.name)) {
      KVFS_CO_ASSIGN_OR_RETURN(const Bytes text, co_await parts_.git->Read(repository, entry.name));
      ParsePackedRefs(text, &packed.lost);
    }
  }
  if (has_rivals || !packed.lost.empty()) {
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes text,
                             co_await parts_.git->Read(repository, Bytes(git::kPackedRefsName)));
    ParsePackedRefs(text, &packed.shown);
  }
  co_return packed;
}

Task<Errno> PushKeeper::SettleRef(const GitRef* ref, const client::Item* item,
                                  const PackedRefs* packed) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto refs, co_await parts_.git->Find(ref->repository, "refs"));
  if (!refs.has_value()) {  // the repository has been removed
    co_return co_await ErasePush(parts_.client, item);
  }
  if (item->siblings.size() == 1 &&
      !ObjectsNamed(packed->lost, ref->name).contains(item->value())) {
    co_return Errno();
  }
  // `git gc` removes the empty directories of a name with slashes.
  Bytes path = ref->name;
  std::optional<NodeInfo> directory;
  while (!directory.has_value() || !S_ISDIR(directory->attr.mode)) {
    if (!path.contains('/')) {
      co_return Errno(ENOTDIR);
    }
    path.resize(path.rfind('/'));
    KVFS_CO_ASSIGN_OR_RETURN(directory, co_await parts_.git->Find(ref->repository, path));
  }
  Bytes name = ref->name.substr(path.size() + 1);
  std::ranges::replace(name, '/', '-');

  KVFS_CO_ASSIGN_OR_RETURN(const Bytes loose,
                           co_await parts_.git->Read(ref->repository, ref->name));
  std::set<Bytes> named = ObjectsNamed(packed->shown, ref->name);
  if (!loose.empty()) {
    named = std::set<Bytes>();
    named.insert(ObjectOfRef(loose));
  }
  for (const auto& [other, object] : packed->shown) {
    if (IsConflictName(other)) {
      named.insert(object);
    }
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto entries, co_await parts_.git->List(directory->ref, ""));
  for (const DirEntry& entry : entries) {
    if (IsConflictName(entry.name)) {
      KVFS_CO_ASSIGN_OR_RETURN(const Bytes copy,
                               co_await parts_.git->Read(directory->ref, entry.name));
      named.insert(ObjectOfRef(copy));
    }
  }
  for (const versioning::Sibling& push : item->siblings) {
    if (!push.tombstone && named.insert(push.value).second) {
      const Errno shown = co_await ShowCopy(directory->ref, name, &push);
      KVFS_CO_RETURN_IF_ERROR(shown);
    }
  }
  co_return co_await ErasePush(parts_.client, item);
}

// Machines that do this at once make equal files of one name, which show as one.
Task<Errno> PushKeeper::ShowCopy(InodeRef directory, Bytes name, const versioning::Sibling* push) {
  const Bytes copy_name = ConflictName(name, {.time = push->time, .dot = push->dot});
  const Errno written = co_await WriteFile(directory, copy_name, push->value + "\n");
  KVFS_CO_RETURN_IF_ERROR(written);
  KVFS_CO_ASSIGN_OR_RETURN(const NodeInfo copy,
                           co_await parts_.names->Lookup(directory, copy_name));
  KVFS_CO_ASSIGN_OR_RETURN(const auto winner, co_await parts_.git->Find(directory, name));
  pb::ConflictNote note;
  note.set_kind(pb::ConflictNote::NAME);
  note.set_noted_at(push->time);
  const auto add_version = [&](const Bytes& shown_name, const NodeInfo& file) {
    pb::ConflictNote::Version* const version = note.add_versions();
    version->set_time(push->time);
    version->set_ino(file.ref.ino);
    version->set_home(file.ref.home);
    version->mutable_place()->set_parent(directory.ino);
    version->mutable_place()->set_name(shown_name);
  };
  add_version(name, winner.value_or(NodeInfo()));
  add_version(copy_name, copy);
  ChangeSet changes;
  changes.PutNote(keys::ConflictNote(push->time, copy.ref.ino), note.SerializeAsString());
  co_return co_await changes.Commit(parts_.client);
}

// git ignores the temporary name, and would stop at a ref that is still empty.
Task<Errno> PushKeeper::WriteFile(InodeRef directory, Bytes name, Bytes content) {
  const Bytes lock = "kvfs-" + std::to_string(parts_.client->local_replica()->node_id()) + ".lock";
  const auto left_over = co_await parts_.names->Unlink(directory, lock);
  if (!left_over.ok() && left_over.error() != Errno(ENOENT)) {
    co_return left_over.error();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Attr above, co_await parts_.names->GetAttr(directory));
  const uint32_t mode = S_IFREG | (above.mode & (S_IRUSR | S_IWUSR | S_IRGRP | S_IWGRP | S_IROTH));
  const Credentials owner{.uid = above.uid, .gid = above.gid};
  KVFS_CO_ASSIGN_OR_RETURN(const NodeInfo file,
                           co_await parts_.names->MakeNode(directory, lock, mode, 0, owner));
  KVFS_CO_ASSIGN_OR_RETURN(const FileHandle handle, co_await parts_.files->Open(file.ref));
  const auto end = co_await parts_.files->Write(file.ref, 0, std::move(content), /*append=*/false);
  const Errno flushed = co_await parts_.files->Flush(file.ref, handle);
  const Errno released = co_await parts_.files->Release(file.ref, handle);
  if (!end.ok()) {
    co_return end.error();
  }
  KVFS_CO_RETURN_IF_ERROR(flushed);
  KVFS_CO_RETURN_IF_ERROR(released);
  const auto renamed =
      co_await parts_.names->Rename(directory, lock, directory, name, RenameMode::kReplace);
  co_return renamed.ok() ? Errno() : renamed.error();
}

}  // namespace kvfs::fs
