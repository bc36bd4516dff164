// LocalNode: the standalone node that stores a mount's machine-local files. One caller at a time.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "fs/stack/damage_client.h"
#include "kvcore/node/node.h"

namespace kvfs::fs {

class LocalNode {
 public:
  struct Options {
    node::NodeOptions node;
    std::string directory;
    std::string advice;  // follows a message about damage
    std::function<void(const std::string&)> log_error;
  };

  // Its jobs run on `jobs`. Damage goes to `shown_jobs`, the board that `status` reads.
  LocalNode(Options options, env::Env env, env::JobBoard* jobs, env::JobBoard* shown_jobs)
      : options_(std::move(options)), env_(env), jobs_(jobs), shown_jobs_(shown_jobs) {}

  // As ShadowStore::Opener.
  Task<Result<client::Client*>> Open(bool may_create);
  Task<Status> Close();
  // Null until the store is open. Any thread may call it.
  engine::Db* db() const { return db_; }
  // Reports damage to the store, and returns it with what to do about it. Any thread may call it.
  Status ReportDamage(const Status& damage) const;

 private:
  const Options options_;
  const env::Env env_;
  env::JobBoard* const jobs_;
  env::JobBoard* const shown_jobs_;
  std::unique_ptr<node::Node> node_;
  std::optional<DamageClient> client_;
  std::atomic<engine::Db*> db_{nullptr};
};

}  // namespace kvfs::fs
