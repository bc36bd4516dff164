#include "fs/model/sqlite_format.h"

#include "kvcore/base/coding.h"

namespace kvfs::fs::sqlite {
namespace {

bool IsAllZeros(ByteView bytes) { return bytes.find_first_not_of('\0') == ByteView::npos; }

constexpr ByteView kJournalMagic = "\xd9\xd5\x05\xf9\x20\xa1\x63\xd7";

}  // namespace

std::optional<CompanionName> ParseCompanion(ByteView name) {
  for (const Companion kind : {Companion::kJournal, Companion::kWal, Companion::kWalIndex}) {
    if (auto database = DatabaseOf(name, kind)) {
      return CompanionName{std::move(*database), kind};
    }
  }
  return std::nullopt;
}

Bytes NameOfCompanion(ByteView database, Companion kind) {
  return NamesBeside(database, kind).front();
}

bool IsDatabase(ByteView head) {
  return head.starts_with(ByteView("SQLite format 3\0", kMagicBytes));
}

bool IsWalOrJournal(ByteView head) {
  return head.starts_with("\x37\x7f\x06\x82") || head.starts_with("\x37\x7f\x06\x83") ||
         head.starts_with(kJournalMagic);
}

// It begins with the version 3007000, unless its mapping has not been written back yet. SQLite cuts
// it to three bytes to reset it.
bool MayBeWalIndex(ByteView head) { return head.starts_with("\x18\xe2\x2d") || IsAllZeros(head); }

// The path is followed by its length, its checksum and the magic number.
Bytes SuperJournalOf(ByteView tail) {
  constexpr size_t kTrailerBytes = 16;
  if (tail.size() < kTrailerBytes || !tail.ends_with(kJournalMagic)) {
    return {};
  }
  const size_t end = tail.size() - kTrailerBytes;
  ByteView trailer = tail.substr(end);
  uint32_t length = 0;
  return GetBigEndian32(&trailer, &length) && length <= end
             ? Bytes(tail.substr(end - length, length))
             : Bytes();
}

std::optional<uint64_t> FrameEndingAt(ByteView wal_header, uint64_t end) {
  if (wal_header.size() < kWalHeaderBytes || end <= kWalHeaderBytes) {
    return std::nullopt;
  }
  uint64_t page_bytes = 0;
  for (const char byte : wal_header.substr(8, 4)) {
    page_bytes = page_bytes << 8 | static_cast<unsigned char>(byte);
  }
  const uint64_t frame_bytes = kFrameHeaderBytes + page_bytes;
  return (end - kWalHeaderBytes) % frame_bytes == 0 ? std::optional(end - frame_bytes)
                                                    : std::nullopt;
}

bool IsCommitFrame(ByteView frame_header) {
  return frame_header.size() == kFrameHeaderBytes && !IsAllZeros(frame_header.substr(4, 4));
}

}  // namespace kvfs::fs::sqlite
