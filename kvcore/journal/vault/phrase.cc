#include "kvcore/journal/vault/phrase.h"

#include <cassert>
#include <cstdint>

#include "kvcore/base/coding.h"
#include "kvcore/journal/vault/crypto.h"

namespace kvfs::journal::vault {
namespace {

// A word is a proquint: 16 bits as consonant, vowel, consonant, vowel, consonant.
constexpr std::string_view kConsonants = "bdfghjklmnprstvz";
constexpr std::string_view kVowels = "aiou";
constexpr size_t kWordLetters = 5;
constexpr size_t kPhraseWords = 12;

std::string_view LettersAt(size_t position) { return position % 2 == 0 ? kConsonants : kVowels; }

Bytes WithChecksum(ByteView secret) {
  return Bytes(secret) + DigestOf(secret).substr(0, 2 * kPhraseWords - kPhraseSecretBytes);
}

}  // namespace

std::string FormatPhrase(ByteView secret) {
  assert(secret.size() == kPhraseSecretBytes);
  const Bytes checked = WithChecksum(secret);
  ByteView rest = checked;
  std::string phrase;
  for (uint16_t number = 0; GetBigEndian16(&rest, &number);) {
    std::string word(kWordLetters, ' ');
    size_t bits = number;
    for (size_t position = kWordLetters; position-- > 0;) {
      const std::string_view letters = LettersAt(position);
      word[position] = letters[bits % letters.size()];
      bits /= letters.size();
    }
    phrase += (phrase.empty() ? "" : " ") + word;
  }
  return phrase;
}

Result<Bytes> ParsePhrase(std::string_view text) {
  std::string typed;
  for (const char c : text) {
    if (c >= 'A' && c <= 'Z') {
      typed += static_cast<char>(c - 'A' + 'a');
    } else if (c >= 'a' && c <= 'z') {
      typed += c;
    }
  }
  if (typed.size() != kPhraseWords * kWordLetters) {
    return Status::InvalidArgument("a recovery phrase has 12 words of 5 letters, but this has " +
                                   std::to_string(typed.size()) + " letters");
  }
  Bytes checked;
  for (size_t word = 0; word < kPhraseWords; ++word) {
    size_t bits = 0;
    for (size_t position = 0; position < kWordLetters; ++position) {
      const size_t digit = LettersAt(position).find(typed[word * kWordLetters + position]);
      if (digit == std::string_view::npos) {
        return Status::InvalidArgument("word " + std::to_string(word + 1) +
                                       " of the recovery phrase is mistyped");
      }
      bits = bits * LettersAt(position).size() + digit;
    }
    PutBigEndian16(&checked, static_cast<uint16_t>(bits));
  }
  Bytes secret = checked.substr(0, kPhraseSecretBytes);
  if (WithChecksum(secret) != checked) {
    return Status::InvalidArgument("the recovery phrase has a mistyped word, or two are swapped");
  }
  return secret;
}

Bytes ReadingSecretOf(ByteView phrase_secret) { return Derive(phrase_secret, "phrase"); }

}  // namespace kvfs::journal::vault
