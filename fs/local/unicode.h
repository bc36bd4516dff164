// The Unicode that ignore lists need. Pure.
#pragma once

#include <string>

#include "kvcore/base/bytes.h"

namespace kvfs::fs::unicode {

bool IsUtf8(ByteView text);
// Returns the text in NFC, or as it is if it is not UTF-8.
Bytes Composed(ByteView text);
// A byte that is not UTF-8 gives U+FFFD.
std::u32string CodePoints(ByteView text);
std::u32string Lowered(std::u32string text);
bool IsSpace(char32_t point);

}  // namespace kvfs::fs::unicode
