#include "kvcore/base/secret_key.h"

#include <openssl/crypto.h>
#include <openssl/rand.h>

#include <charconv>
#include <cstdio>
#include <cstdlib>

namespace kvfs {

SecretKey::~SecretKey() { OPENSSL_cleanse(bytes_.data(), bytes_.size()); }

SecretKey SecretKey::Random() {
  SecretKey key;
  FillRandom(key.bytes_.data(), kBytes);
  return key;
}

Result<SecretKey> SecretKey::Parse(ByteView text) {
  constexpr ByteView kBlank = " \t\r\n";
  const size_t begin = std::min(text.find_first_not_of(kBlank), text.size());
  const ByteView digits = text.substr(begin, text.find_last_not_of(kBlank) + 1 - begin);
  SecretKey key;
  bool good = digits.size() == 2 * kBytes;
  for (size_t i = 0; good && i < kBytes; ++i) {
    const char* const byte = digits.data() + 2 * i;
    const auto [end, error] = std::from_chars(byte, byte + 2, key.bytes_[i], 16);
    good = error == std::errc() && end == byte + 2;
  }
  if (!good) {
    return Status::InvalidArgument("is not a key: expected 64 hexadecimal digits");
  }
  return key;
}

bool SecretKey::operator==(const SecretKey& other) const {
  return CRYPTO_memcmp(bytes_.data(), other.bytes_.data(), kBytes) == 0;
}

void FillRandom(unsigned char* out, size_t size) {
  if (RAND_bytes(out, static_cast<int>(size)) != 1) {
    // Keys and salts drawn from anything weaker would protect nothing: there is no way to go on.
    std::fputs("kvfs: cannot get random numbers from the system\n", stderr);
    std::abort();
  }
}

void Wipe(Bytes* secret) {
  OPENSSL_cleanse(secret->data(), secret->size());
  secret->clear();
}

}  // namespace kvfs
