// LocalNode: the standalone node that stores a mount's machine-local files. One caller at a time.
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "kvcore/node/node.h"

namespace kvfs::tools {

class LocalNode {
 public:
  // Its jobs run on `jobs`. Damage goes to `shown_jobs`, the board that `status` reads.
  LocalNode(node::NodeOptions options, env::Env env, std::string directory, env::JobBoard* jobs,
            env::JobBoard* shown_jobs)
      : options_(std::move(options)),
        env_(env),
        directory_(std::move(directory)),
        jobs_(jobs),
        shown_jobs_(shown_jobs) {}

  // As fs::ShadowStore::Opener.
  Task<Result<client::Client*>> Open(bool may_create);
  Task<Status> Close();
  // Null until the store is open. Any thread may call it.
  engine::Db* db() const { return db_; }

 private:
  const node::NodeOptions options_;
  const env::Env env_;
  const std::string directory_;
  env::JobBoard* const jobs_;
  env::JobBoard* const shown_jobs_;
  std::unique_ptr<node::Node> node_;
  std::atomic<engine::Db*> db_{nullptr};
};

}  // namespace kvfs::tools
