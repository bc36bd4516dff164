// Replicator: the requests of peers.
#include "kvcore/journal/replicator.h"
#include "kvcore/model/cluster_settings.h"
#include "kvcore/model/job_messages.h"
#include "kvcore/model/wire_compression.h"

namespace kvfs::journal {

bool Replicator::Serves(replication::Method method) {
  return method == replication::Method::kJournalFetch ||
         method == replication::Method::kJournalProgress ||
         method == replication::Method::kJournalChunk || method == replication::Method::kLockTurn;
}

Task<Result<Bytes>> Replicator::Handle(env::NodeId from, replication::Method method, Bytes body) {
  const Result<Bytes> message = std::move(body);
  if (method == replication::Method::kJournalChunk) {
    KVFS_CO_ASSIGN_OR_RETURN(auto put, ParseMessage<pb::Reference>(message));
    KVFS_CO_ASSIGN_OR_RETURN(const auto reply, co_await server_.ServeChunk(from, std::move(put)));
    co_return reply.SerializeAsString();
  }
  if (method == replication::Method::kLockTurn) {
    env::Wake(parts_.jobs);  // an idle node has not noticed who has gone
    KVFS_CO_ASSIGN_OR_RETURN(const auto asked, ParseMessage<pb::TurnRequest>(message));
    KVFS_CO_ASSIGN_OR_RETURN(const auto turn, lock_turns_.Serve(from, asked));
    co_return turn.SerializeAsString();
  }
  KVFS_CO_ASSIGN_OR_RETURN(auto request, ParseMessage<pb::FetchRequest>(message));
  if (request.probe()) {
    pb::FetchReply reply;
    reply.set_is_enabled(is_enabled());
    if (mode() == Mode::kLocal) {
      KVFS_CO_ASSIGN_OR_RETURN(*reply.mutable_settings(),
                               replication::ClusterSettings(parts_.store).Encoded());
    }
    co_return reply.SerializeAsString();
  }
  if (request.has_tree() || request.has_base_page()) {
    co_return co_await ServePage(from, &request);
  }
  if (request.has_inline_bytes()) {
    co_return inline_fetcher_.Serve(request.inline_bytes());
  }
  if (request.progress().session() == 0) {
    co_return Status::InvalidArgument("invalid message from a peer: missing session");
  }
  parts_.jobs->SetStuckOn(from, replication::DecodeJobs(request.stuck_jobs()));
  progress_.SetFull(from, SaysDiskIsFull(parts_.jobs->StuckOn(from)));
  if (!progress_.IsConnected(from)) {
    env::Wake(parts_.jobs);  // it has returned
  }
  const Status enabled = co_await Enable();
  KVFS_CO_RETURN_IF_ERROR(enabled);
  const std::function<bool()> is_ready = [this] { return !is_converting(); };
  (void)co_await changed_.Await(is_ready, kMaintainMicros);
  if (is_converting()) {
    co_return Status::Unavailable("this node is still converting its store");
  }
  KVFS_CO_RETURN_IF_ERROR(joiner_.Note(from, request.base()));
  KVFS_CO_ASSIGN_OR_RETURN(auto reply, co_await server_.Serve(from, std::move(request)));
  *reply.mutable_base() = base_.state();
  stream_.Connect(from);
  co_return reply.SerializeAsString();
}

Task<Result<Bytes>> Replicator::ServePage(env::NodeId from, const pb::FetchRequest* request) {
  constexpr size_t kBasePageBytes = 512U << 10;
  if (!journal_.is_derived()) {
    co_return Status::Unavailable("this node is still converting its store");
  }
  if (request->has_tree()) {
    KVFS_CO_ASSIGN_OR_RETURN(const pb::TreePage page,
                             co_await copier_.Serve(from, request->tree()));
    co_return replication::Compress(page.SerializeAsString());
  }
  const size_t bytes = std::min<size_t>(kBasePageBytes, options_.max_fetch_bytes);
  KVFS_CO_ASSIGN_OR_RETURN(const pb::BasePage page, base_.ReadPage(request->base_page(), bytes));
  co_return page.SerializeAsString();
}

}  // namespace kvfs::journal
