#include "kvcore/engine/memtable/memtable.h"

#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <cassert>
#include <iterator>
#include <new>

namespace kvfs::engine {
namespace {

// About what a key with one small entry takes, twice: the hash table costs a 32nd of the memory.
constexpr uint64_t kBytesPerBucket = 256;

}  // namespace

// Its internal key and its value follow it.
struct MemTable::Entry {
  const Entry* older = nullptr;
  std::atomic<const Entry*> newer{nullptr};
  uint32_t key_size = 0;
  uint32_t value_size = 0;

  const char* Data() const { return reinterpret_cast<const char*>(this + 1); }
  ByteView Key() const { return {Data(), key_size}; }
  ByteView Value() const { return {Data() + key_size, value_size}; }

  // REQUIRES: nobody can see it yet.
  void Fill(ByteView user_key, uint64_t trailer, ByteView value) {
    key_size = static_cast<uint32_t>(user_key.size() + kInternalKeyTrailer);
    value_size = static_cast<uint32_t>(value.size());
    char* out = std::copy(user_key.begin(), user_key.end(), reinterpret_cast<char*>(this + 1));
    EncodeFixed64(out, trailer);
    std::copy(value.begin(), value.end(), out + kInternalKeyTrailer);
  }
};

// One user key. Its tower of next pointers stands before it, the lowest last, so that what a search
// looks at, key and lowest links, lies together.
struct MemTable::Node {
  Node* next_in_bucket = nullptr;
  std::atomic<Entry*> newest{&oldest};
  Entry oldest;  // last: its bytes follow

  ByteView Key() const { return UserKey(oldest.Key()); }
  Entry* Newest() const { return newest.load(std::memory_order_acquire); }
  // The newest entry whose trailer is at most `trailer`; null if there is none.
  const Entry* AtOrBelow(uint64_t trailer) const {
    if (Trailer(oldest.Key()) > trailer) {
      return nullptr;
    }
    const Entry* entry = Newest();
    while (Trailer(entry->Key()) > trailer) {
      entry = entry->older;
    }
    return entry;
  }

  std::atomic<Node*>& Link(int level) {
    return *(reinterpret_cast<std::atomic<Node*>*>(this) - 1 - level);
  }
  // Acquire and release: whoever sees the node sees what it holds.
  Node* Next(int level) { return Link(level).load(std::memory_order_acquire); }
  void SetNext(int level, Node* node) { Link(level).store(node, std::memory_order_release); }
};

MemTable::MemTable(uint64_t expected_bytes, std::shared_ptr<ArenaPool> pool)
    : arena_(std::move(pool)),
      buckets_(NewBuckets(expected_bytes)),
      head_(NewNode(0, kMaxHeight)),
      empty_bytes_(arena_.UsedBytes()),
      last_(head_) {
  std::fill(std::begin(before_last_), std::end(before_last_), head_);
}
MemTable::~MemTable() = default;

std::span<std::atomic<MemTable::Node*>> MemTable::NewBuckets(uint64_t expected_bytes) {
  using Bucket = std::atomic<Node*>;
  const size_t count = std::bit_floor(expected_bytes / kBytesPerBucket + 1);
  auto* buckets = reinterpret_cast<Bucket*>(arena_.Allocate(count * sizeof(Bucket)));
  std::uninitialized_value_construct_n(buckets, count);
  return {buckets, count};
}

MemTable::Node* MemTable::NewNode(size_t entry_bytes, int height) {
  const size_t tower = sizeof(std::atomic<Node*>) * static_cast<size_t>(height);
  char* memory = arena_.Allocate(tower + sizeof(Node) + entry_bytes);
  std::uninitialized_value_construct_n(reinterpret_cast<std::atomic<Node*>*>(memory), height);
  return new (memory + tower) Node;
}

std::atomic<MemTable::Node*>& MemTable::BucketOf(ByteView user_key) const {
  // Seeded by where the table lies, so that whoever chooses keys does not choose their buckets.
  const uint64_t hash =
      XXH3_64bits_withSeed(user_key.data(), user_key.size(), reinterpret_cast<uintptr_t>(this));
  return buckets_[hash & (buckets_.size() - 1)];
}

MemTable::Node* MemTable::FindIn(const std::atomic<Node*>& bucket, ByteView user_key) {
  Node* node = bucket.load(std::memory_order_acquire);
  while (node != nullptr && !SameBytes(node->Key(), user_key)) {
    node = node->next_in_bucket;
  }
  return node;
}

int MemTable::RandomHeight() {
  // xorshift64; each further level with probability 1/4.
  random_state_ ^= random_state_ << 13;
  random_state_ ^= random_state_ >> 7;
  random_state_ ^= random_state_ << 17;
  int height = 1;
  for (uint64_t bits = random_state_; height < kMaxHeight && (bits & 3) == 0; bits >>= 2) {
    ++height;
  }
  return height;
}

MemTable::Node* MemTable::FindGreaterOrEqual(ByteView user_key, Node** prev) const {
  Node* node = head_;
  Node* beyond = nullptr;  // known to be >= user_key, so not compared again a level below
  for (int level = max_height_.load(std::memory_order_relaxed) - 1; level >= 0; --level) {
    Node* next = node->Next(level);
    while (next != nullptr && next != beyond) {
      // Where the search goes on if this one is too far: fetched while its key is.
      if (level > 0) {
        __builtin_prefetch(node->Next(level - 1));
      }
      if (CompareBytes(next->Key(), user_key) >= 0) {
        break;
      }
      node = next;
      next = node->Next(level);
    }
    beyond = next;
    if (prev != nullptr) {
      prev[level] = node;
    }
  }
  return beyond;
}

MemTable::Node* MemTable::FindLessThan(ByteView user_key) const {
  Node* prev[kMaxHeight] = {head_};
  FindGreaterOrEqual(user_key, prev);
  return prev[0];
}

MemTable::Node* MemTable::FindLast() const {
  Node* node = head_;
  for (int level = max_height_.load(std::memory_order_relaxed) - 1; level >= 0; --level) {
    while (Node* next = node->Next(level)) {
      node = next;
    }
  }
  return node;
}

// Whether a key belongs right behind the last one that was added: then the places are known.
bool MemTable::FollowsLast(ByteView user_key) const {
  if (last_ == head_ || CompareBytes(last_->Key(), user_key) >= 0) {
    return false;
  }
  Node* next = last_->Next(0);
  return next == nullptr || CompareBytes(user_key, next->Key()) < 0;
}

void MemTable::Add(uint64_t sequence, EntryType type, ByteView user_key, ByteView value) {
  assert(user_key.size() <= kMaxUserKeyBytes && value.size() <= kMaxValueBytes);
  const uint64_t trailer = PackTrailer(sequence, type);
  const size_t bytes = user_key.size() + kInternalKeyTrailer + value.size();
  count_.store(count_.load(std::memory_order_relaxed) + 1, std::memory_order_relaxed);
  std::atomic<Node*>& bucket = BucketOf(user_key);
  // Keys that come in order need no search: on the levels of the last node it is the one before,
  // above them what came before it.
  if (!(in_order_ && FollowsLast(user_key))) {
    if (Node* known = FindIn(bucket, user_key)) {
      Entry* older = known->Newest();
      assert(Sequence(older->Key()) < sequence);
      auto* entry = new (arena_.Allocate(sizeof(Entry) + bytes)) Entry{.older = older};
      entry->Fill(user_key, trailer, value);
      older->newer.store(entry, std::memory_order_release);
      known->newest.store(entry, std::memory_order_release);
      return;
    }
    FindGreaterOrEqual(user_key, before_last_);
    in_order_ = before_last_[0] == last_;
  }
  const int height = RandomHeight();
  Node* node = NewNode(bytes, height);
  node->oldest.Fill(user_key, trailer, value);
  node->next_in_bucket = bucket.load(std::memory_order_relaxed);
  Link(node, height);
  bucket.store(node, std::memory_order_release);
}

// Behind before_last_.
void MemTable::Link(Node* node, int height) {
  const int old_height = max_height_.load(std::memory_order_relaxed);
  for (int level = old_height; level < height; ++level) {
    before_last_[level] = head_;
  }
  if (height > old_height) {
    // A reader that sees the new height before the links finds null and goes down a level.
    max_height_.store(height, std::memory_order_relaxed);
  }
  for (int level = 0; level < height; ++level) {
    node->Link(level).store(before_last_[level]->Next(level), std::memory_order_relaxed);
    before_last_[level]->SetNext(level, node);
    before_last_[level] = node;
  }
  last_ = node;
}

std::optional<FoundEntry> MemTable::Get(ByteView user_key, uint64_t sequence) const {
  if (EntryCount() == 0) {  // of a store that is only read; its bucket would be waited for
    return std::nullopt;
  }
  const Node* node = FindIn(BucketOf(user_key), user_key);
  const uint64_t trailer = PackTrailer(sequence, static_cast<EntryType>(kMaxEntryType));
  const Entry* entry = node != nullptr ? node->AtOrBelow(trailer) : nullptr;
  if (entry == nullptr) {
    return std::nullopt;
  }
  return FoundEntry{TypeOf(entry->Key()), Sequence(entry->Key()), Bytes(entry->Value())};
}

class MemTable::Iter final : public InternalIterator {
 public:
  explicit Iter(const MemTable* table) : table_(table) {}

  void SeekToFirst() override { GoToNewest(table_->head_->Next(0)); }
  void SeekToLast() override { GoToOldest(table_->FindLast()); }
  void Seek(ByteView target) override {
    Node* node = table_->FindGreaterOrEqual(UserKey(target), nullptr);
    if (node == nullptr || !SameBytes(node->Key(), UserKey(target))) {
      GoToNewest(node);
    } else if (const Entry* entry = node->AtOrBelow(Trailer(target))) {
      GoTo(node, entry);
    } else {
      GoToNewest(node->Next(0));
    }
  }
  void SeekForPrev(ByteView target) override {
    Seek(target);
    if (!Valid()) {
      SeekToLast();
    }
    while (Valid() && CompareInternalKeys(key(), target) > 0) {
      Prev();
    }
  }
  void Next() override {
    if (entry_->older != nullptr) {
      GoTo(node_, entry_->older);
    } else {
      GoToNewest(node_->Next(0));
    }
  }
  void Prev() override {
    if (const Entry* newer = entry_->newer.load(std::memory_order_acquire)) {
      GoTo(node_, newer);
    } else {  // nodes have no back links: the one before is searched for
      GoToOldest(table_->FindLessThan(node_->Key()));
    }
  }
  Status status() const override { return {}; }

 private:
  void GoTo(Node* node, const Entry* entry) {
    node_ = node;
    entry_ = entry;
    if (entry != nullptr) {
      Show(entry->Key(), entry->Value());
    } else {
      ShowNothing();
    }
  }
  void GoToNewest(Node* node) { GoTo(node, node != nullptr ? node->Newest() : nullptr); }
  void GoToOldest(Node* node) { GoTo(node, node != table_->head_ ? &node->oldest : nullptr); }

  const MemTable* table_;
  Node* node_ = nullptr;
  const Entry* entry_ = nullptr;
};

std::unique_ptr<InternalIterator> MemTable::NewIterator() const {
  return std::make_unique<Iter>(this);
}

}  // namespace kvfs::engine
