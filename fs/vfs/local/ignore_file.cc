#include "fs/vfs/local/ignore_file.h"

#include "fs/meta/model/conflict.h"
#include "fs/meta/model/keys.h"
#include "fs/meta/model/posix.h"
#include "fs/vfs/file/conflict_content.h"

namespace kvfs::fs {

void IgnoreFile::Replace(IgnoreList list) {
  if (!list.errors.empty() && list.errors != list_->errors) {
    warn_(".kvfsignore: " + list.errors.front());
  }
  list_ = std::make_shared<const IgnoreList>(std::move(list));
  version_ = {};
}

Task<std::shared_ptr<const IgnoreList>> IgnoreFile::Get() {
  const auto guard = co_await mutex_.Lock();
  const uint64_t renames = renames_;
  const Errno refreshed = co_await Refresh();
  if (refreshed == Errno(ENOENT)) {
    absent_at_ = renames;
    Replace({});
  } else if (!refreshed.ok()) {
    Replace({list_->patterns, {"it cannot be read: " + ToJobStatus(refreshed).message()}});
  }
  co_return list_;
}

Task<Errno> IgnoreFile::Refresh() {
  if (const uint64_t renames = renames_; renames != found_at_) {
    KVFS_CO_ASSIGN_OR_RETURN(const NodeInfo node,
                             co_await names_->Lookup(names_->Root(), Bytes(kIgnoreFileName)));
    found_at_ = renames;
    file_ = node.ref;
    version_ = {};
  }
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode file, co_await LoadInode(client_, file_));
  if (file.version == version_) {
    co_return Errno();
  }
  if (!S_ISREG(file.record.mode())) {
    Replace({.errors = {"it is not used, because it is not a regular file"}});
    co_return Errno();
  }
  FileBytes bytes{file.record, {}};
  if (HasInlineBytes(file.record)) {
    const client::ItemKey key{keys::DirectoryPk(file_.home), keys::Inline(file_.ino)};
    const auto item = co_await client_->Get(key);
    KVFS_CO_RETURN_IF_ERROR(ToErrno(item.status()));
    const auto held = item->has_value() ? InlineBytesOf(file.record, **item) : std::nullopt;
    if (!held.has_value()) {
      co_return EAGAIN;
    }
    bytes.inline_bytes = *held;
  }
  const Geometry geometry{.chunk_bytes = client_->info().chunk_bytes};
  ChunkReader chunks(client_, env_, geometry, /*cache_bytes=*/1U << 20);
  ConflictContent contents(client_, &chunks);
  const auto text = co_await contents.Read(&bytes, 0, kMaxIgnoreFileBytes + 1);
  if (!text.ok()) {
    co_return text.error() == Errno(ENOENT) ? Errno(EAGAIN) : text.error();
  }
  Replace(ParseIgnoreList(*text));
  version_ = file.version;
  co_return Errno();
}

}  // namespace kvfs::fs
