// How two machines' knowledge of a key from before the conversion is joined
// (doc/design/converting.md). The trunk has one history, so the later one counts. Pending values
// are joined as siblings. The order of joins does not matter. Pure functions.
#pragma once

#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/proto/journal.pb.h"
#include "kvcore/versioning/version.h"

namespace kvfs::journal {

// Whether joining `other` would change `own`.
bool HasNewsFor(const pb::BaseKey& other, const pb::BaseKey& own);
pb::BaseKey JoinKeys(const pb::BaseKey& own, const pb::BaseKey& other);
// Equal knowledge means equal items, so this stands for the key's items too.
uint64_t DigestOf(ByteView pk, const pb::BaseKey& key);

// One item with the knowledge of its key. An absent item is an empty message.
struct KnownItem {
  const pb::BaseKey& key;
  const pb::BaseItem& item;
};
// Both fail with kCorruption.
Result<pb::BaseItem> JoinItems(KnownItem own, KnownItem other);
// Returns the values that count, ordered by dot. `item` must come from JoinItems().
Result<std::vector<versioning::Sibling>> ShownIn(const pb::BaseItem& item);

}  // namespace kvfs::journal
