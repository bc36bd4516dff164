// Units: the directories whose files are one database, and so must not be merged one by one
// (doc/design/units.md). Pure.
#pragma once

#include <array>
#include <optional>

#include "fs/model/types.h"

namespace kvfs::fs::units {

// The patterns are as in ProgramName. Unused places are empty.
struct Kind {
  std::array<ByteView, 3> markers;  // a directory with all of these entries is such a unit
  std::array<ByteView, 3> openers;  // patterns; the program writes one as it opens or makes it
  ByteView lock;                    // exists while the program runs
  bool keeps_lock_file;             // and also afterwards, so the program locks it
  ByteView work;                    // the pattern of a file that merely opening leaves empty
  ByteView members;                 // the program's entries, as an extended pattern of fnmatch(3)
  // The program goes by the process number in its lock file, so it deletes another machine's.
  bool removes_stale_lock = false;
};

// LMDB needs no row, because its one file is whole on each side.
inline constexpr auto kKinds = std::to_array<Kind>({
    // LevelDB and RocksDB
    {{"CURRENT", "LOCK"},
     {"LOG", "LOCK", "CURRENT"},
     "LOCK",
     true,
     "*.log",
     "@(CURRENT*|LOCK|LOG|LOG.old*|MANIFEST-*|OPTIONS-*|IDENTITY|+([0-9]).*|archive|lost)"},
    // git
    {{"tables.list"},
     {"tables.list.lock"},
     "tables.list.lock",
     false,
     "tables.list.lock",
     "@(tables.list*|0x*)"},
    // borg
    {{"README", "config", "data"},
     {"lock.exclusive*"},
     "lock.exclusive",
     false,
     "index.*",
     "@(README|config*|data|nonce*|lock.*|@(hints|index|integrity).[0-9]*)"},
    // Xapian
    {{"iamglass", "flintlock"},
     {"flintlock", "iamglass"},
     "flintlock",
     true,
     "postlist.glass",
     "@(iamglass|flintlock|*.glass|v*.tmp|changes*)"},
    // MariaDB. Its subdirectories are named after the user's databases.
    {{"ibdata1", "aria_log_control"},
     {"ddl_recovery.log", "aria_log_control", "ibdata1"},
     "aria_log_control",
     true,
     "ib_logfile0",
     "!(*.pid|*.sock|*.err|*.lower-test)"},
    // PostgreSQL
    {{"PG_VERSION", "global", "pg_wal"},
     {"postmaster.pid", "pg_wal"},
     "postmaster.pid",
     false,
     "postmaster.pid",
     "@(PG_VERSION|base|global|pg_*|postgresql*.conf|postmaster.*|backup_label*|*.signal)",
     /*removes_stale_lock=*/true},
});

// Returns the kind that has this name among its openers, or null.
const Kind* KindOfName(ByteView name);
bool IsWorkName(ByteView name);
// Whether a program deletes a file of this name to get past another machine's lock.
bool IsRemovableLock(ByteView name);

// The items with a pb::FormerUnit.
Bytes FormerPk();
Bytes FormerPrefix(uint64_t owner);
Bytes FormerKey(uint64_t owner, Ino directory);
// Returns 0 if the key is malformed.
Ino DirectoryOfFormer(ByteView ck);

// The items of the same partition key that say that a node has begun to put a copy in place of a
// directory. Each holds the pb::FormerUnit that the owner is to get.
struct Takeover {
  uint64_t node = 0;
  uint64_t owner = 0;
  Ino directory = 0;
  Ino parent = 0;
  uint64_t number = 0;  // in the name beside the unit's, which first the copy has, then the former
};
Bytes TakeoverPrefix(uint64_t node);
Bytes TakeoverKey(const Takeover& takeover);
std::optional<Takeover> ParseTakeover(ByteView ck);

}  // namespace kvfs::fs::units
