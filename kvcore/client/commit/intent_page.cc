#include "kvcore/client/commit/intent_page.h"

#include <utility>

#include "kvcore/versioning/merge.h"

namespace kvfs::client {

Result<std::vector<Intent>> DecodeIntents(const replication::pb::Page& page) {
  std::vector<Intent> intents;
  for (const replication::pb::Entry& entry : page.entries()) {
    KVFS_ASSIGN_OR_RETURN(const versioning::VersionedValue value,
                          versioning::Decode(entry.value()));
    if (IsAbsent(value)) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(Intent intent, DecodeIntent(versioning::Winner(value.siblings).value));
    for (const versioning::Sibling& sibling : value.siblings) {  // written on several sides
      if (!sibling.tombstone) {
        KVFS_ASSIGN_OR_RETURN(Intent other, DecodeIntent(sibling.value));
        intent.deciding_nodes.merge(other.deciding_nodes);
      }
    }
    intents.push_back(std::move(intent));
  }
  return intents;
}

}  // namespace kvfs::client
