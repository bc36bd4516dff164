#include "fs/meta/model/git_format.h"

#include <algorithm>
#include <array>
#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs::git {
namespace {

constexpr std::array<size_t, 2> kHashBytes = {20, 32};  // SHA-1 and SHA-256

// Reads from the front of some bytes. After a read beyond their end, all reads give nothing.
class IndexReader {
 public:
  explicit IndexReader(ByteView bytes) : rest_(bytes) {}

  bool ok() const { return is_ok_; }
  size_t left() const { return rest_.size(); }

  ByteView Take(size_t size) {
    is_ok_ = is_ok_ && size <= rest_.size();
    const ByteView taken = rest_.substr(0, is_ok_ ? size : 0);
    rest_.remove_prefix(taken.size());
    return taken;
  }
  uint32_t TakeBigEndian(size_t size) {
    uint32_t number = 0;
    for (const char byte : Take(size)) {
      number = number << 8 | static_cast<unsigned char>(byte);
    }
    return number;
  }
  ByteView TakeString() {
    const ByteView text = Take(rest_.find('\0'));
    Take(1);
    return text;
  }
  uint64_t TakeOffset() {
    uint32_t byte = TakeBigEndian(1);
    uint64_t number = byte & 0x7f;
    while ((byte & 0x80) != 0) {
      byte = TakeBigEndian(1);
      number = (number + 1) << 7 | (byte & 0x7f);
    }
    return number;
  }

 private:
  ByteView rest_;
  bool is_ok_ = true;
};

// Appends an entry's mode, object, flags and path to `staged`. Returns false if it is malformed.
bool ReadEntry(uint32_t version, size_t hash_bytes, IndexReader* reader, Bytes* path,
               Bytes* staged) {
  constexpr uint32_t kHasMoreFlags = 0x4000;
  constexpr size_t kLengthMask = 0xfff;
  const size_t start = reader->left();
  reader->Take(24);  // ctime, mtime, device and inode
  staged->append(reader->Take(4));
  reader->Take(12);  // owner, group and size
  staged->append(reader->Take(hash_bytes));
  const uint32_t flags = reader->TakeBigEndian(2);
  PutFixed32(staged, flags << 16 | reader->TakeBigEndian((flags & kHasMoreFlags) != 0 ? 2 : 0));
  const uint64_t stripped = version == 4 ? reader->TakeOffset() : path->size();
  if (stripped > path->size()) {
    return false;
  }
  const ByteView suffix = reader->TakeString();
  if (version != 4) {
    reader->Take((8 - (start - reader->left()) % 8) % 8);
  }
  // git does not always share all that it could with the previous path. Whole paths could take
  // far more memory than the index.
  const size_t kept = path->size() - stripped;
  const size_t alike =
      std::ranges::mismatch(suffix, ByteView(*path).substr(kept)).in1 - suffix.begin();
  PutFixed64(staged, kept + alike);
  PutLengthPrefixed(staged, suffix.substr(alike));
  path->replace(kept, stripped, suffix);
  return reader->ok() && std::min(path->size(), kLengthMask) == (flags & kLengthMask);
}

std::optional<Bytes> DigestWithHashesOf(size_t hash_bytes, ByteView index) {
  constexpr std::array<ByteView, 5> kCaches = {"TREE", "UNTR", "FSMN", "EOIE", "IEOT"};
  IndexReader reader(index);
  const ByteView magic = reader.Take(4);
  const uint32_t version = reader.TakeBigEndian(4);
  if (magic != "DIRC" || version < 2 || version > 4) {
    return std::nullopt;
  }
  Bytes staged;
  Bytes path;
  for (uint32_t left = reader.TakeBigEndian(4); left > 0; --left) {
    if (!ReadEntry(version, hash_bytes, &reader, &path, &staged)) {
      return std::nullopt;
    }
  }
  while (reader.ok() && reader.left() > hash_bytes) {
    const ByteView name = reader.Take(4);
    const ByteView extension = reader.Take(reader.TakeBigEndian(4));
    if (std::ranges::count(kCaches, name) == 0) {
      PutLengthPrefixed(&staged.append(name), extension);
    }
  }
  if (!reader.ok() || reader.left() != hash_bytes) {
    return std::nullopt;
  }
  return Bytes(AsBytes(Sha256(staged)));
}

}  // namespace

std::optional<Bytes> DigestOfIndex(ByteView index) {
  for (const size_t hash_bytes : kHashBytes) {  // only the repository's configuration says which
    if (auto digest = DigestWithHashesOf(hash_bytes, index)) {
      return digest;
    }
  }
  return std::nullopt;
}

bool IsReflog(ByteView text) {
  constexpr ByteView kHex = "0123456789abcdef";
  return std::ranges::any_of(kHashBytes, [&](size_t hash_bytes) {
    const size_t digits = 2 * hash_bytes;
    return text.find_first_not_of(kHex) == digits && text[digits] == ' ' &&
           text.find_first_not_of(kHex, digits + 1) == 2 * digits + 1;
  });
}

}  // namespace kvfs::fs::git
