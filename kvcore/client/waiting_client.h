// WaitingClient: the client of a hard mount. It repeats a call that has found too few nodes for as
// long as its OutageWait says.
//
// A commit is repeated only if it has certainly not happened. One with an unknown outcome must keep
// its operation id, so SingleKeyClient repeats that.
//
// Borrows its arguments. Thread-safe.
#pragma once

#include <optional>
#include <type_traits>
#include <vector>

#include "kvcore/api/forwarding_client.h"
#include "kvcore/client/session/outage_wait.h"

namespace kvfs::client {

class WaitingClient final : public ForwardingClient {
 public:
  WaitingClient(Client* inner, OutageWait* wait) : ForwardingClient(inner), wait_(wait) {}

  Task<CommitResult> Submit(Commit commit) override;
  Task<Result<std::optional<Item>>> Get(ItemKey key) override;
  Task<Result<std::vector<std::optional<Item>>>> GetMany(std::vector<ItemKey> keys) override;
  Task<Result<std::vector<std::optional<Item>>>> GetRecent(std::vector<ItemKey> keys) override;
  Task<Result<ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override;
  Task<Result<ScanPage>> ScanRecent(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override;
  Task<Result<Bytes>> ReadChunk(ChunkId id, uint64_t offset, uint64_t size) override;
  Task<Status> Sync() override;
  Task<Result<uint64_t>> AllocateInode() override;
  Task<Result<SpaceInfo>> Space() override;

 private:
  // `call` returns a Task of a Status or a Result, and must be harmless to repeat.
  template <typename Call>
  std::invoke_result_t<Call> Repeat(Call call);

  OutageWait* const wait_;
};

}  // namespace kvfs::client
