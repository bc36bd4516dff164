// Host: the parts of a node's journal that its vaults use. The Replicator owns them.
#pragma once

#include <cstdint>

#include "kvcore/env/random.h"
#include "kvcore/journal/content/drop_queue.h"
#include "kvcore/journal/state/log_syncer.h"
#include "kvcore/journal/sync/record_stash.h"
#include "kvcore/journal/sync/tree_copier.h"
#include "kvcore/journal/vault/options.h"
#include "kvcore/journal/vault/retention.h"

namespace kvfs::journal::vault {

struct Host {
  Shared shared;
  Options options;
  Membership* membership = nullptr;
  env::Random* random = nullptr;
  LogSyncer* syncer = nullptr;
  RecordStash* stash = nullptr;
  ChunkFetcher* fetcher = nullptr;
  const ReferenceKeeper* keeper = nullptr;
  DropQueue* drops = nullptr;
  TreeCopier* copier = nullptr;

  ByteView secret() const {
    return {reinterpret_cast<const char*>(options.secret.data()), SecretKey::kBytes};
  }
};

inline Status ThinMachineError() {
  return Status::InvalidArgument(
      "this machine keeps only a cache of the files, so it could not give a vault all content; "
      "add the vault on a machine that stores everything");
}

inline Status ReadOnlyMachineError() {
  return Status::InvalidArgument(
      "this machine was invited with --read-only, and only machines that may write get a vault's "
      "keys; add the vault on one of those");
}

}  // namespace kvfs::journal::vault
