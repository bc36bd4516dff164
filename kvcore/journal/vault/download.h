// Gives the journal the records and reports that a vault has, as a peer's stream does.
#pragma once

#include "kvcore/journal/vault/archive.h"
#include "kvcore/journal/vault/host.h"

namespace kvfs::journal::vault {

// Fails with kUnavailable if the vault's records follow some that neither it nor this node has.
Task<Status> Download(const Host* host, Archive* archive, const Contents* contents);

// Tells Progress what each machine has reported last.
void TakeReports(const Host& host, const Files& files, const Contents& contents);

}  // namespace kvfs::journal::vault
