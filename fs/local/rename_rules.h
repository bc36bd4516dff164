// The renames that pass a file's side on to its new name, whatever the lists say of that. Pure.
#pragma once

#include "fs/local/kept_sides.h"

namespace kvfs::fs {

// Returns the side that a rename gives the new name, or kNone if the lists choose. `exception` is
// the source's side if the lists would not have given it that.
Side SidePassedOn(ByteView from, ByteView to, Side side, Side exception);
// Whether a program would call the backup of a file so: NAME with a suffix such as ~, .bak or -old.
bool IsBackupName(ByteView original, ByteView name);

// A desktop's trash, as in the specification of freedesktop.org.
namespace trash {

inline constexpr ByteView kFiles = "files";
inline constexpr ByteView kInfo =
    "info";  // has a file with the former path of each entry of kFiles
inline constexpr ByteView kInfoSuffix = ".trashinfo";

// Whether the directory at `path` is one.
bool IsTrash(ByteView path);
// Whether it is the name of an entry of kInfo, or of its temporary file.
bool MayBeInfoName(ByteView name);

}  // namespace trash
}  // namespace kvfs::fs
