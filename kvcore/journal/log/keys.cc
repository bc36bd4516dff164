#include "kvcore/journal/log/keys.h"

#include "kvcore/base/coding.h"

namespace kvfs::journal {

Bytes TablePrefix(Table table) {
  Bytes key;
  key.reserve(64);
  key.push_back(replication::kJournalSpace);
  key.push_back(static_cast<char>(table));
  return key;
}

Bytes NumberKey(Table table, uint64_t number) {
  Bytes key = TablePrefix(table);
  PutBigEndian64(&key, number);
  return key;
}

Bytes PkKey(Table table, ByteView pk) {
  Bytes key = TablePrefix(table);
  PutLengthPrefixed(&key, pk);
  return key;
}

Bytes RecordKey(const Dot& dot) {
  Bytes key = NumberKey(Table::kRecord, dot.epoch);
  PutBigEndian64(&key, dot.counter);
  return key;
}

// The birth directory comes first, so that the drops of one directory are adjacent.
Bytes FileKey(Table table, const replication::ChunkRef& file) {
  Bytes key = NumberKey(table, file.home);
  PutBigEndian64(&key, file.ino);
  return key;
}

Bytes ReferenceKey(Table table, const replication::ChunkId& id, const replication::ChunkRef& ref) {
  Bytes key = FileKey(table, ref);
  key.push_back(static_cast<char>(ref.level));
  PutBigEndian64(&key, ref.position);
  key.append(AsBytes(id));
  return key;
}

Result<uint64_t> LastNumberOf(ByteView key) {
  uint64_t number = 0;
  if (key.size() < 2 + sizeof(number)) {
    return Status::Corruption("malformed key in the journal");
  }
  key.remove_prefix(key.size() - sizeof(number));
  GetBigEndian64(&key, &number);
  return number;
}

Bytes EncodePair(uint64_t first, uint64_t second) {
  Bytes value;
  PutVarint64(&value, first);
  PutVarint64(&value, second);
  return value;
}

Result<std::pair<uint64_t, uint64_t>> DecodePair(ByteView value) {
  std::pair<uint64_t, uint64_t> pair;
  if (!GetVarint64(&value, &pair.first) || !GetVarint64(&value, &pair.second) || !value.empty()) {
    return Status::Corruption("malformed counters in the journal");
  }
  return pair;
}

}  // namespace kvfs::journal
