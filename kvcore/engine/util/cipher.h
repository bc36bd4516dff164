// Cipher: how a store's bytes are encrypted on the disk: AES-256-GCM (by OpenSSL). Thread-safe;
// made when a store is opened, held by whoever writes or reads its files. A store is encrypted
// from its making or never: one with a cipher takes nothing that is not sealed.
//
// What is sealed is bound to its place: moved elsewhere it does not open. The store has one random
// key; each Cipher derives one of its own from it and a random salt, and counts what it seals, so
// that no nonce comes twice under one key, whatever becomes of files: recycled, copied, restored.
//
//   sealed:  16 B salt of the Cipher, u64 count, the encrypted bytes, 16 B tag
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <shared_mutex>

#include "kvcore/base/bytes.h"
#include "kvcore/base/secret_key.h"
#include "kvcore/base/status.h"

namespace kvfs::engine {

// What is sealed there: one thing never passes for another.
enum class SealedKind : uint8_t {
  kStoreKey = 1,
  kLogRecord = 2,
  kData = 3,
  kFilter = 4,
  kProperties = 5,
  kIndex = 6,
  kBlob = 7,
};

struct SealedPlace {
  SealedKind kind = SealedKind::kData;
  uint64_t file = 0;      // its number; the logical one of a blob file
  uint64_t position = 0;  // offset or ordinal
  uint32_t part = 0;      // of a blob
};

class Cipher {
 public:
  static constexpr size_t kSaltBytes = 16;
  static constexpr size_t kFrontBytes = kSaltBytes + 8;  // before the encrypted bytes
  static constexpr size_t kOverheadBytes = kFrontBytes + 16;

  explicit Cipher(std::shared_ptr<const SecretKey> store_key);
  ~Cipher();

  // Encrypts the `size` bytes at sealed + kFrontBytes where they stand, and writes what belongs
  // before and after them.
  void Seal(const SealedPlace& place, size_t size, char* sealed) const;
  // The bytes within, sealed.size() - kOverheadBytes of them, to `out`. False: not what was sealed
  // at this place with this key; `out` then means nothing.
  [[nodiscard]] bool Open(const SealedPlace& place, ByteView sealed, char* out) const;

  const SecretKey& store_key() const { return *store_key_; }

 private:
  using Salt = std::array<char, kSaltBytes>;

  SecretKey Derive(const Salt& salt) const;
  SecretKey KeyOf(const Salt& salt) const;

  const std::shared_ptr<const SecretKey> store_key_;
  const Salt salt_;
  const SecretKey key_;  // derived with it
  mutable std::atomic<uint64_t> count_{0};
  // Keys of those who wrote what is read here; a bounded number.
  mutable std::shared_mutex mutex_;
  mutable std::map<Salt, SecretKey> others_;  // [mutex_]
};

}  // namespace kvfs::engine
