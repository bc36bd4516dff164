// How two homes find out, one page at a time, where their copies of a partition key differ: who
// asks tells digests of spans of its entries, and is sent the spans that are otherwise, as rsync
// does with the blocks of a file (Tridgell and Mackerras, 1996). Functions over iterators.
#pragma once

#include <map>
#include <memory>
#include <optional>

#include "kvcore/model/local_store.h"
#include "kvcore/proto/replication.pb.h"

namespace kvfs::replication {

// By clustering key, the value that it is to have; nothing: it is to go.
using Changes = std::map<Bytes, std::optional<Bytes>>;

// No clustering key is behind this.
inline constexpr ByteView kBehindAllCks = "\xff\xff";

// The entries under a prefix behind `after`, but the state, as they are at this moment.
class Entries {
 public:
  Entries(LocalStore* store, ByteView prefix, ByteView after);

  // Whether there is one more, and not behind `last`.
  bool HasUpTo(ByteView last = kBehindAllCks) const { return stored_->Valid() && ck() <= last; }
  void Next() { stored_->Next(); }
  ByteView ck() const { return stored_->key().substr(prefix_size_); }
  ByteView value() const { return stored_->value(); }
  Status status() const { return stored_->status(); }

 private:
  size_t prefix_size_;
  std::unique_ptr<StoreIterator> stored_;
};

// In all three, the entries are those behind the request's `after`, and messages are from Parse.

// Adds the spans of about `page_bytes` of the asker's own entries.
Status DescribePage(Entries own, uint64_t page_bytes, pb::PageRequest* request);
// Adds what is otherwise here, about `page_bytes` at the most.
Status AnswerPage(Entries here, const pb::PageRequest& request, uint64_t page_bytes,
                  pb::PageReply* reply);
// Adds what the asker has to change, and says up to which ck that is all. kInvalidArgument: it is
// no answer to this request.
Result<Bytes> ComparePage(Entries own, const pb::PageRequest& request, const pb::PageReply& reply,
                          Changes* changes);

}  // namespace kvfs::replication
