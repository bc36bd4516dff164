#include "fs/local/list_loader.h"

#include "fs/files/conflict_content.h"
#include "fs/history/restore/past_tree.h"
#include "fs/local/local_numbers.h"
#include "fs/local/node_copy.h"
#include "fs/model/conflict.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/names/paths.h"

namespace kvfs::fs {
namespace {

// It is one of the root of the local store.
Bytes LastGoodAttribute(ByteView name) { return Bytes("trusted.last-good").append(name); }

}  // namespace

Task<std::shared_ptr<const IgnoreRules>> ListLoader::Get() {
  const auto guard = co_await mutex_.Lock();
  if (absent_at_ != renames_) {
    co_await RefreshShared();
  }
  co_await RefreshOwn();
  co_return rules_;
}

Task<Bytes> ListLoader::LoadLastGood(ByteView name) {
  Vfs* const local = parts_.shadows->vfs();
  if (local == nullptr) {
    co_return Bytes();
  }
  const auto text = co_await local->GetXattr(kRootIno, LastGoodAttribute(name));
  if (!text.ok() && text.error() != Errno(ENODATA)) {
    parts_.warn("cannot read the last good " + Bytes(name) + ": " +
                ToJobStatus(text.error()).message());
  }
  co_return text.ok() ? *text : Bytes();
}

Task<void> ListLoader::SaveLastGood(ByteView name, Bytes text) {
  const Bytes saved = co_await LoadLastGood(name);
  if (saved == text) {
    co_return;
  }
  const auto guard = co_await parts_.shadows->Lock();
  const FsResult<Vfs*> local = co_await parts_.shadows->Require();
  Errno done = local.ok() ? Errno() : local.error();
  if (done.ok()) {
    done = co_await (*local)->SetXattr(kRootIno, LastGoodAttribute(name), text, 0, false);
  }
  if (!done.ok()) {
    parts_.warn("cannot keep a copy of " + Bytes(name) + ": " + ToJobStatus(done).message());
  }
}

Task<void> ListLoader::RefreshShared() {
  const uint64_t renames = renames_;
  const auto text = co_await ReadShared();
  if (text.ok() && !text->has_value()) {
    co_return;
  }
  const bool is_absent = !text.ok() && text.error() == Errno(ENOENT);
  auto rules = std::make_shared<IgnoreRules>(*rules_);
  if (text.ok() || is_absent) {
    rules->shared = ParseIgnoreList(is_absent ? ByteView() : **text);
  } else if (text.error() == Errno(EINVAL)) {
    rules->shared = {.errors = {"it is not used, because it is not a regular file"}};
  } else {
    rules->shared.errors = {"it cannot be read: " + ToJobStatus(text.error()).message()};
  }
  rules->last_good = {};
  if (rules->shared.errors.empty()) {
    const Bytes good = is_absent ? Bytes() : **text;
    co_await SaveLastGood(kIgnoreFileName, good);
  } else {
    const Bytes good = co_await LoadLastGood(kIgnoreFileName);
    rules->last_good = ParseIgnoreList(good);
    if (rules->shared.errors != rules_->shared.errors) {
      parts_.warn(".kvfsignore: " + rules->shared.errors.front());
    }
  }
  rules_ = std::move(rules);
  if (!text.ok()) {
    version_ = {};
  }
  if (is_absent) {
    absent_at_ = renames;
  }
}

Task<FsResult<std::optional<Bytes>>> ListLoader::ReadShared() {
  client::Client* const client = parts_.client;
  if (const uint64_t renames = renames_; renames != found_at_) {
    KVFS_CO_ASSIGN_OR_RETURN(
        const NodeInfo node,
        co_await parts_.names->Lookup(parts_.names->Root(), Bytes(kIgnoreFileName)));
    found_at_ = renames;
    file_ = node.ref;
    version_ = {};
  }
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode file, co_await LoadInode(client, file_));
  if (file.version == version_) {
    co_return std::optional<Bytes>();
  }
  if (!S_ISREG(file.record.mode())) {
    co_return Errno(EINVAL);
  }
  FileBytes bytes{file.record, {}};
  if (HasInlineBytes(file.record)) {
    const client::ItemKey key{keys::DirectoryPk(file_.home), keys::Inline(file_.ino)};
    const auto item = co_await client->Get(key);
    KVFS_CO_RETURN_IF_ERROR(ToErrno(item.status()));
    const auto held = item->has_value() ? InlineBytesOf(file.record, **item) : std::nullopt;
    if (!held.has_value()) {
      co_return Errno(EAGAIN);
    }
    bytes.inline_bytes = *held;
  }
  const Geometry geometry{.chunk_bytes = client->info().chunk_bytes};
  ChunkReader chunks(client, env_, geometry, /*cache_bytes=*/1U << 20);
  ConflictContent contents(client, &chunks);
  const auto text = co_await contents.Read(&bytes, 0, kMaxIgnoreFileBytes + 1);
  if (!text.ok()) {
    co_return text.error() == Errno(ENOENT) ? Errno(EAGAIN) : text.error();
  }
  version_ = file.version;
  co_return std::optional<Bytes>(*text);
}

ListLoader::Stamp ListLoader::StampOf(const FsResult<HeldNode>& file) {
  if (!file.ok()) {
    return {.error = file.error().value()};
  }
  const Attr& attr = **file;
  return {.ino = attr.ino, .size = attr.size, .mtime = attr.mtime, .ctime = attr.ctime};
}

Task<FsResult<HeldNode>> ListLoader::FindOwnFile(std::string path) {
  const bool is_list = path == kOwnListName;
  if (is_list && parts_.shadows->Find(kRootIno) == 0) {
    co_return Errno(ENOENT);
  }
  HeldNode node;
  for (const Bytes& name : history::SplitPath(path)) {
    if (node != nullptr && !S_ISDIR(node->mode)) {
      co_return Errno(ENOTDIR);
    }
    const Ino parent = node != nullptr ? node->ino : kRootIno;
    KVFS_CO_ASSIGN_OR_RETURN(node,
                             co_await HoldNode(parts_.both, parts_.both->Lookup(parent, name)));
  }
  // A shared file of that name is not this machine's own.
  if (is_list && !IsLocalIno(node->ino)) {
    co_return Errno(ENOENT);
  }
  co_return node;
}

Task<Result<Bytes>> ListLoader::ReadOwnFile(std::string path) {
  const FsResult<HeldNode> file = co_await FindOwnFile(path);
  own_files_[path] = StampOf(file);
  if (!file.ok()) {
    co_return Status::NotFound("cannot be read: " + ToJobStatus(file.error()).message());
  }
  if (!S_ISREG((*file)->mode)) {
    co_return Status::InvalidArgument("is not a regular file");
  }
  const auto text = co_await ReadStart(parts_.both, (*file)->ino, kMaxIgnoreFileBytes + 1);
  if (!text.ok()) {
    own_files_[path] = {};  // so that the next call tries again
    co_return Status::IoError("cannot be read: " + ToJobStatus(text.error()).message());
  }
  co_return *text;
}

Task<void> ListLoader::RefreshOwn() {
  bool has_changed = false;
  for (const auto& [path, stamp] : own_files_) {
    const FsResult<HeldNode> file = co_await FindOwnFile(path);
    has_changed = has_changed || StampOf(file) != stamp;
  }
  if (!has_changed) {
    co_return;
  }
  own_files_.clear();
  ListFiles files;
  for (std::string path(kOwnListName); !path.empty(); path = OwnList::NextFile(files)) {
    Result<Bytes> text = co_await ReadOwnFile(path);
    files.emplace(path, std::move(text));
  }
  const bool is_absent = own_files_.at(std::string(kOwnListName)).error == ENOENT;
  Result<OwnList> list = is_absent ? OwnList() : OwnList::Parse(files);
  auto rules = std::make_shared<IgnoreRules>(*rules_);
  rules->own_error = list.status().message();
  if (list.ok()) {
    co_await SaveLastGood(kOwnListName, list->text());
  } else {
    Bytes good = co_await LoadLastGood(kOwnListName);
    list = OwnList::Parse({{std::string(kOwnListName), std::move(good)}});
    if (rules->own_error != rules_->own_error) {
      parts_.warn(rules->own_error);
    }
  }
  if (list.ok()) {
    rules->own = *std::move(list);
  }
  rules_ = std::move(rules);
}

}  // namespace kvfs::fs
