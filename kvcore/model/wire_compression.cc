#include "kvcore/model/wire_compression.h"

#include <zstd.h>
#include <cstdlib>
#include <memory>
#include <mutex>
#include <vector>

namespace kvfs::replication {
namespace {

// A context takes megabytes, so the threads share as many as they need at one time.
class Compressor {
 public:
  Compressor() {
    const std::lock_guard lock(Pool().mutex);
    if (Pool().contexts.empty()) {
      context_ = ZSTD_createCCtx();
    } else {
      context_ = Pool().contexts.back();
      Pool().contexts.pop_back();
    }
  }
  Compressor(const Compressor&) = delete;
  Compressor& operator=(const Compressor&) = delete;
  ~Compressor() {
    const std::lock_guard lock(Pool().mutex);
    Pool().contexts.push_back(context_);
  }

  ZSTD_CCtx* get() const { return context_; }

 private:
  struct Unused {
    std::mutex mutex;
    std::vector<ZSTD_CCtx*> contexts;
  };
  static Unused& Pool() {
    static auto* const pool = new Unused();  // never destroyed, since threads may outlive main()
    return *pool;
  }

  ZSTD_CCtx* context_ = nullptr;
};

}  // namespace

Bytes Compress(ByteView plain, ByteView base, Effort effort) {
  const Compressor compressor;
  ZSTD_CCtx_setParameter(compressor.get(), ZSTD_c_compressionLevel,
                         effort == Effort::kLow ? -1 : ZSTD_CLEVEL_DEFAULT);
  ZSTD_CCtx_setParameter(compressor.get(), ZSTD_c_checksumFlag, 1);
  ZSTD_CCtx_refPrefix(compressor.get(), base.data(), base.size());
  Bytes frame(ZSTD_compressBound(plain.size()), '\0');
  const size_t size =
      ZSTD_compress2(compressor.get(), frame.data(), frame.size(), plain.data(), plain.size());
  if (ZSTD_isError(size) != 0) {
    std::abort();  // out of memory
  }
  return frame.substr(0, size);
}

Result<Bytes> Decompress(ByteView frame, size_t max_bytes, ByteView base) {
  // A block has a header of three bytes, so a short frame cannot make this allocate much.
  const uint64_t size = ZSTD_getFrameContentSize(frame.data(), frame.size());
  if (size > max_bytes || size / ZSTD_BLOCKSIZE_MAX > frame.size() / 3) {
    return Status::Corruption("invalid message from a peer: a compressed part has no valid size");
  }
  const std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> context(ZSTD_createDCtx(),
                                                                     ZSTD_freeDCtx);
  ZSTD_DCtx_refPrefix(context.get(), base.data(), base.size());
  Bytes plain(size, '\0');
  if (ZSTD_decompressDCtx(context.get(), plain.data(), plain.size(), frame.data(), frame.size()) !=
      size) {
    return Status::Corruption("invalid message from a peer: a compressed part is damaged");
  }
  return plain;
}

}  // namespace kvfs::replication
