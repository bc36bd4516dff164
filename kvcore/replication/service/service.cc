#include "kvcore/replication/service/service.h"

#include <utility>

#include "kvcore/model/messages.h"

namespace kvfs::replication {
namespace {

template <typename Message>
Task<Result<Bytes>> Serialized(Task<Result<Message>> task) {
  const Result<Message> reply = co_await task;
  if (!reply.ok()) {
    co_return reply.status();
  }
  co_return reply->SerializeAsString();
}

}  // namespace

Task<pb::SubmitReply> Service::Submit(pb::SubmitRequest request, Realm realm) {
  constexpr int64_t kFollowUpMicros = 1'000'000;  // less than the client waits for this node
  Bytes follow_up = std::move(*request.mutable_follow_up());
  const env::NodeId node = request.follow_up_node();
  pb::SubmitReply reply = co_await primary_->Submit(std::move(request), realm);
  // The other node sees this one as the sender, so it could not confine a restricted client.
  if (node == 0 || peers_ == nullptr || !realm.is_everything() || !reply.decided() ||
      reply.outcome().conflict()) {
    co_return reply;
  }
  Result<Bytes> answer =
      co_await peers_->Call(node, Method::kSubmit, std::move(follow_up), kFollowUpMicros);
  if (answer.status().code() != Code::kUnavailable && answer.status().code() != Code::kBusy) {
    reply.set_follow_up_reply(answer.ok() ? std::move(*answer) : Bytes());
  }
  co_return reply;
}

Task<Result<Bytes>> Service::Handle(env::NodeId from, Method method, Bytes body, Realm realm) {
  switch (method) {
    case Method::kPromise: {
      KVFS_CO_ASSIGN_OR_RETURN(const auto request, Parse<pb::PromiseRequest>(body));
      co_return co_await Serialized(
          replica_->home.Promise(request.partition(), FromProto(request.epoch())));
    }
    case Method::kState: {
      KVFS_CO_ASSIGN_OR_RETURN(const auto request, Parse<pb::StateRequest>(body));
      co_return co_await Serialized(replica_->home.State(request.pk(), FromProto(request.epoch())));
    }
    case Method::kApply: {
      KVFS_CO_ASSIGN_OR_RETURN(auto request, Parse<pb::ApplyRequest>(body));
      co_return co_await Serialized(replica_->home.Apply(std::move(request)));
    }
    case Method::kInstall: {
      KVFS_CO_ASSIGN_OR_RETURN(const auto request, Parse<pb::InstallRequest>(body));
      const PkState state = FromProto(request.state());
      co_return co_await Serialized(replica_->transfer.Install(
          request.pk(), FromProto(request.epoch()), from, state, state, request.sync()));
    }
    case Method::kPage: {
      KVFS_CO_ASSIGN_OR_RETURN(auto request, Parse<pb::PageRequest>(body));
      co_return co_await Serialized(replica_->transfer.ServePage(std::move(request)));
    }
    case Method::kList: {
      KVFS_CO_ASSIGN_OR_RETURN(auto request, Parse<pb::ListRequest>(body));
      co_return co_await Serialized(replica_->home.List(std::move(request)));
    }
    case Method::kRepair: {
      KVFS_CO_ASSIGN_OR_RETURN(const auto request, Parse<pb::RepairRequest>(body));
      const pb::RepairReply reply = co_await primary_->Repair(request);
      co_return reply.SerializeAsString();
    }
    case Method::kSubmit: {
      KVFS_CO_ASSIGN_OR_RETURN(auto request, Parse<pb::SubmitRequest>(body));
      if (request.degraded()) {
        if (branches_ == nullptr) {
          break;
        }
        const pb::SubmitReply taken = co_await branches_->Submit(std::move(request), realm);
        co_return taken.SerializeAsString();
      }
      const pb::SubmitReply reply = co_await Submit(std::move(request), realm);
      co_return reply.SerializeAsString();
    }
    case Method::kRead: {
      KVFS_CO_ASSIGN_OR_RETURN(auto request, Parse<pb::ReadRequest>(body));
      if (request.degraded()) {
        if (branches_ == nullptr) {
          break;
        }
        const pb::ReadReply seen = co_await branches_->Read(std::move(request), realm);
        co_return seen.SerializeAsString();
      }
      if (request.settled()) {
        const pb::ReadReply reply = co_await primary_->Read(std::move(request), realm);
        co_return reply.SerializeAsString();
      }
      co_return co_await Serialized(replica_->home.Read(std::move(request), realm));
    }
    default:  // of the storage service
      co_return co_await HandleBranch(from, method, std::move(body));
  }
  co_return Status::InvalidArgument("invalid message from a peer: unknown method");
}

Task<Result<Bytes>> Service::HandleBranch(env::NodeId from, Method method, Bytes body) {
  switch (method) {
    case Method::kBranchPush: {
      KVFS_CO_ASSIGN_OR_RETURN(auto request, Parse<pb::BranchPushRequest>(body));
      co_return co_await Serialized(replica_->branches.ApplyPush(std::move(request)));
    }
    case Method::kBranchInstall: {
      KVFS_CO_ASSIGN_OR_RETURN(const auto request, Parse<pb::BranchInstallRequest>(body));
      co_return co_await Serialized(replica_->branches.Pull(request.pk(), from, request.sync()));
    }
    case Method::kBranchPage: {
      KVFS_CO_ASSIGN_OR_RETURN(auto request, Parse<pb::BranchPageRequest>(body));
      co_return co_await Serialized(replica_->branches.ServePage(std::move(request)));
    }
    case Method::kMerge: {
      KVFS_CO_ASSIGN_OR_RETURN(const auto request, Parse<pb::MergeRequest>(body));
      const pb::MergeReply reply = co_await primary_->Merge(request, from);
      co_return reply.SerializeAsString();
    }
    case Method::kMergeNow: {
      KVFS_CO_ASSIGN_OR_RETURN(const auto request, Parse<pb::MergeNowRequest>(body));
      if (branches_ == nullptr) {
        break;
      }
      Bytes pk = request.pk();
      const Status merged = co_await branches_->MergeNow(
          std::move(pk), request.reports_progress() ? MergeWait::kSlice : MergeWait::kWhole);
      const bool has_advanced = merged.code() == Code::kBusy;
      pb::MergeReply reply;
      reply.set_merged(merged.ok());
      reply.set_has_more(has_advanced);
      reply.set_code(static_cast<uint32_t>(merged.code()));
      reply.set_message(merged.message());
      if (const auto state = replica_->store.StateOf(request.pk()); state.ok()) {
        *reply.mutable_state() = ToProto(*state);
      }
      co_return reply.SerializeAsString();
    }
    default:
      break;
  }
  co_return Status::InvalidArgument("invalid message from a peer: unknown method");
}

}  // namespace kvfs::replication
