#include "kvcore/engine/util/cipher.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <mutex>
#include <optional>

#include "kvcore/base/coding.h"

namespace kvfs::engine {
namespace {

constexpr size_t kNonceBytes = 12;
constexpr size_t kTagBytes = 16;
// Each opening of a store is one.
constexpr size_t kMaxRememberedKeys = 1024;
constexpr char kPurpose[] = "kvfs store session";

// OpenSSL fails here if it lacks memory or the algorithm. Plain text must then not be written.
void Must(bool ok) {
  if (!ok) {
    std::fputs("kvfs: OpenSSL cannot encrypt or decrypt; check the providers in openssl.cnf\n",
               stderr);
    ERR_print_errors_fp(stderr);
    std::abort();
  }
}

// One for each thread and direction: to set a key costs more than to encrypt a small block.
class Context {
 public:
  explicit Context(bool encrypts) : context_(EVP_CIPHER_CTX_new()), encrypts_(encrypts) {
    Must(context_ != nullptr);
  }
  ~Context() { EVP_CIPHER_CTX_free(context_); }

  EVP_CIPHER_CTX* Begin(const SecretKey& key, ByteView count, const SealedPlace& place) {
    static EVP_CIPHER* const algorithm = EVP_CIPHER_fetch(nullptr, "AES-256-GCM", nullptr);
    const bool same = key_ && *key_ == key;
    unsigned char nonce[kNonceBytes] = {};
    std::copy(count.begin(), count.end(), nonce + kNonceBytes - count.size());
    Must(EVP_CipherInit_ex2(context_, same ? nullptr : algorithm, same ? nullptr : key.data(),
                            nonce, encrypts_ ? 1 : 0, nullptr) == 1);
    if (!same) {
      key_ = key;
    }
    char bound[1 + 8 + 8 + 4];
    bound[0] = static_cast<char>(place.kind);
    EncodeFixed64(bound + 1, place.file);
    EncodeFixed64(bound + 9, place.position);
    EncodeFixed32(bound + 17, place.part);
    int size = 0;
    Must(EVP_CipherUpdate(context_, nullptr, &size, reinterpret_cast<unsigned char*>(bound),
                          sizeof(bound)) == 1);
    return context_;
  }

 private:
  EVP_CIPHER_CTX* const context_;
  const bool encrypts_;
  std::optional<SecretKey> key_;
};

unsigned char* Raw(char* bytes) { return reinterpret_cast<unsigned char*>(bytes); }
const unsigned char* Raw(const char* bytes) {
  return reinterpret_cast<const unsigned char*>(bytes);
}

template <typename Salt>
Salt RandomSalt() {
  Salt salt;
  FillRandom(Raw(salt.data()), salt.size());
  return salt;
}

}  // namespace

Cipher::Cipher(std::shared_ptr<const SecretKey> store_key)
    : store_key_(std::move(store_key)), salt_(RandomSalt<Salt>()), key_(Derive(salt_)) {}

Cipher::~Cipher() = default;

SecretKey Cipher::Derive(const Salt& salt) const {
  Bytes message(kPurpose);
  message.append(salt.data(), salt.size());
  SecretKey derived;
  unsigned int size = 0;
  Must(HMAC(EVP_sha256(), store_key_->data(), SecretKey::kBytes, Raw(message.data()),
            message.size(), derived.data(), &size) != nullptr &&
       size == SecretKey::kBytes);
  return derived;
}

SecretKey Cipher::KeyOf(const Salt& salt) const {
  if (salt == salt_) {
    return key_;
  }
  {
    const std::shared_lock lock(mutex_);
    if (const auto it = others_.find(salt); it != others_.end()) {
      return it->second;
    }
  }
  const SecretKey derived = Derive(salt);
  const std::unique_lock lock(mutex_);
  if (others_.size() >= kMaxRememberedKeys) {
    others_.clear();
  }
  others_.emplace(salt, derived);
  return derived;
}

void Cipher::Seal(const SealedPlace& place, size_t size, char* sealed) const {
  thread_local Context context(true);
  std::copy(salt_.begin(), salt_.end(), sealed);
  EncodeFixed64(sealed + kSaltBytes, count_.fetch_add(1, std::memory_order_relaxed));
  EVP_CIPHER_CTX* const evp = context.Begin(key_, {sealed + kSaltBytes, 8}, place);
  unsigned char* const bytes = Raw(sealed + kFrontBytes);
  int done = 0;
  Must(EVP_CipherUpdate(evp, bytes, &done, bytes, static_cast<int>(size)) == 1 &&
       EVP_CipherFinal_ex(evp, bytes + done, &done) == 1 &&
       EVP_CIPHER_CTX_ctrl(evp, EVP_CTRL_AEAD_GET_TAG, kTagBytes, bytes + size) == 1);
}

bool Cipher::Open(const SealedPlace& place, ByteView sealed, char* out) const {
  if (sealed.size() < kOverheadBytes) {
    return false;
  }
  thread_local Context context(false);
  Salt salt;
  std::copy_n(sealed.begin(), kSaltBytes, salt.begin());
  EVP_CIPHER_CTX* const evp = context.Begin(KeyOf(salt), sealed.substr(kSaltBytes, 8), place);
  const size_t size = sealed.size() - kOverheadBytes;
  char tag[kTagBytes];
  std::copy_n(sealed.end() - kTagBytes, kTagBytes, tag);
  int done = 0;
  // Only the last step judges the data. A failure before it must not be taken for damage.
  Must(EVP_CipherUpdate(evp, Raw(out), &done, Raw(sealed.data() + kFrontBytes),
                        static_cast<int>(size)) == 1 &&
       EVP_CIPHER_CTX_ctrl(evp, EVP_CTRL_AEAD_SET_TAG, kTagBytes, tag) == 1);
  return EVP_CipherFinal_ex(evp, Raw(out) + done, &done) == 1;
}

}  // namespace kvfs::engine
