#include "kvcore/engine/db/store_key.h"

#include <algorithm>

#include "kvcore/base/coding.h"
#include "kvcore/base/crc32c.h"
#include "kvcore/engine/util/file_names.h"

namespace kvfs::engine {
namespace {

constexpr uint64_t kKeyMagic = 0x3179656b5f73666bu;  // "kfs_key1"
constexpr uint32_t kKeyVersion = 1;
constexpr size_t kFrontBytes = 8 + 4;
constexpr size_t kSealedBytes = SecretKey::kBytes + Cipher::kOverheadBytes;
constexpr size_t kKeyFileBytes = kFrontBytes + kSealedBytes + 4;
constexpr SealedPlace kPlace{.kind = SealedKind::kStoreKey};

Cipher CipherOf(const SecretKey& owner_key) {
  return Cipher(std::make_shared<const SecretKey>(owner_key));
}

Result<SecretKey> ReadStoreKey(env::FileSystem* files, const std::string& directory,
                               const SecretKey& owner_key) {
  const std::string path = FilePath(directory, FileKind::kKey);
  KVFS_ASSIGN_OR_RETURN(const Bytes content, files->ReadFile(path));
  const ByteView covered = ByteView(content).substr(0, kKeyFileBytes - 4);
  if (content.size() != kKeyFileBytes || DecodeFixed64(content.data()) != kKeyMagic ||
      DecodeFixed32(content.data() + covered.size()) != crc32c::Mask(crc32c::Value(covered))) {
    return Status::Corruption(path + " at 0: not the key file of a store");
  }
  if (const uint32_t version = DecodeFixed32(content.data() + 8); version != kKeyVersion) {
    return Status::InvalidArgument(path + " has format " + std::to_string(version) +
                                   ", which this version of kvfs does not support");
  }
  SecretKey store_key;
  if (!CipherOf(owner_key).Open(kPlace, covered.substr(kFrontBytes),
                                reinterpret_cast<char*>(store_key.data()))) {
    return Status::InvalidArgument("wrong encryption key for " + directory);
  }
  return store_key;
}

}  // namespace

Status WriteKeyFile(env::FileSystem* files, const std::string& directory,
                    const SecretKey& store_key, const SecretKey& owner_key) {
  Bytes content;
  PutFixed64(&content, kKeyMagic);
  PutFixed32(&content, kKeyVersion);
  content.resize(kFrontBytes + kSealedBytes);
  char* const sealed = content.data() + kFrontBytes;
  std::copy_n(store_key.data(), SecretKey::kBytes, sealed + Cipher::kFrontBytes);
  CipherOf(owner_key).Seal(kPlace, SecretKey::kBytes, sealed);
  PutFixed32(&content, crc32c::Mask(crc32c::Value(content)));
  return files->WriteFileAtomically(directory, MakeFileName(FileKind::kKey), content);
}

Result<std::shared_ptr<const Cipher>> OpenCipher(env::FileSystem* files,
                                                 const std::string& directory,
                                                 const SecretKey* owner_key) {
  KVFS_ASSIGN_OR_RETURN(const bool is_store, files->Exists(FilePath(directory, FileKind::kFormat)));
  KVFS_ASSIGN_OR_RETURN(const bool has_key, files->Exists(FilePath(directory, FileKind::kKey)));
  if (is_store && has_key && owner_key == nullptr) {
    return Status::InvalidArgument(directory +
                                   " is encrypted, and no encryption key was given to open it");
  }
  if (is_store && !has_key && owner_key != nullptr) {
    return Status::InvalidArgument(
        directory +
        " was created without encryption, which cannot be added later; open it without a key, " +
        "or copy its files into a new encrypted store");
  }
  if (owner_key == nullptr) {
    return std::shared_ptr<const Cipher>();
  }
  SecretKey store_key = SecretKey::Random();
  if (is_store) {
    KVFS_ASSIGN_OR_RETURN(store_key, ReadStoreKey(files, directory, *owner_key));
  }
  return std::make_shared<const Cipher>(std::make_shared<const SecretKey>(store_key));
}

Status RotateKey(env::FileSystem* files, const std::string& directory, const SecretKey& from,
                 const SecretKey& to) {
  KVFS_ASSIGN_OR_RETURN(const bool has_key, files->Exists(FilePath(directory, FileKind::kKey)));
  if (!has_key) {
    return Status::InvalidArgument(directory + " contains no encrypted store");
  }
  KVFS_ASSIGN_OR_RETURN(const SecretKey store_key, ReadStoreKey(files, directory, from));
  return WriteKeyFile(files, directory, store_key, to);
}

}  // namespace kvfs::engine
