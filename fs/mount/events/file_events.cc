#include "fs/mount/events/file_events.h"

#include <algorithm>
#include <utility>
#include "fs/model/item_pages.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/model/writers.h"
#include "fs/names/paths.h"
#include "kvcore/env/completion.h"

namespace kvfs::fs {
namespace {

using Call = Echo::Call;

// Above a thousand events a second, echoes leave the processor to sync.
constexpr int64_t kMicrosPerEvent = 1000;
constexpr int64_t kFloodMicros = 200'000;
constexpr int64_t kFloodPauseMicros = 20'000;
// A flood outlasts the gap between two records of a busy writer.
constexpr int64_t kFloodLingerMicros = 250'000;

Task<FsResult<std::vector<EntryName>>> NamesOfFile(client::Client* client,
                                                   const LoadedInode* file) {
  constexpr uint32_t kMaxNames = 16;
  std::vector<EntryName> names;
  if (file->record.has_sole_link()) {
    names.push_back({file->record.sole_link().parent(), file->record.sole_link().name()});
    co_return names;
  }
  const Bytes prefix = keys::LinkPrefix(file->ref.ino);
  ItemPages pages(client, keys::DirectoryPk(file->ref.home), prefix, keys::PrefixEnd(prefix),
                  kMaxNames);
  KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await pages.Next());
  for (const client::Item& item : items) {
    if (const auto link = DecodeLink(item.value()); link.ok()) {
      names.push_back({link->parent(), link->name()});
    }
  }
  co_return names;
}

// Whether the machine that wrote the file last still has it open. A database has no item for that.
Task<FsResult<bool>> IsBeingWritten(client::Client* client, const LoadedInode* file) {
  constexpr uint32_t kMaxWriters = 16;
  const Bytes prefix = writers::Prefix(file->ref.ino);
  ItemPages pages(client, writers::Pk(), prefix, keys::PrefixEnd(prefix), kMaxWriters);
  KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await pages.Next());
  co_return file->record.has_family() ||
      std::ranges::any_of(items, [file](const client::Item& item) {
        const std::optional<writers::Writer> writer = writers::Parse(item.ck, item.value());
        return writer.has_value() && writer->machine == file->record.writer();
      });
}

}  // namespace

void FileEvents::SetSink(EchoSink* sink) {
  const std::lock_guard lock(mutex_);
  sink_ = sink;
  queue_ = {};
}

std::set<EntryName> FileEvents::Note(const std::vector<client::Change>& changes) {
  std::set<EntryName> moved;
  if (sink_ == nullptr) {
    return moved;
  }
  std::vector<FileEvent> events = EventsOf(changes);
  const int64_t now = parts_.env.clock->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  flood_until_ =
      std::min<int64_t>(std::max(flood_until_, now) + std::ssize(events) * kMicrosPerEvent,
                        now + kFloodMicros + kFloodLingerMicros);
  for (FileEvent& event : events) {
    const bool is_move = event.kind == FileEvent::Kind::kMove;
    const EntryName& target = is_move ? event.to : event.entry;
    event.displaced = parts_.kernel_names->InodeAt(target);
    const bool is_known = IsKnown(event.inode.ino);
    if (event.entry.parent != 0 && !IsKnown(event.entry.parent) && !IsKnown(event.to.parent) &&
        !is_known && event.displaced == 0) {
      continue;
    }
    event.is_new |= !is_known;
    event.is_directory |= event.kind == FileEvent::Kind::kDelete &&
                          parts_.kernel_names->DirectoryAt(target).has_value();
    if (queue_.Push(event) && is_move && event.is_directory) {
      moved.insert(event.entry);
    }
    if (!std::exchange(is_pumping_, true)) {
      parts_.tasks->Post(env::Priority::kForeground, [this] { return Pump(); });
    }
  }
  return moved;
}

Task<void> FileEvents::Pump() {
  while (true) {
    std::optional<FileEvent> event;
    bool is_flooded = false;
    {
      const std::lock_guard lock(mutex_);
      event = queue_.Pop();
      is_pumping_ = event.has_value();
      is_flooded = flood_until_ > parts_.env.clock->MonotonicMicros() + kFloodMicros;
    }
    if (!event.has_value()) {
      co_return;
    }
    co_await Deliver(std::move(*event));
    if (is_flooded) {
      co_await env::SleepFor(parts_.env.scheduler, kFloodPauseMicros);
    }
  }
}

Task<void> FileEvents::Deliver(FileEvent event) {
  Errno raised;
  if (event.kind == FileEvent::Kind::kCreate) {
    raised = co_await RaiseCreate(&event);
  } else if (event.kind == FileEvent::Kind::kDelete) {
    raised = co_await RaiseDelete(event.entry, event.is_directory, event.displaced);
  } else if (event.kind == FileEvent::Kind::kMove) {
    raised = co_await RaiseMove(&event);
  } else if (event.is_directory) {
    raised = co_await RaiseAt(Call::kTouch, event.entry, Echo::kPresent);
  } else {
    raised = co_await RaiseChange(&event);
  }
  // The name has changed again, or is closed to the daemon's user. An event is only a hint.
  if (!raised.ok() && event.entry.name != ".") {
    const std::lock_guard lock(mutex_);
    for (const Ino directory : {event.entry.parent, event.to.parent}) {
      if (IsKnown(directory)) {
        queue_.Push(DirectoryEvent(directory));
      }
    }
  }
}

Task<Errno> FileEvents::RaiseCreate(const FileEvent* event) {
  Echo echo{.call = Call::kCreate, .is_directory = event->is_directory};
  echo.names.push_back({event->entry, Echo::kAbsent});
  if (event->is_directory) {
    const Ino present = co_await PresentAt(event->entry);
    if (present != event->inode.ino) {
      co_return Errno();  // its move or deletion has an event
    }
    echo.created = event->is_new && IsKnown(present) ? present : 0;
  }
  const Errno raised = co_await Raise(std::move(echo));
  if (raised != Errno(EBUSY)) {
    co_return raised;
  }
  co_return co_await RaiseAt(Call::kModify, event->entry, Echo::kPresent);
}

Task<Errno> FileEvents::RaiseDelete(EntryName entry, bool is_directory, Ino displaced) {
  if (!is_directory) {
    const Ino shown = co_await FormerAt(entry, displaced, Echo::kPhantom);
    co_return co_await RaiseAt(Call::kRemove, entry, shown);
  }
  // After rmdir the kernel would refuse the inode for good, but a conflict can bring it back. A
  // link count of 0 is enough for IN_DELETE_SELF.
  const bool exists = co_await Exists(displaced);
  if (IsKnown(displaced) && !exists) {
    const Errno shown = co_await RaiseAt(Call::kStat, entry, displaced);
    KVFS_CO_RETURN_IF_ERROR(shown);
  }
  const Errno raised = co_await RaiseAt(Call::kRemove, entry, Echo::kPhantom, true);
  const Ino present = co_await PresentAt(entry);
  co_return present != 0 ? Errno(EEXIST) : raised;  // a move to this name may have gone first
}

Task<Errno> FileEvents::RaiseMove(const FileEvent* event) {
  const Ino moved = event->inode.ino;
  const bool is_in_place =
      !event->is_directory || parts_.kernel_names->InodeAt(event->entry) == moved;
  const Ino from = co_await FormerAt(event->entry, is_in_place ? moved : 0, Echo::kPhantom);
  const Ino displaced = event->is_directory || event->displaced == moved ? 0 : event->displaced;
  const Ino to = co_await FormerAt(event->to, displaced, Echo::kAbsent);
  Echo echo{.call = Call::kRename, .is_directory = event->is_directory};
  echo.names.push_back({event->entry, from});
  echo.names.push_back({event->to, to});
  Errno raised = co_await Raise(std::move(echo));
  if (event->is_directory) {
    parts_.on_entry_changed(event->entry);
  }
  if (!raised.ok()) {
    raised = co_await RaiseDelete(event->entry, event->is_directory, 0);
    const Errno arrived = co_await RaiseAt(Call::kModify, event->to, Echo::kPresent);
    raised = raised.ok() ? arrived : raised;
  }
  co_return raised;
}

Task<Errno> FileEvents::RaiseChange(const FileEvent* event) {
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode file, co_await LoadInode(parts_.client, event->inode));
  if (file.in_conflict) {
    co_return EBUSY;  // its resolution has events of its own
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto names, co_await NamesOfFile(parts_.client, &file));
  if (parts_.open_files->IsOpen(file.ref.ino)) {  // so that a read after the event sees the change
    const Errno refreshed = co_await parts_.revalidate(file.ref);
    KVFS_CO_RETURN_IF_ERROR(refreshed);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_open, co_await IsBeingWritten(parts_.client, &file));
  // A quorum mount announces no writers. Its empty file has usually just been truncated.
  const Call call = event->kind == FileEvent::Kind::kAttributes ? Call::kTouch
                    : file.record.size() > 0 && !is_open        ? Call::kWriteAndClose
                                                                : Call::kModify;
  // Opening a program for writing would make its execution fail with ETXTBSY.
  const bool may_open = (file.record.mode() & (S_IWUSR | S_IXUSR | S_IXGRP | S_IXOTH)) == S_IWUSR;
  const Call real_call = call == Call::kWriteAndClose && !may_open ? Call::kModify : call;
  Errno outcome;
  for (const EntryName& name : names) {
    Errno raised = ENOENT;
    if (IsKnown(file.ref.ino)) {
      raised = co_await RaiseAt(real_call, name, Echo::kPresent);
    }
    if ((!raised.ok() || real_call != call) && IsKnown(name.parent)) {
      const Errno pretended = co_await RaiseAt(call, name, Echo::kPhantom);
      outcome = raised.ok() || pretended.ok() ? outcome : pretended;
    }
  }
  co_return outcome;
}

Task<Errno> FileEvents::RaiseAt(Call call, EntryName entry, Ino shown, bool is_directory) {
  return Raise({.call = call, .is_directory = is_directory, .names = {{std::move(entry), shown}}});
}

Task<Errno> FileEvents::Raise(Echo echo) {
  for (Echo::Name& name : echo.names) {
    if (name.entry.name != "." || echo.call != Call::kTouch) {
      KVFS_CO_RETURN_IF_ERROR(CheckName(name.entry.name));  // a slash could lead off the mount
    }
    KVFS_CO_ASSIGN_OR_RETURN(name.directory_path,
                             co_await PathOfDirectory(parts_.client, name.entry.parent));
    if (name.directory_path.starts_with('?')) {
      co_return ENOENT;
    }
  }
  echo.show = [this, echo](size_t i) {
    return Show(echo.names[i], echo.created, echo.call == Call::kRemove || i == 1);
  };
  const env::Completion<int> done(parts_.env.scheduler);
  if (const std::lock_guard lock(mutex_); sink_ != nullptr) {
    sink_.load()->Raise(std::move(echo), [done](Errno outcome) { done.Set(outcome.value()); });
  } else {
    done.Set(0);
  }
  co_return co_await done.Get();
}

Task<FsResult<Attr>> FileEvents::Show(Echo::Name name, Ino created, bool loses_link) {
  // The kernel detaches what a lookup contradicts. That breaks getcwd in a directory, and marks an
  // open file as deleted in /proc.
  const Ino cached = parts_.kernel_names->InodeAt(name.entry);
  bool is_in_use = false;
  if (cached != 0 && cached != name.shown && cached != created) {
    if (parts_.kernel_names->DirectoryAt(name.entry).has_value()) {
      is_in_use = co_await Exists(cached);
    } else if (parts_.open_files->IsOpen(cached)) {
      const Ino present = co_await PresentAt(name.entry);
      is_in_use = present == cached;
    }
  }
  if (is_in_use) {
    co_return Errno(EBUSY);
  }
  if (name.shown == Echo::kAbsent || name.shown == Echo::kPhantom) {
    co_return Attr();
  }
  const std::optional<InodeRef> ref = parts_.inodes->Find(name.shown);
  FsResult<Attr> attr = co_await parts_.get_attr(name.shown);
  if (!attr.ok() && ref.has_value() && ref->ino == ref->home) {
    attr = Attr{.ino = ref->ino, .mode = S_IFDIR};
  }
  if (!attr.ok() || !ref.has_value() || !parts_.inodes->Remember(*ref)) {
    co_return Attr();  // the kernel has just forgotten it, so a phantom will do
  }
  attr->nlink += loses_link ? 1 : 0;
  co_return attr;
}

Task<Ino> FileEvents::PresentAt(EntryName entry) const {
  // Not a lookup, which would resolve a conflict and so commit.
  const uint64_t hash = keys::NameHash(parts_.client->info().name_hash_key, entry.name);
  const client::ItemKey key{keys::DirectoryPk(entry.parent), keys::Dentry(hash, entry.name)};
  const auto item = co_await parts_.client->Get(key);
  const auto found = DecodeDentry(item.ok() && item->has_value() ? (*item)->value() : Bytes());
  co_return found.ok() ? found->ino() : 0;
}

Task<bool> FileEvents::Exists(Ino ino) const {
  const std::optional<InodeRef> ref = parts_.inodes->Find(ino);
  if (!ref.has_value()) {
    co_return false;
  }
  co_return (co_await LoadInode(parts_.client, *ref)).ok();
}

Task<Ino> FileEvents::FormerAt(EntryName entry, Ino ino, Ino otherwise) const {
  const bool exists = co_await Exists(ino);
  if (!exists) {
    co_return otherwise;
  }
  const Ino present = co_await PresentAt(std::move(entry));
  co_return present != ino ? ino : otherwise;
}

}  // namespace kvfs::fs
