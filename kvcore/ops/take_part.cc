#include "kvcore/ops/take_part.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvcore/env/task_set.h"
#include "kvcore/model/ping.h"
#include "kvcore/ops/admin_service.h"
#include "kvcore/ring/plan.h"

namespace kvfs::ops {
namespace {

constexpr int64_t kAnswerMicros = 15'000'000;  // a proposal takes up to 10 s
constexpr int64_t kPingMicros = 3'000'000;
constexpr int64_t kPauseMicros = 500'000;

Result<Bytes> RequestFor(const ring::Layout& layout, const ring::Member& self) {
  AdminRequest request;
  admin::ApplyRequest* const apply = request.mutable_apply();
  apply->set_base_number(layout.id().number);
  apply->set_base_hash(layout.id().hash);
  auto* const change = apply->add_changes();
  change->set_node(self.node);
  change->set_is_thin(self.is_thin);
  if (layout.FindMember(self.node) != nullptr) {
    change->set_kind(static_cast<uint32_t>(ring::Change::Kind::kSetThin));
    return request.SerializeAsString();
  }
  change->set_kind(static_cast<uint32_t>(ring::Change::Kind::kJoin));
  change->set_weight(self.weight);
  change->set_zone(self.zone);
  change->set_datacentre(self.datacentre);
  if (self.datacentre.empty()) {
    if (layout.spec().datacentres.size() != 1) {
      return Status::InvalidArgument(
          "the cluster has several datacentres; restart this node with its datacentre set");
    }
    change->set_datacentre(layout.spec().datacentres.front().name);
  } else if (std::ranges::count(layout.spec().datacentres, self.datacentre,
                                &ring::Datacentre::name) == 0) {
    // It changes every quorum, and the name may be a typo.
    return Status::InvalidArgument("datacentre " + self.datacentre +
                                   " is new; add it with `kvfs-admin join " +
                                   std::to_string(self.node) + "`");
  }
  return request.SerializeAsString();
}

Task<Status> Ask(node::ClusterNode* node, env::NodeId member, Bytes request) {
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes answer,
                           co_await node->peers()->Call(member, replication::Method::kAdmin,
                                                        std::move(request), kAnswerMicros));
  AdminResponse response;
  if (!response.ParseFromString(answer)) {
    co_return Status::Corruption("cannot parse the node's reply");
  }
  co_return StatusOf(response);
}

Task<Status> SetThinInRoster(node::ClusterNode* node, bool is_thin) {
  const auto members = node->members();
  const env::NodeId self = node->self();
  const bool was_thin = members->IsListed(self)
                            ? members->roster.StorageOf(self) == journal::Storage::kThin
                            : members->thin.contains(self);
  if (is_thin == was_thin) {
    co_return Status::Ok();
  }
  if (is_thin && !members->HasFullCopyBesides(self)) {
    co_return Status::InvalidArgument(
        "the last machine with all content cannot become thin; first run `kvfs cache --size all` "
        "on another, or join one without --cache");
  }
  co_return co_await node->access()->SetStorage(
      self, is_thin ? journal::Storage::kThin : journal::Storage::kFilling);
}

}  // namespace

Task<void> TakePart(node::ClusterNode* node, ring::Member self, const env::StopFlag* stopping,
                    std::function<void(const std::string&)> tell) {
  std::string told;
  for (size_t turn = 0;; ++turn) {
    const auto layouts = node->layouts();
    const ring::Layout& newest = layouts->newest();
    const ring::Member* const member = newest.FindMember(self.node);
    const std::vector<ring::Member>& members = newest.members();
    const env::NodeId asked = members[turn % members.size()].node;
    // Any reply tells an invited node that it is a member, and the voters then add it themselves.
    Status status = co_await replication::Ping(node->peers(), asked, kPingMicros);
    if (node->members()->IsListed(self.node) || (member != nullptr && node->has_roster())) {
      status = node->HasTakenPart();
      if (status.ok() && self.is_thin) {
        status = co_await SetThin(node, /*is_thin=*/true);
      }
      if (!status.ok()) {
        tell(status.message());
      }
      co_return;
    }
    if (member != nullptr) {
      (void)node->HasTakenPart().ok();  // else found out after the next start
      if (member->is_thin || !self.is_thin) {
        co_return;
      }
    }
    if (layouts->stage().in_transition) {
      status = Status::Busy("another layout change is in progress");
    } else if (!env::IsUnanswered(status)) {
      auto request = RequestFor(newest, self);
      status = request.status();
      if (request.ok()) {
        status = co_await Ask(node, asked, std::move(*request));
      }
    }
    if (!status.ok() && status.message() != told) {
      told = status.message();
      tell("node " + std::to_string(asked) + ": " + told);
    }
    if (member != nullptr && status.code() == Code::kInvalidArgument) {
      co_return;  // it is the last full one
    }
    const bool goes_on = co_await env::SleepUnless(node->env().scheduler, kPauseMicros, stopping);
    if (!goes_on) {
      co_return;
    }
  }
}

Task<Status> SetThin(node::ClusterNode* node, bool is_thin) {
  if (const auto members = node->members();
      members->IsListed(node->self()) || (node->has_roster() && members->Includes(node->self()))) {
    co_return co_await SetThinInRoster(node, is_thin);
  }
  const auto layouts = node->layouts();
  const ring::Member* const member = layouts->newest().FindMember(node->self());
  if (member == nullptr) {
    co_return Status::InvalidArgument("this machine is not a member of the cluster");
  }
  if (member->is_thin == is_thin) {
    co_return Status::Ok();
  }
  ring::Member wanted = *member;
  wanted.is_thin = is_thin;
  KVFS_CO_ASSIGN_OR_RETURN(Bytes request, RequestFor(layouts->newest(), wanted));
  co_return co_await Ask(node, node->self(), std::move(request));
}

}  // namespace kvfs::ops
