// Archive: the parts with which a machine or a recovery reads one vault. Borrows what `parts`
// names.
#pragma once

#include <utility>

#include "kvcore/journal/vault/catalog.h"
#include "kvcore/journal/vault/crypto.h"
#include "kvcore/journal/vault/item_reader.h"
#include "kvcore/journal/vault/keyring.h"

namespace kvfs::journal::vault {

// Returns what tells the vault from others, wherever it lies.
inline Bytes VaultIdOf(ByteView root) { return ToHex(DigestOf(root).substr(0, 8)); }

struct Archive {
  // It sets `parts.notes` itself.
  Archive(Keyring::Parts parts, replication::LocalStore* store, env::Scheduler* scheduler)
      : storage(parts.storage),
        clock(parts.clock),
        random(parts.random),
        notes(store, VaultIdOf(parts.root)),
        keyring(WithNotes(std::move(parts))),
        catalog(storage, &notes, &keyring, clock),
        reader(storage, &catalog, scheduler) {}

  int64_t NowMillis() const { return clock->WallNanos() / 1'000'000; }

  Storage* const storage;
  env::Clock* const clock;
  env::Random* const random;
  const Notes notes;
  Keyring keyring;
  Catalog catalog;
  ItemReader reader;

 private:
  Keyring::Parts WithNotes(Keyring::Parts parts) const {
    parts.notes = &notes;
    return parts;
  }
};

}  // namespace kvfs::journal::vault
