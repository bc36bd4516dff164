// What kvfs knows about the files of SQLite (sqlite.org/fileformat2.html). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include "fs/model/program_names.h"
#include "kvcore/base/bytes.h"

namespace kvfs::fs::sqlite {

// The files beside a database: kJournal, kWal and kWalIndex.
using Companion = FileRole;
struct CompanionName {
  Bytes database;
  Companion kind;
};
std::optional<CompanionName> ParseCompanion(ByteView name);
Bytes NameOfCompanion(ByteView database, Companion kind);

// These three take a file's first kMagicBytes, or all of a shorter one.
inline constexpr uint64_t kMagicBytes = 16;
bool IsDatabase(ByteView head);
// A WAL or journal has its magic number also if the database is encrypted.
bool IsWalOrJournal(ByteView head);
bool MayBeWalIndex(ByteView head);

// Returns the path of the super-journal that a journal's last kJournalTailBytes name, or "".
inline constexpr uint64_t kJournalTailBytes = 4096 + 16;
Bytes SuperJournalOf(ByteView tail);

inline constexpr uint64_t kWalHeaderBytes = 32;
inline constexpr uint64_t kFrameHeaderBytes = 24;
// Returns the offset of the WAL frame that ends at `end`, if one does.
std::optional<uint64_t> FrameEndingAt(ByteView wal_header, uint64_t end);
// Whether the frame is the last one of a transaction.
bool IsCommitFrame(ByteView frame_header);

}  // namespace kvfs::fs::sqlite
