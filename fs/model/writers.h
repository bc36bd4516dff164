// The items that say which files a local-first machine is still writing (doc/design/content.md).
// Other machines raise no IN_CLOSE_WRITE for those. Pure.
#pragma once

#include <optional>

#include "fs/model/types.h"
#include "kvcore/api/types.h"

namespace kvfs::fs::writers {

enum class Stage : uint8_t {
  kClosed,  // has no item
  kOpen,
  kDraft,  // only in stores of 0.5 (fs/tree/drafts.h)
};

struct Writer {
  InodeRef file{};
  uint64_t node = 0;
  Stage stage = Stage::kClosed;
  Bytes machine{};  // as in pb::Inode::writer
};

Bytes Pk();
// Of the items of one file, or of all.
Bytes Prefix(std::optional<Ino> file = std::nullopt);
client::Write WriteOf(const Writer& writer);
// An erased item has no value. Returns nullopt if the key is malformed.
std::optional<Writer> Parse(ByteView ck, std::optional<ByteView> value);

}  // namespace kvfs::fs::writers
