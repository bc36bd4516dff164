#include "fs/local/last_good_lists.h"

#include <cassert>
#include <sstream>

#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

// The lists of the root are kept on the root of the local store, and each other one on an empty
// directory, so that no reader of the store takes it for a user's file.
constexpr ByteView kListRecordPrefix = "list ";

Bytes ListRecordName(Ino directory) { return Bytes(kListRecordPrefix) + std::to_string(directory); }

Bytes LastGoodAttribute(ByteView name) { return Bytes("trusted.last-good").append(name); }

}  // namespace

Task<Errno> LastGoodLists::Start() {
  if (store_->vfs() == nullptr) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto entries, co_await ListEntries(store_->vfs(), kRootIno));
  for (const DirEntry& entry : entries) {
    if (Ino directory = 0;
        entry.name.starts_with(kListRecordPrefix) &&
        std::istringstream(entry.name.substr(kListRecordPrefix.size())) >> directory) {
      directories_.insert(directory);
    }
  }
  co_return Errno();
}

Task<FsResult<HeldNode>> LastGoodLists::FindRecord(Ino directory) {
  Vfs* const local = store_->vfs();
  assert(local != nullptr);
  if (directory == kRootIno) {
    co_return std::make_shared<const Attr>(Attr{.ino = kRootIno});
  }
  co_return co_await HoldNode(local, local->Lookup(kRootIno, ListRecordName(directory)));
}

Task<FsResult<Bytes>> LastGoodLists::Load(EntryName list) {
  if (store_->vfs() == nullptr ||
      (list.parent != kRootIno && !directories_.contains(list.parent))) {
    co_return Bytes();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const HeldNode record, co_await FindRecord(list.parent));
  auto text = co_await store_->vfs()->GetXattr(record->ino, LastGoodAttribute(list.name));
  co_return text.ok() || text.error() != Errno(ENODATA) ? std::move(text) : Bytes();
}

Task<Errno> LastGoodLists::Save(EntryName list, Bytes text) {
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes saved, co_await Load(list));
  if (saved == text) {
    co_return Errno();
  }
  const auto guard = co_await store_->Lock();
  KVFS_CO_ASSIGN_OR_RETURN(Vfs* const local, co_await store_->Require());
  const Bytes name = ListRecordName(list.parent);
  if (list.parent != kRootIno && text.empty()) {
    KVFS_CO_RETURN_IF_ERROR(co_await local->RemoveDirectory(kRootIno, name));
    directories_.erase(list.parent);
    co_return Errno();
  }
  if (list.parent != kRootIno && !directories_.contains(list.parent)) {
    KVFS_CO_ASSIGN_OR_RETURN(
        std::ignore, co_await HoldNode(local, local->MakeDirectory(kRootIno, name, S_IRWXU, {})));
    directories_.insert(list.parent);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const HeldNode record, co_await FindRecord(list.parent));
  co_return co_await local->SetXattr(record->ino, LastGoodAttribute(list.name), text, 0, false);
}

}  // namespace kvfs::fs
