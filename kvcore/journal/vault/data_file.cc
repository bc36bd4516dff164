#include "kvcore/journal/vault/data_file.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/journal/vault/crypto.h"
#include "kvcore/journal/vault/keys_file.h"
#include "kvcore/model/wire_compression.h"

namespace kvfs::journal::vault {
namespace {

constexpr size_t kFileSaltBytes = 16;
constexpr size_t kFooterBytes =
    kKeyIdBytes + 2 * kFileSaltBytes + sizeof(uint32_t) + kSignatureBytes;
constexpr char kPlainItem = 0;
constexpr char kCompressedItem = 1;

size_t PaddingAfter(size_t size) { return (kPaddingUnit - (size % kPaddingUnit)) % kPaddingUnit; }

bool IsBounded(const pb::Item& item) {
  return item.digest().size() == kKeyBytes && item.size() <= kMaxItemBytes &&
         item.offset() <= UINT32_MAX;
}

}  // namespace

DataFileBuilder::DataFileBuilder(WritingKey key, env::Random* random)
    : key_(std::move(key)),
      salt_(DrawBytes(random, kFileSaltBytes)),
      file_key_(Derive(key_.key.secret(), "file", salt_)) {}

// Two runs of a VM's snapshot share the file's key and offsets, and go on with different items. So
// the key of an item depends on its bytes.
pb::Item DataFileBuilder::Add(ByteView digest, ByteView plain) {
  const Bytes frame = replication::Compress(plain, {}, replication::Effort::kLow);
  const Bytes stored =
      frame.size() < plain.size() ? kCompressedItem + frame : Bytes(1, kPlainItem).append(plain);
  pb::Item item;
  item.set_digest(Bytes(digest));
  item.set_offset(content_.size());
  Seal(Derive(file_key_, "item", digest), item.offset(), stored, &content_);
  item.set_size(static_cast<uint32_t>(content_.size() - item.offset()));
  return item;
}

void DataFileBuilder::AddChunk(ByteView id, ByteView data) {
  *trailer_.add_chunks() = Add(id, data);
}

pb::Item DataFileBuilder::AddMessage(ByteView message) { return Add(DigestOf(message), message); }

DataFile DataFileBuilder::Finish(int64_t millis, std::optional<pb::Batch> batch, Bytes* content) {
  trailer_.set_millis(millis);
  if (batch.has_value()) {
    *trailer_.mutable_batch() = std::move(*batch);
  }
  // The tail is the only index of the chunks, so a copy precedes it, in sectors of its own.
  const bool has_copy = !trailer_.chunks().empty();
  if (has_copy) {
    const size_t padding = PaddingAfter(content_.size());
    Bytes noise;  // zeros would show the exact size of the content
    Seal(Derive(file_key_, "padding", DigestOf(trailer_.SerializeAsString())), 0,
         Bytes(padding, '\0'), &noise);
    content_.append(noise, 0, padding);
  }
  Bytes plain;
  PutLengthPrefixed(&plain, trailer_.SerializeAsString());
  plain.append(PaddingAfter(content_.size() + plain.size() + kTagBytes + kFooterBytes), '\0');
  const size_t start = content_.size() + (has_copy ? plain.size() + kTagBytes + kFooterBytes : 0);
  const Bytes trailer_salt = Derive(file_key_, "salt", DigestOf(plain)).substr(0, kFileSaltBytes);
  Bytes tail;
  Seal(Derive(file_key_, "trailer", trailer_salt), start, plain, &tail);
  tail += key_.key.id() + salt_ + trailer_salt;
  PutFixed32(&tail, static_cast<uint32_t>(plain.size() + kTagBytes));
  tail += Sign(key_.signing_seed, tail);
  if (has_copy) {
    content_ += tail;
  }
  assert(content_.size() == start);
  content_ += tail;
  std::string path = PathOf(trailer_.has_batch() ? kLogDirectory : kPacksDirectory, tail);
  *content = std::move(content_);
  return {std::move(path), std::move(file_key_), std::move(trailer_)};
}

std::optional<uint64_t> TailBytes(ByteView end) {
  if (end.size() < kFooterBytes) {
    return std::nullopt;
  }
  const uint32_t size = DecodeFixed32(end.data() + end.size() - kSignatureBytes - sizeof(uint32_t));
  return size <= kMaxItemBytes ? std::optional(size + kFooterBytes) : std::nullopt;
}

std::optional<Bytes> KeyIdOf(const std::string& path, ByteView tail) {
  if (TailBytes(tail) != tail.size() || PathOf(path.substr(0, path.find('/')), tail) != path) {
    return std::nullopt;
  }
  return Bytes(tail.substr(tail.size() - kFooterBytes, kKeyIdBytes));
}

std::optional<Bytes> FindCopyOfTail(const std::string& path, ByteView end) {
  for (size_t size = kPaddingUnit; 2 * size <= end.size(); size += kPaddingUnit) {
    if (const ByteView copy = end.substr(end.size() - (2 * size), size); KeyIdOf(path, copy)) {
      return Bytes(copy);
    }
  }
  return std::nullopt;
}

Result<DataFile> OpenTail(const std::string& path, uint64_t file_size, ByteView tail,
                          const pb::Key& key) {
  const Status forged = Status::Corruption(path + " was not written by one of the machines");
  const size_t signed_bytes = tail.size() - kSignatureBytes;
  if (!Verify(key.verifier(), tail.substr(0, signed_bytes), tail.substr(signed_bytes))) {
    return forged;
  }
  const size_t footer = tail.size() - kFooterBytes;
  const ByteView salt = tail.substr(footer + kKeyIdBytes, kFileSaltBytes);
  const ByteView trailer_salt = tail.substr(footer + kKeyIdBytes + kFileSaltBytes, kFileSaltBytes);
  DataFile file{path, Derive(key.secret(), "file", salt), {}};
  const std::optional<Bytes> plain = Unseal(Derive(file.file_key, "trailer", trailer_salt),
                                            file_size - tail.size(), tail.substr(0, footer));
  ByteView rest = plain.has_value() ? ByteView(*plain) : ByteView();
  ByteView message;
  if (!GetLengthPrefixed(&rest, &message) || !file.trailer.ParseFromString(Bytes(message))) {
    return forged;
  }
  const pb::Batch& batch = file.trailer.batch();
  if (file.trailer.has_batch() != path.starts_with(kLogDirectory) ||
      !std::ranges::all_of(file.trailer.chunks(), IsBounded) ||
      !std::ranges::all_of(batch.replies(), IsBounded) ||
      !std::ranges::all_of(batch.pages(), IsBounded)) {
    return forged;
  }
  return file;
}

Result<Bytes> OpenItem(ByteView file_key, const pb::Item& item, ByteView sealed) {
  const Status altered = Status::Corruption(item.file() + " of the vault was altered");
  std::optional<Bytes> stored =
      Unseal(Derive(file_key, "item", item.digest()), item.offset(), sealed);
  if (!stored.has_value() || stored->empty()) {
    return altered;
  }
  Result<Bytes> plain = stored->front() == kCompressedItem
                            ? replication::Decompress(ByteView(*stored).substr(1), kMaxItemBytes)
                            : Result<Bytes>(std::move(stored->erase(0, 1)));
  // A removed machine knows the file's key, but cannot sign other digests.
  if (!plain.ok() || DigestOf(*plain) != item.digest()) {
    return altered;
  }
  return plain;
}

}  // namespace kvfs::journal::vault
