// The format of the files in packs/ and log/: sealed items, a sealed trailer and a footer
// (doc/formats/vault.md). No I/O; the input of the readers may be hostile.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/env/random.h"
#include "kvcore/proto/vault.pb.h"

namespace kvfs::journal::vault {

inline constexpr char kPacksDirectory[] = "packs";
inline constexpr char kLogDirectory[] = "log";
inline constexpr size_t kKeyIdBytes = 16;
inline constexpr size_t kPaddingUnit = 4096;  // a sector
inline constexpr size_t kMaxItemBytes = 32U << 20;

struct WritingKey {
  pb::Key key;
  Bytes signing_seed;
};

// A file that has been built or verified.
struct DataFile {
  std::string path;
  Bytes file_key;
  pb::Trailer trailer;
};

class DataFileBuilder {
 public:
  DataFileBuilder(WritingKey key, env::Random* random);

  const pb::Key& key() const { return key_.key; }
  uint64_t size() const { return content_.size(); }
  void AddChunk(ByteView id, ByteView data);
  pb::Item AddMessage(ByteView message);
  // Ends the file, which is a log file if it has a batch. Moves its bytes to `content`.
  DataFile Finish(int64_t millis, std::optional<pb::Batch> batch, Bytes* content);

 private:
  pb::Item Add(ByteView digest, ByteView plain);

  WritingKey key_;
  Bytes salt_;
  Bytes file_key_;
  Bytes content_;
  pb::Trailer trailer_;
};

// The *tail* of a file is its trailer and footer. Returns its size, given the end of the file.
std::optional<uint64_t> TailBytes(ByteView end);
// Returns the id of the file's key, or nullopt if the tail does not fit the name: it is *torn*.
std::optional<Bytes> KeyIdOf(const std::string& path, ByteView tail);
// Returns the copy of the tail that a file with chunks has, if `end` includes it.
std::optional<Bytes> FindCopyOfTail(const std::string& path, ByteView end);
// Fails with kCorruption unless the key's writer has made the file. Requires that it is not torn.
Result<DataFile> OpenTail(const std::string& path, uint64_t file_size, ByteView tail,
                          const pb::Key& key);
// Fails with kCorruption unless the plain bytes have the item's digest.
Result<Bytes> OpenItem(ByteView file_key, const pb::Item& item, ByteView sealed);

}  // namespace kvfs::journal::vault
