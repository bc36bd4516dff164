#include "fs/model/git_format.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <vector>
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

struct IndexEntry {
  static constexpr uint32_t kLengthMask = 0xfff;

  // Entries are sorted by path and stage.
  auto Key() const { return std::tuple(ByteView(path), flags >> 28 & 3); }

  ByteView mode;
  ByteView object;
  uint32_t flags = 0;  // both fields, without the length of the path
  Bytes path;
};

// Reads the entries of an index one by one. All paths could take far more memory than the index.
class EntryCursor {
 public:
  EntryCursor(ByteView index, size_t hash_bytes) : reader_(index), hash_bytes_(hash_bytes) {
    const ByteView magic = reader_.Take(4);
    version_ = reader_.TakeBigEndian(4);
    left_ = reader_.TakeBigEndian(4);
    is_ok_ = magic == "DIRC" && version_ >= 2 && version_ <= 4 && left_ <= index.size();
  }

  bool ok() const { return is_ok_ && reader_.ok(); }
  uint32_t left() const { return left_; }
  const IndexEntry& entry() const { return entry_; }
  // Reads what follows the entries that have been read.
  IndexReader rest() const { return reader_; }

  // Moves to the next entry. Returns false at the end, or if the index is malformed.
  bool Next() {
    constexpr uint32_t kHasMoreFlags = 0x4000;
    constexpr size_t kMaxPathBytes = 16384;  // bounds the work for an entry
    if (left_ == 0 || !ok()) {
      return false;
    }
    --left_;
    const size_t start = reader_.left();
    reader_.Take(24);  // ctime, mtime, device and inode
    entry_.mode = reader_.Take(4);
    reader_.Take(12);  // owner, group and size
    entry_.object = reader_.Take(hash_bytes_);
    const uint32_t flags = reader_.TakeBigEndian(2);
    entry_.flags = (flags & ~IndexEntry::kLengthMask) << 16 |
                   reader_.TakeBigEndian((flags & kHasMoreFlags) != 0 ? 2 : 0);
    Bytes& path = entry_.path;
    const uint64_t stripped = version_ == 4 ? reader_.TakeOffset() : path.size();
    is_ok_ = stripped <= path.size();
    path.resize(is_ok_ ? path.size() - stripped : 0);
    path.append(reader_.TakeString());
    if (version_ != 4) {
      reader_.Take((8 - (start - reader_.left()) % 8) % 8);
    }
    is_ok_ =
        is_ok_ && path.size() <= kMaxPathBytes &&
        std::min<size_t>(path.size(), IndexEntry::kLengthMask) == (flags & IndexEntry::kLengthMask);
    return ok();
  }

 private:
  IndexReader reader_;
  size_t hash_bytes_;
  uint32_t version_ = 0;
  uint32_t left_ = 0;
  bool is_ok_ = false;
  IndexEntry entry_;
};

// What a digest is made of. Digests are stored, so this encoding must not change.
class StagedEntries {
 public:
  void Add(const IndexEntry& entry, ByteView path) {
    const auto length =
        static_cast<uint32_t>(std::min<size_t>(path.size(), IndexEntry::kLengthMask));
    const size_t alike = std::ranges::mismatch(path, previous_).in1 - path.begin();
    bytes_.append(entry.mode).append(entry.object);
    PutFixed32(&bytes_, entry.flags | length << 16);
    PutFixed64(&bytes_, alike);
    PutLengthPrefixed(&bytes_, path.substr(alike));
    previous_ = path;
  }
  Bytes Digest(ByteView extensions) { return Bytes(AsBytes(Sha256(bytes_.append(extensions)))); }

 private:
  Bytes bytes_;
  Bytes previous_;
};

struct IndexOutline {
  size_t hash_bytes = 0;
  Bytes extensions{};      // those that are no caches
  ByteView shared_hash{};  // empty unless the index is split
  ByteView bitmaps{};      // of the shared entries that are deleted, and of those that are replaced
};

std::optional<IndexOutline> OutlineWithHashesOf(size_t hash_bytes, ByteView index) {
  constexpr std::array<ByteView, 5> kCaches = {"TREE", "UNTR", "FSMN", "EOIE", "IEOT"};
  EntryCursor entries(index, hash_bytes);
  while (entries.Next()) {
  }
  IndexOutline outline{.hash_bytes = hash_bytes};
  IndexReader reader = entries.rest();
  while (entries.ok() && reader.ok() && reader.left() > hash_bytes) {
    const ByteView name = reader.Take(4);
    const ByteView extension = reader.Take(reader.TakeBigEndian(4));
    if (name == "link" && extension.size() >= hash_bytes) {
      const bool has_shared = extension.find_first_not_of('\0') < hash_bytes;
      outline.shared_hash = extension.substr(0, has_shared ? hash_bytes : 0);
      outline.bitmaps = extension.substr(hash_bytes);
    } else if (!std::ranges::contains(kCaches, name)) {
      PutLengthPrefixed(&outline.extensions.append(name), extension);
    }
  }
  if (!entries.ok() || !reader.ok() || reader.left() != hash_bytes) {
    return std::nullopt;
  }
  return outline;
}

std::optional<IndexOutline> OutlineOf(ByteView index) {
  for (const size_t hash_bytes : kHashBytes) {  // only the repository's configuration says which
    if (auto outline = OutlineWithHashesOf(hash_bytes, index)) {
      return outline;
    }
  }
  return std::nullopt;
}

// Decodes the first `size` bits of an EWAH bitmap. Each marker word stands for a run of words whose
// bits are all equal, and counts the literal words that follow it.
std::vector<bool> TakeBitmap(IndexReader* reader, size_t size) {
  constexpr uint64_t kWordBits = 64;
  reader->Take(4);  // the number of bits
  IndexReader words(reader->Take(size_t{reader->TakeBigEndian(4)} * 8));
  reader->Take(4);  // the position of the last marker
  const auto take_word = [&words] {
    const uint64_t high = words.TakeBigEndian(4);
    return high << 32 | words.TakeBigEndian(4);
  };
  std::vector<bool> bits;
  while (words.left() > 0 && bits.size() < size) {
    const uint64_t marker = take_word();
    const uint64_t run = (marker >> 1 & UINT32_MAX) * kWordBits;
    bits.resize(std::min<uint64_t>(bits.size() + run, size), (marker & 1) != 0);
    for (uint64_t literals = marker >> 33; literals > 0 && words.left() > 0; --literals) {
      const uint64_t word = take_word();
      for (uint64_t bit = 0; bit < kWordBits; ++bit) {
        bits.push_back((word >> bit & 1) != 0);
      }
    }
  }
  bits.resize(size);
  return bits;
}

// Adds the entries that git sees in a split index. That begins with the replacements of shared
// entries, which have no paths, and goes on with new entries. Returns false if they do not fit.
bool AddSplitEntries(const IndexOutline& outline, ByteView index, ByteView shared_index,
                     StagedEntries* staged) {
  EntryCursor shared(shared_index, outline.hash_bytes);
  if (!shared.ok()) {
    return false;
  }
  IndexReader bitmaps(outline.bitmaps);
  const std::vector<bool> is_deleted = TakeBitmap(&bitmaps, shared.left());
  const std::vector<bool> is_replaced = TakeBitmap(&bitmaps, shared.left());
  EntryCursor replacements(index, outline.hash_bytes);
  EntryCursor added = replacements;
  for (auto left = std::count(is_replaced.begin(), is_replaced.end(), true); left > 0; --left) {
    if (!added.Next()) {
      return false;
    }
  }
  bool has_added = added.Next();
  for (size_t i = 0; shared.Next(); ++i) {
    const IndexEntry& old = shared.entry();
    const IndexEntry& entry = is_replaced[i] && replacements.Next() ? replacements.entry() : old;
    bool is_kept = !is_deleted[i];
    for (; has_added && added.entry().Key() <= old.Key(); has_added = added.Next()) {
      is_kept = is_kept && added.entry().Key() != old.Key();
      staged->Add(added.entry(), added.entry().path);
    }
    if (is_kept) {
      staged->Add(entry, old.path);
    }
  }
  for (; has_added; has_added = added.Next()) {
    staged->Add(added.entry(), added.entry().path);
  }
  return shared.ok() && (bitmaps.ok() || outline.bitmaps.empty());
}

}  // namespace

std::optional<Bytes> SharedIndexName(ByteView index) {
  const std::optional<IndexOutline> outline = OutlineOf(index);
  if (!outline.has_value() || outline->shared_hash.empty()) {
    return std::nullopt;
  }
  return FillPattern(kSharedIndexPattern, ToHex(outline->shared_hash));
}

std::optional<Bytes> DigestOfIndex(ByteView index, ByteView shared) {
  const std::optional<IndexOutline> outline = OutlineOf(index);
  if (!outline.has_value()) {
    return std::nullopt;
  }
  StagedEntries staged;
  if (outline->shared_hash.empty()) {
    for (EntryCursor entries(index, outline->hash_bytes); entries.Next();) {
      staged.Add(entries.entry(), entries.entry().path);
    }
  } else if (!AddSplitEntries(*outline, index, shared, &staged)) {
    return std::nullopt;
  }
  return staged.Digest(outline->extensions);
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
