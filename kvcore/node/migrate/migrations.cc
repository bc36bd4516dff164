#include "kvcore/node/migrate/migrations.h"

#include <array>

#include "kvcore/journal/cache/recent_uses.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::node {
namespace {

using Writes = std::vector<replication::StoreWrite>;

// A thin machine of 0.3 kept the times at which its files were used in one value.
Status SplitTableOfUses(replication::LocalStore* store, Writes* writes) {
  const Bytes table = journal::CacheStateKey(journal::CacheState::kUses);
  KVFS_ASSIGN_OR_RETURN(const auto times, journal::ReadFrontier(store, table));
  for (const auto& [ino, time] : times) {
    const auto millis = static_cast<int64_t>(time);
    replication::StoreWrite row = journal::RecentUses::RowOf(
        ino, journal::RecentUses::Use{.first_millis = millis, .last_millis = millis});
    KVFS_ASSIGN_OR_RETURN(const bool has_later_use, store->Contains(row.key));
    if (!has_later_use) {
      writes->push_back(std::move(row));
    }
  }
  writes->push_back(replication::WriteOf(table, std::nullopt));
  return Status::Ok();
}

struct MigrationStep {
  uint32_t format;  // the first that does not need it
  Status (*plan)(replication::LocalStore*, Writes*);
};

constexpr std::array kMigrationSteps{MigrationStep{.format = 6, .plan = SplitTableOfUses}};

}  // namespace

Result<Writes> PlanMigration(uint32_t format, replication::LocalStore* store) {
  Writes writes;
  for (const MigrationStep& step : kMigrationSteps) {
    if (format < step.format) {
      KVFS_RETURN_IF_ERROR(step.plan(store, &writes));
    }
  }
  return writes;
}

}  // namespace kvfs::node
