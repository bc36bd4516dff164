#include "kvcore/journal/vault/reserve.h"

#include <algorithm>
#include <utility>

#include "kvcore/journal/vault/crypto.h"

namespace kvfs::journal::vault {
namespace {

// In parts, or the zeros would take as much memory again.
Bytes DrawNoise(env::Random* random, uint64_t size) {
  constexpr uint64_t kPartBytes = 1U << 20;
  const Bytes key = DigestOf(DrawBytes(random, kKeyBytes));
  Bytes noise;
  noise.reserve(size + kTagBytes);
  while (noise.size() < size) {
    Seal(key, noise.size(), Bytes(std::min(kPartBytes, size - noise.size()), '\0'), &noise);
  }
  return noise;
}

}  // namespace

Task<Status> KeepReserve(Archive* archive, uint64_t tree_bytes, bool may_grow) {
  constexpr uint64_t kMaxReserveBytes = 64U << 20;  // it is built in memory
  const uint64_t needed = std::min(tree_bytes + kReserveSlackBytes, kMaxReserveBytes);
  const Result<Bytes> last_byte = co_await archive->storage->Read(kReservePath, needed - 1, 1);
  if (last_byte.status().code() != Code::kNotFound) {
    KVFS_CO_RETURN_IF_ERROR(last_byte.status());
    if (!last_byte->empty() || !may_grow) {
      co_return Status::Ok();
    }
    const Status deleted = co_await archive->storage->Delete(kReservePath);
    KVFS_CO_RETURN_IF_ERROR(deleted);
  }
  // Zeros would take no room on a disk that compresses. The margin spares most visits a rewrite.
  Bytes noise = DrawNoise(archive->random, needed + needed / 4);
  const Status created = co_await archive->storage->Create(kReservePath, std::move(noise));
  const bool has_reserve =
      created.code() == Code::kNoSpace || created.code() == Code::kAlreadyExists;
  co_return has_reserve ? Status::Ok() : created;
}

}  // namespace kvfs::journal::vault
