// The primitives of a vault, all by OpenSSL: X25519, Ed25519, HKDF-SHA-256 and AES-256-GCM. Secrets
// and public keys have kKeyBytes. Pure functions.
#pragma once

#include <cstdint>
#include <optional>

#include "kvcore/base/bytes.h"
#include "kvcore/env/random.h"

namespace kvfs::journal::vault {

inline constexpr size_t kKeyBytes = 32;
inline constexpr size_t kTagBytes = 16;
inline constexpr size_t kSignatureBytes = 64;

// A VM's snapshot that is resumed twice repeats these bytes, so they must not be a key.
Bytes DrawBytes(env::Random* random, size_t size);
// Returns a key that depends on `secret` and `use` too, as in RFC 8937. Even if `random` repeats
// itself, the key stays secret, and differs for each `use`.
Bytes DrawKey(env::Random* random, ByteView secret, ByteView use);
Bytes DigestOf(ByteView bytes);
// Compares in constant time.
bool AreEqual(ByteView a, ByteView b);

// Derives a key for one purpose. `secret` must not be empty.
Bytes Derive(ByteView secret, ByteView purpose, ByteView context = {});

// Appends the encrypted bytes and their tag. A key and nonce must never seal different bytes, so
// each key is derived from what it seals.
void Seal(ByteView key, uint64_t nonce, ByteView plain, Bytes* out);
std::optional<Bytes> Unseal(ByteView key, uint64_t nonce, ByteView sealed);

Bytes PublicKeyOf(ByteView secret);
// Returns nullopt if `other` is no usable public key.
std::optional<Bytes> Agree(ByteView secret, ByteView other);

Bytes VerifierOf(ByteView seed);
Bytes Sign(ByteView seed, ByteView message);
bool Verify(ByteView verifier, ByteView message, ByteView signature);

}  // namespace kvfs::journal::vault
