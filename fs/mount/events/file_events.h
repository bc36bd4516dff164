// FileEvents: turns other machines' records into echoes, one at a time. Owned by the Vfs; borrows
// its parts. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <set>
#include "fs/mount/coherence/inode_table.h"
#include "fs/mount/coherence/kernel_names.h"
#include "fs/mount/events/echo.h"
#include "fs/mount/events/event_queue.h"
#include "fs/names/namespace.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {

class FileEvents {
 public:
  struct Parts {
    client::Client* client = nullptr;
    env::Env env;
    env::TaskSet* tasks = nullptr;

    InodeTable* inodes = nullptr;
    const KernelNames* kernel_names = nullptr;
    const OpenFiles* open_files = nullptr;
    std::function<Task<FsResult<Attr>>(Ino)> get_attr;
    std::function<Task<Errno>(InodeRef)> revalidate;
    std::function<void(const EntryName&)> on_entry_changed;
  };
  explicit FileEvents(Parts parts) : parts_(std::move(parts)) {}

  // Null turns events off.
  void SetSink(EchoSink* sink);
  // Queues the events of one record. Returns the old names of directories that an echo will move in
  // the kernel; `on_entry_changed` is called for them afterwards.
  std::set<EntryName> Note(const std::vector<client::Change>& changes);

 private:
  // A watch keeps its inode in the kernel, so nobody watches what the kernel does not know.
  bool IsKnown(Ino ino) const { return ino != 0 && parts_.inodes->Find(ino).has_value(); }
  Task<void> Pump();
  Task<void> Deliver(FileEvent event);
  Task<Errno> RaiseCreate(const FileEvent* event);
  Task<Errno> RaiseDelete(EntryName entry, bool is_directory, Ino displaced);
  Task<Errno> RaiseMove(const FileEvent* event);
  Task<Errno> RaiseChange(const FileEvent* event);
  Task<Errno> RaiseAt(Echo::Call call, EntryName entry, Ino shown, bool is_directory = false);
  Task<Errno> Raise(Echo echo);
  Task<FsResult<Attr>> Show(Echo::Name name, Ino created, bool loses_link);
  // Returns the inode that has the name now, or 0.
  Task<Ino> PresentAt(EntryName entry) const;
  // Whether the kernel knows the inode and the store has it.
  Task<bool> Exists(Ino ino) const;
  // Returns `ino` if an echo can show it as having had the name, and else `otherwise`.
  Task<Ino> FormerAt(EntryName entry, Ino ino, Ino otherwise) const;

  const Parts parts_;
  std::mutex mutex_;  // guards the rest; held while the sink is called
  std::atomic<EchoSink*> sink_{nullptr};
  EventQueue queue_;
  bool is_pumping_ = false;
  int64_t flood_until_ = 0;  // ahead of the clock while events arrive faster than echoes should go
};

}  // namespace kvfs::fs
