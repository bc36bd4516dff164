// ItemCache: items as this client has lately read or written them, so that what may be a moment
// old needs no message. Per partition key it holds items of one PkState, the latest that the
// client was told of: what is told of a later one, without being its very next, throws away the
// rest. So the content of a key is never older than the client's own writes and reads, and is of
// one moment, which lies at most `max_age_micros` back.
//
// A key is *contended* while others change it between most of this client's requests. Fetching
// ahead is then wasted, and the last few items are kept past their state, for Recall alone.
//
// Pure but for its lock; told the time. Bounded in bytes. Thread-safe.
#pragma once

#include <cstdint>
#include <deque>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "kvcore/api/types.h"
#include "kvcore/client/cache/known_items.h"
#include "kvcore/model/epoch.h"

namespace kvfs::client {

struct ItemCacheOptions {
  int64_t max_age_micros = 1'000'000;  // 0: nothing is kept. 0 .. 60 s
  size_t max_bytes = 32u << 20;        // of a key that alone needs more, nothing is kept
  size_t max_value_bytes = 1'024;      // attributes, not content
  // Bounds on the number of items that a read fetches beyond those that were asked for.
  uint32_t min_read_ahead = 64;
  uint32_t max_read_ahead = 1'024;
};

class ItemCache {
 public:
  using PkState = replication::PkState;
  // Names the moment at which a read or a write began.
  struct Ticket {
    uint64_t change = 0;
    int64_t began_micros = 0;
    uint64_t expiries = 0;
  };
  // All items with ck in [begin, end) are among those found.
  using Range = CkRange;
  using Found = std::vector<std::pair<Bytes, std::optional<Item>>>;  // by ck

  explicit ItemCache(const ItemCacheOptions& options) : options_(options) {}

  // Returns all of the items, which are then of one state, or nullopt.
  std::optional<std::vector<std::optional<Item>>> FindAll(const Bytes& pk,
                                                          const std::vector<Bytes>& cks,
                                                          int64_t now_micros) const;
  std::optional<ScanPage> Scan(const Bytes& pk, const Range& range, uint32_t limit,
                               int64_t now_micros) const;
  // Returns the item whatever its age, or nullopt if it is absent or unknown.
  std::optional<Item> Peek(const Bytes& pk, const Bytes& ck) const;

  bool IsContended(const Bytes& pk, int64_t now_micros) const;
  // Returns the item of a contended key as it was last seen, in whatever state, or nullopt if it is
  // unknown. The inner value is empty if it was absent.
  std::optional<std::optional<Item>> Recall(const Bytes& pk, const Bytes& ck,
                                            int64_t now_micros) const;

  // Before anything of the pk is asked for that the three below tell of.
  Ticket Begin(const Bytes& pk, int64_t now_micros);
  // A read has found this.
  void Read(const Bytes& pk, const Ticket& ticket, const PkState& state, Found found,
            std::vector<Range> ranges);
  // A read has found the pk in this state.
  void Saw(const Bytes& pk, const Ticket& ticket, const PkState& state);
  // A transaction of this client was carried out at `time`, left the pk in `after`, and what it put
  // in `version`. `was_empty`: the pk has no other items.
  void Wrote(const Bytes& pk, const Ticket& ticket, const PkState& after,
             const std::vector<Write>& writes, const VersionId& version, HybridTime time,
             bool was_empty = false);

  // The latest state that the client was told of, if anything is known; the pk may be in a later
  // one.
  std::optional<PkState> StateOf(const Bytes& pk) const;

  // Of the pk nothing is to be kept; or it may be, as of all at first.
  void SetKept(const Bytes& pk, bool kept);
  // Returns how many items a read should fetch ahead: as many as are cached, so that the number
  // doubles with each miss and starts again when the pk changes. 0 if they would not be kept,
  // or the key is contended.
  uint32_t ReadAheadLimit(const Bytes& pk, int64_t now_micros) const;
  // Returns the ranges to fetch together with `cks`: for each first byte, the next unknown ones.
  std::vector<Range> ReadAheadRanges(const Bytes& pk, const std::vector<Bytes>& cks) const;
  // Hides the items until a read or write that begins later shows that they are still current.
  void Expire(const Bytes& pk);
  // Others may have changed the pk. What is under way tells nothing any more.
  void Drop(const Bytes& pk);
  void Clear();

  size_t bytes() const;

 private:
  struct Content {
    uint64_t change = 0;  // a number of its own for each time that it was thrown away
    std::optional<PkState> state;
    std::optional<int64_t> as_of_micros;  // empty: expired
    uint64_t expiries = 0;                // calls of Expire
    KnownItems items;
    size_t counted_bytes = 0;   // its share of bytes_
    bool is_too_large = false;  // to be cached whole; stays when the rest is thrown away
    bool kept = true;           // stays, too
    // Rises with each foreign change, and falls with each request that finds none. It stays, too.
    uint32_t contention = 0;
    int64_t foreign_micros = 0;  // when the last foreign change was found
    std::list<Bytes>::iterator use;
  };
  struct Remembered {
    Bytes pk;
    Bytes ck;
    std::optional<Item> item;
  };
  using Pks = std::map<Bytes, Content>;

  // Those below: REQUIRES mutex_.
  const KnownItems* FreshItems(const Bytes& pk, int64_t now_micros) const;
  // The content that is to be told of `state`; null where it knows better, or was changed since.
  Content* Open(const Bytes& pk, const Ticket& ticket, const PkState& state, bool is_next);
  bool HasContention(const Content& content, int64_t now_micros) const;
  void NoteForeignChange(Content* content, int64_t now_micros) const;
  // Records an item or its absence in `content`, and for Recall if the key is contended.
  void Put(const Bytes& pk, const Ticket& ticket, const Bytes& ck, std::optional<Item> item,
           Content* content);
  void Forget(Content* content);
  // So that what is under way does not bring back what is older than what was known.
  void ThrowAway(Content* content);
  void Bound(Content* content);

  const ItemCacheOptions options_;
  mutable std::mutex mutex_;  // guards the rest
  Pks pks_;
  std::list<Bytes> used_;  // the pks, the one used last in front
  std::deque<Remembered> remembered_;  // of contended keys, the latest in front; a few dozen
  size_t bytes_ = 0;
  uint64_t last_change_ = 0;
};

}  // namespace kvfs::client
