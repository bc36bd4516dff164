// ItemCache: items as this client has lately read or written them, so that what may be a moment
// old needs no message. Per partition key it holds items of one PkState, the latest that the
// client was told of: what is told of a later one, without being its very next, throws away the
// rest. So the content of a key is never older than the client's own writes and reads, and is of
// one moment, which lies at most `max_age_micros` back.
//
// Pure but for its lock; told the time. Bounded in items. Thread-safe.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "kvcore/client/types.h"
#include "kvcore/model/epoch.h"

namespace kvfs::client {

struct ItemCacheOptions {
  int64_t max_age_micros = 1'000'000;  // 0: nothing is kept. 0 .. 60 s
  size_t max_items = 65'536;           // of all keys, absent ones included. 1 .. 10 M
  size_t max_items_of_pk = 32'768;     // of a key that has more nothing is kept. 1 .. max_items
  size_t max_value_bytes = 1'024;      // attributes, not content
  // Items that are read along with one of the same tag, where there are not more of them. 0: none;
  // up to max_items_of_pk.
  uint32_t read_along = 64;
};

class ItemCache {
 public:
  using PkState = replication::PkState;
  // Names the moment at which a read or a write began.
  struct Ticket {
    uint64_t change = 0;
    int64_t began_micros = 0;
  };
  // All items with ck in [begin, end) are among those found.
  struct Range {
    Bytes begin;
    Bytes end;
  };
  using Found = std::vector<std::pair<Bytes, std::optional<Item>>>;  // by ck

  explicit ItemCache(const ItemCacheOptions& options) : options_(options) {}

  // Nothing: not known. Else the item, or that there is none.
  std::optional<std::optional<Item>> Find(const Bytes& pk, const Bytes& ck,
                                          int64_t now_micros) const;

  // Before anything of the pk is asked for that the three below tell of.
  Ticket Begin(const Bytes& pk, int64_t now_micros);
  // A read has found this.
  void Read(const Bytes& pk, const Ticket& ticket, const PkState& state, Found found,
            std::vector<Range> ranges);
  // A read has found the pk in this state.
  void Saw(const Bytes& pk, const Ticket& ticket, const PkState& state);
  // A transaction of this client was carried out at `time`, left the pk in `after`, and what it put
  // in `version`.
  void Wrote(const Bytes& pk, const Ticket& ticket, const PkState& after,
             const std::vector<Write>& writes, const VersionId& version, HybridTime time);

  // The latest state that the client was told of, if anything is known; the pk may be in a later
  // one.
  std::optional<PkState> StateOf(const Bytes& pk) const;

  // Of the pk nothing is to be kept; or it may be, as of all at first.
  void SetKept(const Bytes& pk, bool kept);
  // How many items that begin with this byte to read along with one that has to be asked for. Where
  // there were more than that, more of them are, but only after so many questions that it was worth
  // it.
  uint32_t ReadAlong(const Bytes& pk, char tag);
  // There were more than `limit`.
  void NoteMore(const Bytes& pk, char tag, uint32_t limit);

  // Others may have changed the pk. What is under way tells nothing any more.
  void Drop(const Bytes& pk);
  void Clear();

  size_t items() const;

 private:
  // More than `limit` items, and the questions asked since that was found.
  struct Many {
    uint32_t limit = 0;
    uint32_t asked = 0;
  };
  struct Content {
    uint64_t change = 0;  // a number of its own for each time that it was thrown away
    std::optional<PkState> state;
    int64_t as_of_micros = 0;
    std::map<Bytes, std::optional<Item>> items;
    std::vector<Range> ranges;
    std::map<char, Many> many;  // by tag; stays when the rest is thrown away
    bool kept = true;           // stays, too
    std::list<Bytes>::iterator use;
  };
  using Pks = std::map<Bytes, Content>;

  // The five below: REQUIRES mutex_.
  // The content that is to be told of `state`; null where it knows better, or was changed since.
  Content* Open(const Bytes& pk, const Ticket& ticket, const PkState& state, bool is_next);
  void Forget(Content* content);
  // So that what is under way does not bring back what is older than what was known.
  void ThrowAway(Content* content);
  void Put(Content* content, Bytes ck, std::optional<Item> item);
  // It is there, and not known.
  void Lose(Content* content, const Bytes& ck);
  void Bound(Content* content);

  const ItemCacheOptions options_;
  mutable std::mutex mutex_;  // guards the rest
  Pks pks_;
  std::list<Bytes> used_;  // the pks, the one used last in front
  size_t items_ = 0;
  uint64_t last_change_ = 0;
};

}  // namespace kvfs::client
