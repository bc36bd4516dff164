#include "kvcore/ops/maintenance_admin.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "kvcore/node/topology/maintenance_marks.h"
#include "kvcore/ops/cluster_picture.h"
#include "kvcore/ops/stop_check.h"

namespace kvfs::ops {
namespace {

Status CheckMarkQuorum(const ring::Layout& layout, const node::MarkExchange& exchange,
                       const std::string& outcome) {
  if (2 * exchange.answered.size() > layout.members().size()) {
    return Status::Ok();
  }
  return Status::Unavailable("only " + std::to_string(exchange.answered.size()) + " of " +
                             std::to_string(layout.members().size()) + " members answer, so " +
                             outcome + "; bring a majority up, and run the command again");
}

}  // namespace

void MaintenanceAdmin::RegisterWith(AdminService* service) {
  service->Register(AdminCommand::kMaintenance, this);
  service->Register(AdminCommand::kMarks, this);
}

Task<AdminResponse> MaintenanceAdmin::Handle(AdminRequest request) {
  Task<Result<admin::MaintenanceMarks>> work =
      request.has_marks() ? Store(request.marks()) : Change(request.maintenance());
  Result<admin::MaintenanceMarks> marks = co_await work;
  if (!marks.ok()) {
    co_return ErrorResponse(marks.status());
  }
  AdminResponse response;
  *response.mutable_marks() = std::move(*marks);
  co_return response;
}

Task<Result<admin::MaintenanceMarks>> MaintenanceAdmin::Store(admin::MaintenanceMarks news) {
  if (!news.marks().empty()) {
    const auto lock = co_await storing_.Lock();
    const Status stored = co_await node::StoreMarks(std::move(news), node_->store());
    KVFS_CO_RETURN_IF_ERROR(stored);
  }
  co_return node::LoadMarks(node_->store());
}

Task<Result<admin::MaintenanceMarks>> MaintenanceAdmin::Change(admin::MaintenanceRequest request) {
  const auto layout = node_->layouts()->shared_newest();
  const auto view = node_->view();
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<env::NodeId> chosen,
                           ChooseNodes(request.choice(), DescribeNodes(*layout, *view)));
  std::set<env::NodeId> members;
  for (const ring::Member& member : layout->members()) {
    if (view->IsAlive(member.node)) {
      members.insert(member.node);
    }
  }
  admin::MaintenanceMarks news;
  const node::MarkExchange before = co_await node::ExchangeMarks(node_->peers(), members, news);
  KVFS_CO_RETURN_IF_ERROR(CheckMarkQuorum(*layout, before, "no mark was changed"));
  uint64_t version = 0;
  for (const admin::MaintenanceMark& mark : before.marks.marks()) {
    version = std::max(version, mark.version());
  }
  for (const env::NodeId id : chosen) {
    admin::MaintenanceMark* const mark = news.add_marks();
    mark->set_node_id(id);
    mark->set_version(version + 1);
    mark->set_is_set(request.is_set());
  }
  node::MergeMarks(before.marks, &news);  // for the members that have missed an earlier change
  node::MarkExchange after = co_await node::ExchangeMarks(node_->peers(), members, news);
  KVFS_CO_RETURN_IF_ERROR(CheckMarkQuorum(*layout, after, "the change may not hold"));
  co_return std::move(after.marks);
}

}  // namespace kvfs::ops
