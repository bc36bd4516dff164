#include "kvcore/journal/vault/crypto.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>

#include <cassert>
#include <cstdio>
#include <cstdlib>
#include <memory>

#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"

namespace kvfs::journal::vault {
namespace {

using OwnedKey = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;
using KeyContext = std::unique_ptr<EVP_PKEY_CTX, decltype(&EVP_PKEY_CTX_free)>;
using CipherContext = std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)>;
using DigestContext = std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)>;

const unsigned char* In(ByteView bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}
unsigned char* Out(Bytes* bytes) { return reinterpret_cast<unsigned char*>(bytes->data()); }
int LengthOf(ByteView bytes) { return static_cast<int>(bytes.size()); }

// For calls that fail only without memory. Going on could write plain text.
void Require(int outcome) {
  if (outcome != 1) {
    std::fputs("kvfs: a call of OpenSSL has failed\n", stderr);
    std::abort();
  }
}

OwnedKey SecretKeyOf(int type, ByteView secret) {
  OwnedKey key(EVP_PKEY_new_raw_private_key(type, nullptr, In(secret), secret.size()),
               EVP_PKEY_free);
  Require(key != nullptr ? 1 : 0);
  return key;
}

// Returns null if the bytes are no key.
OwnedKey ForeignKeyOf(int type, ByteView key) {
  return {EVP_PKEY_new_raw_public_key(type, nullptr, In(key), key.size()), EVP_PKEY_free};
}

Bytes PublicHalf(const OwnedKey& key) {
  Bytes half(kKeyBytes, '\0');
  size_t size = half.size();
  Require(EVP_PKEY_get_raw_public_key(key.get(), Out(&half), &size));
  return half;
}

CipherContext StartCipher(ByteView key, uint64_t nonce, bool seals) {
  assert(key.size() == kKeyBytes);
  Bytes vector(4, '\0');
  PutBigEndian64(&vector, nonce);
  CipherContext context(EVP_CIPHER_CTX_new(), EVP_CIPHER_CTX_free);
  Require(EVP_CipherInit_ex(context.get(), EVP_aes_256_gcm(), nullptr, In(key), In(vector),
                            seals ? 1 : 0));
  return context;
}

}  // namespace

Bytes DrawBytes(env::Random* random, size_t size) {
  Bytes bytes;
  while (bytes.size() < size) {
    PutFixed64(&bytes, random->Next());
  }
  bytes.resize(size);
  return bytes;
}

Bytes DrawKey(env::Random* random, ByteView secret, ByteView use) {
  return Derive(secret, "draw", DrawBytes(random, kKeyBytes) + DigestOf(use));
}

Bytes DigestOf(ByteView bytes) { return Bytes(AsBytes(Sha256(bytes))); }

bool AreEqual(ByteView a, ByteView b) {
  return a.size() == b.size() && CRYPTO_memcmp(In(a), In(b), a.size()) == 0;
}

Bytes Derive(ByteView secret, ByteView purpose, ByteView context) {
  const Bytes info = Bytes("kvfs vault 1 ").append(purpose).append(1, '\0').append(context);
  const KeyContext hkdf(EVP_PKEY_CTX_new_id(EVP_PKEY_HKDF, nullptr), EVP_PKEY_CTX_free);
  Require(EVP_PKEY_derive_init(hkdf.get()));
  Require(EVP_PKEY_CTX_set_hkdf_md(hkdf.get(), EVP_sha256()));
  Require(EVP_PKEY_CTX_set1_hkdf_key(hkdf.get(), In(secret), LengthOf(secret)));
  Require(EVP_PKEY_CTX_add1_hkdf_info(hkdf.get(), In(info), LengthOf(info)));
  Bytes key(kKeyBytes, '\0');
  size_t size = key.size();
  Require(EVP_PKEY_derive(hkdf.get(), Out(&key), &size));
  return key;
}

void Seal(ByteView key, uint64_t nonce, ByteView plain, Bytes* out) {
  const CipherContext context = StartCipher(key, nonce, /*seals=*/true);
  const size_t start = out->size();
  out->resize(start + plain.size() + kTagBytes);
  unsigned char* const tag = Out(out) + start + plain.size();
  int size = 0;
  Require(EVP_CipherUpdate(context.get(), Out(out) + start, &size, In(plain), LengthOf(plain)));
  Require(EVP_CipherFinal_ex(context.get(), tag, &size));
  Require(EVP_CIPHER_CTX_ctrl(context.get(), EVP_CTRL_GCM_GET_TAG, kTagBytes, tag));
}

std::optional<Bytes> Unseal(ByteView key, uint64_t nonce, ByteView sealed) {
  if (sealed.size() < kTagBytes) {
    return std::nullopt;
  }
  const CipherContext context = StartCipher(key, nonce, /*seals=*/false);
  Bytes plain(sealed.size() - kTagBytes, '\0');
  Bytes tag(sealed.substr(plain.size()));
  int size = 0;
  Require(EVP_CipherUpdate(context.get(), Out(&plain), &size, In(sealed), LengthOf(plain)));
  Require(EVP_CIPHER_CTX_ctrl(context.get(), EVP_CTRL_GCM_SET_TAG, kTagBytes, Out(&tag)));
  if (EVP_CipherFinal_ex(context.get(), Out(&tag), &size) != 1) {
    return std::nullopt;
  }
  return plain;
}

Bytes PublicKeyOf(ByteView secret) { return PublicHalf(SecretKeyOf(EVP_PKEY_X25519, secret)); }

std::optional<Bytes> Agree(ByteView secret, ByteView other) {
  const OwnedKey own = SecretKeyOf(EVP_PKEY_X25519, secret);
  const OwnedKey peer = ForeignKeyOf(EVP_PKEY_X25519, other);
  const KeyContext context(EVP_PKEY_CTX_new(own.get(), nullptr), EVP_PKEY_CTX_free);
  Require(EVP_PKEY_derive_init(context.get()));
  Bytes shared(kKeyBytes, '\0');
  size_t size = shared.size();
  // OpenSSL refuses a point of small order, whose result everybody would know.
  if (peer == nullptr || EVP_PKEY_derive_set_peer(context.get(), peer.get()) != 1 ||
      EVP_PKEY_derive(context.get(), Out(&shared), &size) != 1) {
    return std::nullopt;
  }
  return shared;
}

Bytes VerifierOf(ByteView seed) { return PublicHalf(SecretKeyOf(EVP_PKEY_ED25519, seed)); }

Bytes Sign(ByteView seed, ByteView message) {
  const OwnedKey key = SecretKeyOf(EVP_PKEY_ED25519, seed);
  const DigestContext context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  Require(EVP_DigestSignInit(context.get(), nullptr, nullptr, nullptr, key.get()));
  Bytes signature(kSignatureBytes, '\0');
  size_t size = signature.size();
  Require(EVP_DigestSign(context.get(), Out(&signature), &size, In(message), message.size()));
  return signature;
}

bool Verify(ByteView verifier, ByteView message, ByteView signature) {
  const OwnedKey key = ForeignKeyOf(EVP_PKEY_ED25519, verifier);
  const DigestContext context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  return key != nullptr &&
         EVP_DigestVerifyInit(context.get(), nullptr, nullptr, nullptr, key.get()) == 1 &&
         EVP_DigestVerify(context.get(), In(signature), signature.size(), In(message),
                          message.size()) == 1;
}

}  // namespace kvfs::journal::vault
