#include "kvcore/journal/content/inline_fetcher.h"

namespace kvfs::journal {
namespace {

// The lock keeps a row and the item with its bytes together.
Result<bool> LacksBytes(Journal* journal, const client::ChunkRef& file) {
  const auto lock = journal->LockTree();
  if (!journal->has_tree()) {
    return CopyingError();
  }
  return journal->tree()->LacksBytes(file);
}

}  // namespace

Result<Bytes> InlineFetcher::Serve(const pb::InlineRequest& request) const {
  const auto lock = shared_.journal->LockTree();
  if (!shared_.journal->is_derived() || !shared_.journal->has_tree()) {
    return CopyingError();
  }
  return shared_.journal->tree()->InlineBytes({.home = request.home(), .ino = request.ino()});
}

Task<Status> InlineFetcher::FetchFrom(env::NodeId peer, client::ChunkRef file) {
  pb::FetchRequest request;
  request.mutable_inline_bytes()->set_ino(file.ino);
  request.mutable_inline_bytes()->set_home(file.home);
  Bytes body = request.SerializeAsString();
  KVFS_CO_ASSIGN_OR_RETURN(Bytes answer,
                           co_await shared_.peers->Call(peer, replication::Method::kJournalFetch,
                                                        std::move(body), kMinTransferMicros));
  co_return co_await shared_.journal->RestoreBytes(file, std::move(answer), new_id_());
}

Task<Status> InlineFetcher::Fetch(client::ChunkRef file) {
  KVFS_CO_ASSIGN_OR_RETURN(bool lacks_bytes, LacksBytes(shared_.journal, file));
  Status worst;
  const auto members = shared_.members->Get();
  for (const env::NodeId member : members->nodes) {
    if (lacks_bytes && member != shared_.self() && shared_.progress->IsConnected(member)) {
      const Status fetched = co_await FetchFrom(member, file);
      env::KeepWorst(&worst, fetched);
      KVFS_CO_ASSIGN_OR_RETURN(lacks_bytes, LacksBytes(shared_.journal, file));
    }
  }
  if (!lacks_bytes) {
    co_return Status::Ok();
  }
  co_return worst.ok() ? Status::NotFound("no reachable machine has the file's bytes") : worst;
}

}  // namespace kvfs::journal
