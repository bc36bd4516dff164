// LateSeal: the seal of a burst that an earlier process has left. If the store is a copy, that
// process may have sealed the burst too, and the late seal is a *repeat*. The store keeps a row for
// each until that is known.
#pragma once

#include <vector>

#include "kvcore/journal/log/frontier.h"
#include "kvcore/model/local_store.h"

namespace kvfs::journal {

struct LateSeal {
  Dot planned;  // that the earlier process was to give it
  Dot record;

  bool operator==(const LateSeal&) const = default;
};

Bytes LateSealKey(const LateSeal& seal);
Result<std::vector<LateSeal>> LoadLateSeals(replication::LocalStore* store);

}  // namespace kvfs::journal
