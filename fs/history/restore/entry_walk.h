// EntryWalk: finds the history entries of a path and of everything below it, in all directories
// that have had that path. Borrows its arguments. Used once.
#pragma once

#include <functional>
#include <map>
#include <vector>
#include "fs/history/restore/past_tree.h"

namespace kvfs::fs::history {

class EntryWalk {
 public:
  // Gets the entries below a directory before those of the directory, so it may erase them.
  using Visitor = std::function<Task<Errno>(const Bytes* path, const Entries* entries)>;

  EntryWalk(client::Client* client, Namespace* names, Credentials reader, Visitor visit)
      : client_(client),
        names_(names),
        latest_({.client = client, .names = names, .at = INT64_MAX - 1}, reader),
        visit_(std::move(visit)) {}

  // Fails with ENOENT if the path neither exists nor has entries. Leaves out what the reader
  // cannot list.
  Task<Errno> Run(ByteView path);

 private:
  // A path, and the span of time in which an inode's entries belong to it.
  struct Place {
    Bytes path{};
    size_t depth = 0;  // the number of names in the path
    int64_t after = INT64_MIN;
    int64_t until = INT64_MAX;
  };

  Task<Errno> VisitInode(InodeRef ref, Place place);
  Task<Errno> VisitDirectory(InodeRef ref, Place place);
  Task<Errno> VisitName(Ino directory, Bytes name, Place place);
  Task<Errno> Visit(Entries entries, const Place* place);

  client::Client* const client_;
  Namespace* const names_;
  PastTree latest_;
  const Visitor visit_;
  std::vector<Bytes> wanted_;
  std::map<Ino, int64_t> seen_until_;  // of directories, and of files that have entries
  bool is_found_ = false;
};

}  // namespace kvfs::fs::history
