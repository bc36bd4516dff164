#include "fs/names/database_family.h"

#include <algorithm>
#include "fs/model/conflict.h"
#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

using sqlite::Companion;

bool IsWal(const pb::Inode& record) {
  const auto name = sqlite::ParseCompanion(record.sole_link().name());
  return name.has_value() && name->kind == Companion::kWal;
}

void PointTo(const pb::Inode& record, pb::Family::Member* member) {
  member->set_ino(record.ino());
  member->set_home(record.home());
}

}  // namespace

Task<FsResult<std::optional<DatabaseFamily::Member>>> DatabaseFamily::Read(InodeRef ref) const {
  auto inode = co_await LoadResolved(parts_.client, parts_.conflicts, ref, parts_.freshness);
  if (!inode.ok() && inode.error() != ENOENT) {
    co_return inode.error();
  }
  if (!inode.ok() || !S_ISREG(inode->record.mode()) || inode->record.nlink() == 0) {
    co_return std::optional<Member>();
  }
  if (inode->in_conflict) {
    co_return kUnresolved;
  }
  Member member{*inode, ContentMark(inode->record)};
  if (HasInlineBytes(inode->record)) {
    std::vector<client::ItemKey> wanted;
    wanted.push_back(keys::RecordItem(ref));
    wanted.emplace_back(keys::DirectoryPk(ref.home), keys::Inline(ref.ino));
    const auto items = co_await GetItems(parts_.client, std::move(wanted), parts_.freshness);
    KVFS_CO_RETURN_IF_ERROR(ToErrno(items.status()));
    if (!items->front() || !items->back() || items->front()->version != inode->version) {
      co_return kRetry;
    }
    member.content = items->back()->value();
  }
  co_return std::optional(std::move(member));
}

Task<FsResult<std::optional<DatabaseFamily::Member>>> DatabaseFamily::Find(Ino directory,
                                                                           Bytes name) const {
  const Bytes ck = keys::Dentry(keys::NameHash(parts_.client->info().name_hash_key, name), name);
  std::vector<client::ItemKey> wanted;
  wanted.emplace_back(keys::DirectoryPk(directory), ck);
  auto items = co_await GetItems(parts_.client, wanted, parts_.freshness);
  const auto is_contested = [&items] {
    return items.ok() && items->front() && items->front()->siblings.size() > 1;
  };
  if (is_contested() && parts_.conflicts != nullptr) {
    const Errno resolved = co_await parts_.conflicts->ResolveEntry(directory, ck);
    KVFS_CO_RETURN_IF_ERROR(resolved);
    items = co_await parts_.client->GetMany(wanted);
  }
  KVFS_CO_RETURN_IF_ERROR(is_contested() ? kUnresolved : ToErrno(items.status()));
  if (!items->front().has_value()) {
    co_return std::optional<Member>();
  }
  const auto dentry = DecodeDentry(items->front()->value());
  KVFS_CO_RETURN_IF_ERROR(ToErrno(dentry.status()));
  const InodeRef ref{.ino = dentry->ino(), .home = dentry->home()};
  co_return co_await Read(ref);
}

Task<Errno> DatabaseFamily::LoadDatabase(Ino directory, Bytes name, bool is_certain) {
  KVFS_CO_ASSIGN_OR_RETURN(std::optional<Member> found, co_await Find(directory, name));
  if (!found.has_value()) {
    co_return Errno();
  }
  const pb::Inode& record = found->inode.record;
  bool is_database = is_certain || record.has_family();
  if (!is_database && parts_.contents != nullptr) {
    const FileBytes bytes{record, found->content.substr(ContentMark(record).size())};
    const FsResult<Bytes> head = co_await parts_.contents->Read(&bytes, 0, sqlite::kMagicBytes);
    is_database = head.ok() && sqlite::IsDatabase(*head);  // SQLite cannot use an unreadable one
  }
  if (is_database && !record.family().has_database()) {
    database_ = std::move(found);
  }
  co_return Errno();
}

Task<Errno> DatabaseFamily::LoadCompanions(const pb::Inode* database, Ino skipped) {
  std::vector<Task<FsResult<std::optional<Member>>>> reads;
  if (database->has_sole_link()) {
    const pb::Link& link = database->sole_link();
    for (const Companion kind : {Companion::kJournal, Companion::kWal}) {
      reads.push_back(Find(link.parent(), sqlite::NameOfCompanion(link.name(), kind)));
    }
  } else {
    for (const pb::Family::Member& known : database->family().companions()) {
      reads.push_back(Read({.ino = known.ino(), .home = known.home()}));
    }
  }
  Errno failure;
  for (auto& read : reads) {
    auto found = co_await read;
    if (!found.ok()) {
      failure = found.error();
    } else if (found->has_value() && (*found)->inode.ref.ino != skipped &&
               (*found)->inode.record.size() > 0) {
      companions_.push_back(std::move(**found));
    }
  }
  co_return failure;
}

Task<Errno> DatabaseFamily::Load(const pb::Inode* file, Bytes head) {
  content_time_ = ContentTime(*file);
  const bool is_database =
      sqlite::IsDatabase(head) || (file->has_family() && !file->family().has_database());
  const auto name = sqlite::ParseCompanion(file->sole_link().name());
  if (!is_database && name.has_value() && name->kind != Companion::kWalIndex) {
    const Errno loaded = co_await LoadDatabase(file->sole_link().parent(), name->database,
                                               sqlite::IsWalOrJournal(head));
    KVFS_CO_RETURN_IF_ERROR(loaded);
    if (database_.has_value() && database_->inode.ref.ino == file->ino()) {
      database_.reset();  // it is being renamed from that name
    }
  }
  is_family_ = is_database || database_.has_value();
  if (!is_family_) {
    co_return Errno();
  }
  co_return co_await LoadCompanions(is_database ? file : &database_->inode.record, file->ino());
}

std::optional<InodeRef> DatabaseFamily::database() const {
  return database_.has_value() ? std::optional(database_->inode.ref) : std::nullopt;
}

std::vector<DatabaseFamily::Member> DatabaseFamily::Stamp(Event event, pb::Inode* file) {
  file->clear_family();
  if (!is_family_ || (!database_.has_value() && file->size() == 0 && companions_.empty())) {
    return {};
  }
  const client::HybridTime now = parts_.client->Now();
  const uint64_t session = parts_.client->info().storage_epoch;
  pb::Inode* const database = database_.has_value() ? &database_->inode.record : file;
  const auto stamp = [&](pb::Inode* record) {
    record->clear_family();
    record->mutable_family()->set_commit(now ^ session);
    record->mutable_ctime()->set_set_at(now);  // a change, which outweighs a concurrent unlink
  };
  const auto add_companion = [&](pb::Inode* record) {
    stamp(record);
    PointTo(*database, record->mutable_family()->mutable_database());
    if (record->size() > 0 && record->nlink() > 0) {
      PointTo(*record, database->mutable_family()->add_companions());
    }
  };
  stamp(database);
  for (Member& companion : companions_) {
    add_companion(&companion.inode.record);
    if (database == file && IsWal(companion.inode.record)) {  // a checkpoint changes no row
      file->mutable_edition()->set_time(content_time_);
    }
  }
  std::vector<Member> others = std::move(companions_);
  if (database_.has_value()) {
    add_companion(file);
    if (event == Event::kWrite && IsWal(*file) && file->size() > 0) {  // a transaction
      AddRevision(static_cast<uint32_t>(session), database);
      database->mutable_edition()->set_time(now);
      database->set_writer(file->writer());
      database->set_names_writer(file->names_writer());
    }
    others.push_back(*database_);
  }
  return others;
}

void DatabaseFamily::Stamp(pb::Inode* file, ChangeSet* changes) {
  for (Member& member : Stamp(Event::kOther, file)) {
    changes->Update(member.inode);
    changes->Put(member.inode.ref.home, keys::Inline(member.inode.ref.ino),
                 std::move(member.content));
  }
}

}  // namespace kvfs::fs
