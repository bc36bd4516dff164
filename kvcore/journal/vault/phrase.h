// The recovery phrase: a secret of 160 bits, written as ten pronounceable words and two that check
// them. Pure functions.
#pragma once

#include <string>
#include <string_view>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"

namespace kvfs::journal::vault {

inline constexpr size_t kPhraseSecretBytes = 20;

std::string FormatPhrase(ByteView secret);
// Ignores case and all but letters. Fails with kInvalidArgument; the message quotes no word.
Result<Bytes> ParsePhrase(std::string_view text);

// Returns the X25519 secret with which the phrase reads keys files.
Bytes ReadingSecretOf(ByteView phrase_secret);

}  // namespace kvfs::journal::vault
