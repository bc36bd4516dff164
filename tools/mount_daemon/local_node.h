// LocalNode: the standalone node that stores a mount's machine-local files. One caller at a time.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>

#include "kvcore/node/node.h"
#include "tools/common/os/paths.h"
#include "tools/mount_daemon/damage_client.h"
#include "tools/mount_daemon/options/mount_checks.h"

namespace kvfs::tools {

class LocalNode {
 public:
  // Its jobs run on `jobs`. Damage goes to `shown_jobs`, the board that `status` reads.
  LocalNode(node::NodeOptions options, env::Env env, const MountPlaces& places, env::JobBoard* jobs,
            env::JobBoard* shown_jobs)
      : options_(std::move(options)),
        env_(env),
        directory_(LocalStoreIn(places.data_directory)),
        mountpoint_(places.mountpoint),
        jobs_(jobs),
        shown_jobs_(shown_jobs) {}

  // As fs::ShadowStore::Opener.
  Task<Result<client::Client*>> Open(bool may_create);
  Task<Status> Close();
  // Null until the store is open. Any thread may call it.
  engine::Db* db() const { return db_; }
  // Reports damage to the store, and returns it with what to do about it. Any thread may call it.
  Status ReportDamage(const Status& damage) const;

 private:
  std::string Advice() const;

  const node::NodeOptions options_;
  const env::Env env_;
  const std::string directory_;
  const std::string mountpoint_;
  env::JobBoard* const jobs_;
  env::JobBoard* const shown_jobs_;
  std::unique_ptr<node::Node> node_;
  std::optional<DamageClient> client_;
  std::atomic<engine::Db*> db_{nullptr};
};

}  // namespace kvfs::tools
