// The names of the directories directly below /.trash: the hour (UTC) of the deletion.
#pragma once

#include <algorithm>
#include <string_view>

namespace kvfs::fs {

// Returns whether `name` has the form 20261218T23. Users and other programs also keep files in a
// directory called .trash, so nothing else in it may be deleted.
inline bool IsTrashHour(std::string_view name) {
  constexpr std::string_view kForm = "00000000T00";
  return std::ranges::equal(name, kForm, [](char found, char wanted) {
    return wanted == '0' ? found >= '0' && found <= '9' : found == wanted;
  });
}

}  // namespace kvfs::fs
