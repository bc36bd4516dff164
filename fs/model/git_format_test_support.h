// Builds git indexes for tests.
#pragma once

#include "kvcore/base/bytes.h"

namespace kvfs::fs::git {

// An index of version 2 with the one path "a". The letters fill its object id and its cached times.
inline Bytes TestIndex(char object, char times) {
  using std::string_literals::operator""s;
  return "DIRC\0\0\0\2\0\0\0\1"s + Bytes(24, times) + "\0\0\x81\xa4"s + Bytes(12, '\0') +
         Bytes(20, object) + "\0\1a\0"s + Bytes(20, times);
}

}  // namespace kvfs::fs::git
