#include "fs/local/list_loader.h"

#include <cassert>
#include <ranges>

#include "fs/files/conflict_content.h"
#include "fs/history/restore/past_tree.h"
#include "fs/local/local_numbers.h"
#include "fs/local/node_copy.h"
#include "fs/model/conflict.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/names/paths.h"

namespace kvfs::fs {

Task<Errno> ListLoader::Start() {
  const Errno started = co_await last_good_.Start();
  const std::lock_guard lock(noted_mutex_);
  noted_.insert_range(last_good_.directories());
  co_return started;
}

void ListLoader::NoteDirectory(Ino directory) {
  constexpr size_t kMaxNoted = 10'000;  // a further list is met when it is needed
  if (const std::lock_guard lock(noted_mutex_); noted_.size() < kMaxNoted) {
    noted_.insert(directory);
  }
  parts_.on_noted();
}

void ListLoader::NoteList(Ino directory) {
  finder_.Forget();
  NoteDirectory(directory);
}

void ListLoader::NoteContent(Ino file) {
  std::unique_lock lock(noted_mutex_);
  if (const auto found = directories_.find(file); found != directories_.end()) {
    const Ino directory = found->second;
    lock.unlock();
    NoteDirectory(directory);
  }
}

Task<Errno> ListLoader::LoadNoted() {
  std::set<Ino> directories;
  {
    const std::lock_guard lock(noted_mutex_);
    directories.swap(noted_);
  }
  for (const Ino directory : directories) {
    KVFS_CO_ASSIGN_OR_RETURN(std::ignore, co_await Get(directory));
  }
  co_return Errno();
}

bool ListLoader::IsKnownAbsent(Ino directory) const {
  const ListFinder::Places places = finder_.Remembered(parts_.both->HeirOf(directory));
  return places != nullptr && places->empty() && parts_.shadows->Find(kRootIno) == 0;
}

Task<FsResult<bool>> ListLoader::MayApply(Ino directory) {
  if (IsKnownAbsent(directory)) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const IgnoreRules rules, co_await Get(directory));
  co_return !rules.shared.empty() || parts_.shadows->Find(kRootIno) != 0;
}

Task<FsResult<IgnoreRules>> ListLoader::Get(Ino directory) {
  assert(!IsLocalIno(directory) && "all that is below a local directory is local");
  directory = parts_.both->HeirOf(directory);
  KVFS_CO_ASSIGN_OR_RETURN(const ListFinder::Places places, co_await finder_.Find(directory));
  const auto guard = co_await mutex_.Lock();
  IgnoreRules rules;
  for (const ListFinder::Place& place : *places) {
    auto list = co_await Refresh(place);
    rules.shared.push_back({place.depth, std::move(list)});
    const Errno added = co_await AddConflictCopies(place, &rules);
    KVFS_CO_RETURN_IF_ERROR(added);
  }
  if (places->empty() || places->back().directory != directory) {
    co_await NoteAbsent(directory);
  }
  co_await RefreshOwn();
  rules.own = own_;
  co_return rules;
}

Task<FsResult<ListLoader::Survey>> ListLoader::SurveyAll() {
  std::set<Ino> directories{kRootIno};
  {
    const auto guard = co_await mutex_.Lock();
    directories.insert_range(last_good_.directories());
    directories.insert_range(loaded_ | std::views::keys);
    const std::lock_guard lock(noted_mutex_);
    directories.merge(std::exchange(noted_, {}));
  }
  Survey survey;
  for (const Ino directory : directories) {
    KVFS_CO_ASSIGN_OR_RETURN(const IgnoreRules rules, co_await Get(directory));
    survey.own_error = rules.own->present.error();
    const auto guard = co_await mutex_.Lock();
    const auto found = loaded_.find(directory);
    if (found == loaded_.end()) {
      continue;
    }
    const SharedList& list = *found->second.list;
    survey.has_shared_patterns |= !list.present.patterns.empty();
    for (const std::string& error : list.present.errors) {
      survey.shared_errors.push_back(co_await Locate(directory, error));
    }
  }
  co_return survey;
}

Task<std::string> ListLoader::Locate(Ino directory, std::string error) {
  if (directory == kRootIno) {
    co_return error;
  }
  const FsResult<std::string> path = co_await PathOfDirectory(parts_.client, directory);
  co_return "in " + (path.ok() ? *path : "a subdirectory") + ", " + error;
}

Task<Bytes> ListLoader::LoadLastGood(EntryName list) {
  const FsResult<Bytes> text = co_await last_good_.Load(list);
  if (!text.ok()) {
    parts_.warn("cannot read the last good " + list.name + ": " +
                ToJobStatus(text.error()).message());
  }
  co_return text.ok() ? *text : Bytes();
}

Task<void> ListLoader::SaveLastGood(EntryName list, Bytes text) {
  if (const Errno saved = co_await last_good_.Save(list, std::move(text)); !saved.ok()) {
    parts_.warn("cannot keep a copy of " + list.name + ": " + ToJobStatus(saved).message());
  }
}

// ---- .kvfsignore ----

Task<Errno> ListLoader::AddConflictCopies(ListFinder::Place place, IgnoreRules* rules) {
  for (const InodeRef ref : loaded_[place.directory].stamp.copies) {
    const FsResult<LoadedInode> copy = co_await LoadInode(parts_.client, ref);
    if (!copy.ok() && copy.error() != Errno(ENOENT)) {
      co_return copy.error();
    }
    if (!copy.ok() || copy->record.nlink() == 0 || !copy->record.has_conflict()) {
      continue;
    }
    Stamp unread;
    if (const NewText text = co_await ReadShared(ref, &unread); text.ok()) {
      auto list = std::make_shared<SharedList>();
      list->present = ParseIgnoreList(**text);
      rules->shared.push_back({place.depth, std::move(list)});
    }
  }
  co_return Errno();
}

Task<void> ListLoader::NoteAbsent(Ino directory) {
  if (const auto loaded = loaded_.find(directory); loaded != loaded_.end()) {
    const std::lock_guard lock(noted_mutex_);
    directories_.erase(loaded->second.stamp.ino);
  }
  if (loaded_.erase(directory) > 0 || last_good_.directories().contains(directory)) {
    co_await SaveLastGood({directory, Bytes(kIgnoreFileName)}, Bytes());
    parts_.on_new_patterns(directory);
  }
}

Task<std::shared_ptr<const SharedList>> ListLoader::Refresh(ListFinder::Place place) {
  Loaded& loaded = loaded_[place.directory];
  if (place.shared.has_value() && place.shared->ino != loaded.stamp.ino) {
    const std::lock_guard lock(noted_mutex_);
    directories_.erase(loaded.stamp.ino);
    directories_[place.shared->ino] = place.directory;
  }
  const NewText text =
      co_await (place.shared.has_value() ? ReadShared(*place.shared, &loaded.stamp)
                                         : ReadLocal(place.directory, &loaded.stamp));
  if (text.ok() && !text->has_value()) {
    co_return loaded.list;
  }
  if (text.ok() && (*text)->empty() && place.shared.has_value() &&
      parts_.both->IsOpen(place.shared->ino)) {
    loaded.stamp = {};  // a program has truncated it, and is about to write the next version
    co_return loaded.list;
  }
  auto list = std::make_shared<SharedList>();
  if (text.ok()) {
    list->present = ParseIgnoreList(**text);
  } else if (text.error() == Errno(EINVAL)) {
    list->present.errors = {"it is not used, because it is not a regular file"};
  } else {
    list->present.patterns = loaded.list->present.patterns;
    list->present.errors = {"it cannot be read: " + ToJobStatus(text.error()).message()};
  }
  const EntryName name{place.directory, Bytes(kIgnoreFileName)};
  if (list->present.errors.empty()) {
    co_await SaveLastGood(name, **text);
  } else {
    list->last_good = ParseIgnoreList(co_await LoadLastGood(name));
    if (list->present.errors != loaded.list->present.errors) {
      parts_.warn(".kvfsignore: " + co_await Locate(place.directory, list->present.errors.front()));
    }
  }
  if (!text.ok()) {
    loaded.stamp = {};  // so that the next call tries again
  }
  if (list->present.patterns != loaded.list->present.patterns) {
    parts_.on_new_patterns(place.directory);
  }
  loaded.list = std::move(list);
  co_return loaded.list;
}

Task<ListLoader::NewText> ListLoader::ReadLocal(Ino directory, Stamp* stamp) {
  Vfs* const local = parts_.shadows->vfs();
  const FsResult<HeldNode> file = co_await HoldNode(
      local, local->Lookup(parts_.shadows->Find(directory), Bytes(kIgnoreFileName)));
  if (!file.ok() || !S_ISREG((*file)->mode)) {
    co_return file.ok() ? Errno(EINVAL) : file.error();
  }
  if (std::exchange(*stamp, StampOf(file)) == StampOf(file)) {
    co_return std::optional<Bytes>();
  }
  KVFS_CO_ASSIGN_OR_RETURN(Bytes text,
                           co_await ReadStart(local, (*file)->ino, kMaxIgnoreFileBytes + 1));
  co_return std::optional(std::move(text));
}

Task<ListLoader::NewText> ListLoader::ReadShared(InodeRef ref, Stamp* stamp) {
  client::Client* const client = parts_.client;
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode file, co_await LoadInode(client, ref));
  Stamp now{.ino = ref.ino, .version = file.version};
  for (const Ino copy : file.record.copies()) {
    now.copies.push_back({.ino = copy, .home = ref.home});
  }
  if (std::exchange(*stamp, now) == now) {
    co_return std::optional<Bytes>();
  }
  if (!S_ISREG(file.record.mode())) {
    co_return Errno(EINVAL);
  }
  FileBytes bytes{file.record, {}};
  if (HasInlineBytes(file.record)) {
    const client::ItemKey key{keys::DirectoryPk(ref.home), keys::Inline(ref.ino)};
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
  co_return std::optional<Bytes>(*text);
}

ListLoader::Stamp ListLoader::StampOf(const FsResult<HeldNode>& file) {
  if (!file.ok()) {
    return {.error = file.error().value()};
  }
  const Attr& attr = **file;
  return {.ino = attr.ino, .size = attr.size, .mtime = attr.mtime, .ctime = attr.ctime};
}

// ---- .stignore ----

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
  auto list = std::make_shared<MachineList>(is_absent ? OwnList() : OwnList::Parse(files));
  const EntryName name{kRootIno, Bytes(kOwnListName)};
  if (list->present.error().empty()) {
    co_await SaveLastGood(name, list->present.text());
  } else {
    Bytes good = co_await LoadLastGood(name);
    list->last_good = OwnList::Parse({{name.name, std::move(good)}});
    if (list->present.error() != own_->present.error()) {
      parts_.warn(list->present.error());
    }
  }
  own_ = std::move(list);
}

}  // namespace kvfs::fs
