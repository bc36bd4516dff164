// BlockingStore: a vault's Storage with calls that block. One thread uses it.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kvcore/journal/vault/storage.h"

namespace kvfs::tools {

// Is told of the bytes that a call is about to move, and may delay it. The call fails with its
// error. A call that waits asks it now and then, with 0.
using TransferGate = std::function<Status(uint64_t bytes)>;

// A hostile server could list without end.
inline constexpr size_t kMaxListedFiles = 1'000'000;

class BlockingStore {
 public:
  using Listing = std::vector<journal::vault::Listed>;
  using FileRange = journal::vault::FileRange;
  using Pieces = journal::vault::Pieces;

  virtual ~BlockingStore() = default;

  // These are as in Storage, but their paths are those of the machine or server. A lack of
  // permission is kInvalidArgument, because kIoError stands for a damaged disk.
  virtual Result<Listing> List(const std::string& directory) = 0;
  virtual Result<Pieces> ReadRanges(const std::vector<FileRange>& ranges) = 0;
  virtual Status Create(const std::string& path, ByteView content) = 0;
  virtual Status MakeDirectory(const std::string& directory) = 0;
  virtual Status Delete(const std::string& path) = 0;

  virtual std::optional<uint64_t> FreeBytes(const std::string& directory) = 0;
  virtual void SetBypassesCache(bool /*bypasses*/) {}
  // Gives up its connection, if it has one, until the next call.
  virtual void Rest() {}
};

// It keeps nothing open between calls, so the disk can be unmounted.
std::unique_ptr<BlockingStore> NewDirectoryStore(TransferGate gate);
// `command` is a program that speaks SFTP on its standard input and output. If a connection that
// has worked breaks, a read is repeated on a new one: once, and then for as long as `patience`.
std::unique_ptr<BlockingStore> NewSftpStore(std::vector<std::string> command, TransferGate gate,
                                            std::chrono::seconds patience = {});

}  // namespace kvfs::tools
