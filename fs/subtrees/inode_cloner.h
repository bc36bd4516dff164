// InodeCloner: copies single inodes, which then share their chunks with the originals. Borrows its
// arguments. Used by one coroutine.
#pragma once

#include <optional>
#include <utility>
#include <vector>
#include "fs/model/change_set.h"
#include "fs/model/mount_policy.h"
#include "fs/resolver/conflict_resolver.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

class InodeCloner {
 public:
  struct Options {
    MountPolicy policy{};
    bool requires_chunks = false;      // fail with ENODATA, in place of copying a damaged file
    client::Client* source = nullptr;  // that has the originals, if it is another
  };
  struct FileItems {
    LoadedInode inode;
    std::optional<Bytes> inline_content;
  };

  InodeCloner(Options options, client::Client* client, env::Env env, ContentKeeper* contents)
      : policy_(options.policy),
        requires_chunks_(options.requires_chunks),
        client_(client),
        source_(options.source != nullptr ? options.source : client),
        env_(env),
        contents_(contents) {}

  // Reads the record and the inline content, of one version.
  Task<FsResult<FileItems>> ReadFile(InodeRef ref);
  // Adds all items of a copy in `home` to `changes`, and their size to `change_bytes`. The caller
  // completes and adds the returned record, commits, and calls ConfirmChunks().
  Task<FsResult<LoadedInode>> CopyFile(FileItems items, Ino home, ChangeSet* changes,
                                       uint64_t* change_bytes);
  // Fails with EBUSY if a sweep has taken the chunks of a copy.
  Task<Errno> ConfirmChunks();

  // Returns the record of a copy, without links.
  LoadedInode CopyRecord(const pb::Inode& source, InodeRef copy) const;
  Task<Errno> CopyXattrs(const LoadedInode* source, InodeRef copy, ChangeSet* changes,
                         uint64_t* change_bytes);
  // Gives a copy its first name, and adds the entry and the record to `changes`.
  void PutNamed(LoadedInode* copy, Ino parent, ByteView name, ChangeSet* changes) const;
  Task<Errno> AddLink(InodeRef copy, Ino parent, Bytes name);
  Bytes EntryKey(ByteView name) const;

 private:
  Task<Errno> ShareChunks(InodeRef source, InodeRef copy, FileItems* items);
  Task<Errno> CopyBlocks(InodeRef source, InodeRef copy, const pb::Inode* record,
                         ChangeSet* changes);
  void PutEntry(const LoadedInode& copy, Ino parent, ByteView name, uint64_t link_id,
                ChangeSet* changes) const;
  uint64_t NewLinkId() const;

  const MountPolicy policy_;
  const bool requires_chunks_;
  client::Client* const client_;
  client::Client* const source_;
  const env::Env env_;
  ContentKeeper* const contents_;
  // The copies that ConfirmChunks() has yet to check, each with its source as it was read.
  std::vector<std::pair<InodeRef, LoadedInode>> unconfirmed_;
};

}  // namespace kvfs::fs
