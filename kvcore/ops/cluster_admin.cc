#include "kvcore/ops/cluster_admin.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/node/dropped_nodes.h"
#include "kvcore/node/topology/maintenance_marks.h"
#include "kvcore/ops/admin_call.h"
#include "kvcore/ops/cluster_picture.h"
#include "kvcore/ops/cluster_survey.h"
#include "kvcore/ops/compare_homes.h"
#include "kvcore/ops/copy_count.h"
#include "kvcore/ops/journal_status.h"
#include "kvcore/ops/node_metrics.h"
#include "kvcore/ops/removals.h"
#include "kvcore/ops/site_probe.h"
#include "kvcore/ops/stop_check.h"
#include "kvcore/ops/store_admin.h"

namespace kvfs::ops {
namespace {

using replication::Method;

// A node that takes longer is told of as one that does not answer.
constexpr int64_t kReportMicros = 2'000'000;
constexpr int64_t kSumsMicros = 30'000'000;  // what was written before there were sums is read
constexpr int64_t kItemMicros = 8'000'000;   // kvfs-admin asks again after ten seconds
constexpr int64_t kSurveyAgeMicros = 5'000'000;  // the metrics reuse a survey for this long

auto StateOrder(const admin::HomeOfKey& home) {
  return std::make_tuple(home.epoch_number(), home.epoch_node(), home.seq());
}

// Leaves out the nodes that were removed together with their keys.
std::vector<admin::NodeStatus> DescribeNamedNodes(node::ClusterNode* node,
                                                  const membership::View& view) {
  std::vector<admin::NodeStatus> lines = DescribeNodes(node->layouts()->newest(), view);
  if (node->access() != nullptr) {
    auto names = node->access()->NodeNames();
    const auto removed = PendingRemovals(node);
    std::erase_if(lines, [&](const admin::NodeStatus& line) {
      return !line.in_layout() && !names.contains(line.node_id());
    });
    const auto members = node->members();
    for (const auto& [id, storage] : members->roster.listed) {
      if (std::ranges::count(lines, id, &admin::NodeStatus::node_id) == 0) {  // nor has it gossiped
        admin::NodeStatus& line = lines.emplace_back();
        line.set_node_id(id);
        line.set_state("down");
        line.set_code("DJ");
      }
    }
    for (admin::NodeStatus& line : lines) {
      line.set_is_listed(members->IsListed(line.node_id()));
      line.set_is_read_only_member(members->IsReadOnly(line.node_id()));
      line.set_refuses_admin(line.node_id() != node->self() &&
                             (line.is_read_only_member() || members->IsReadOnly(node->self())));
      line.set_is_removed(removed.contains(line.node_id()));
      line.set_name(line.is_removed() ? removed.at(line.node_id()) : names[line.node_id()]);
    }
  }
  return lines;
}

// With a journal, the reports of its members say what they lack.
bool MayLackChunks(node::ClusterNode* node) {
  const Result<bool> is_noted = node->store()->Contains(antientropy::MayLackChunksKey());
  return !node->journal()->is_enabled() && (!is_noted.ok() || *is_noted);
}

Task<admin::ContentCheck> ContentCheckOf(node::ClusterNode* node) {
  if (node->journal()->is_enabled()) {
    co_return admin::CONTENT_CHECK_NOT_DUE;
  }
  const Result<bool> is_due = co_await node::IsContentCheckDue(node);
  if (is_due.ok() && !*is_due) {
    co_return admin::CONTENT_CHECK_NOT_DUE;
  }
  const auto has_found_loss = [](const env::JobState& job) {
    return job.name == node::kContentCheckJob.name && job.last_error.code() == Code::kCorruption;
  };
  co_return std::ranges::any_of(node->jobs()->ListStuck(), has_found_loss)
             ? admin::CONTENT_CHECK_FOUND_LOSS
             : admin::CONTENT_CHECK_PENDING;
}

}  // namespace

ClusterAdmin::ClusterAdmin(node::ClusterNode* node)
    : node_(node),
      started_micros_(node->env().clock->MonotonicMicros()),
      placement_(node->placement(), [node] { return node->view(); }),
      kv_(node, &placement_, [this](client::Level level) { return OpenClient(level); }),
      jobs_(node->jobs()),
      opening_(node->env().scheduler) {}

void ClusterAdmin::RegisterWith(AdminService* service) {
  for (const AdminCommand command :
       {AdminCommand::kMembers, AdminCommand::kRing, AdminCommand::kExplainKey,
        AdminCommand::kReport, AdminCommand::kEngineStats, AdminCommand::kRelay,
        AdminCommand::kCompareHomes, AdminCommand::kHints, AdminCommand::kVerify,
        AdminCommand::kCheck, AdminCommand::kTrace, AdminCommand::kRepair, AdminCommand::kCompact,
        AdminCommand::kJournal, AdminCommand::kOkToStop, AdminCommand::kSiteProbe}) {
    service->Register(command, this);
  }
  service->RegisterStatus(this);
  service->RegisterMetrics(this);
  kv_.RegisterWith(service);
  jobs_.RegisterWith(service);
  maintenance_.RegisterWith(service);
}

Task<AdminResponse> ClusterAdmin::Handle(AdminRequest request) {
  AdminResponse response;
  switch (request.command_case()) {
    case AdminCommand::kMembers: {
      std::vector<admin::NodeStatus> lines = DescribeNamedNodes(node_, *node_->view());
      if (request.members().wants_reports()) {
        co_await AddReports(node_, &lines);
      }
      for (auto& line : lines) {
        *response.mutable_members()->add_nodes() = std::move(line);
      }
      break;
    }
    case AdminCommand::kRing:
      response.mutable_ring()->set_layout(ring::Encode(node_->layouts()->newest()));
      break;
    case AdminCommand::kReport: {
      auto report = Report();
      if (!report.ok()) {
        co_return ErrorResponse(report.status());
      }
      report->set_content_check(co_await ContentCheckOf(node_));
      *response.mutable_report()->mutable_node() = std::move(*report);
      if (auto marks = node::LoadMarks(node_->store()); marks.ok()) {
        *response.mutable_report()->mutable_marks() = std::move(*marks);
      }
      break;
    }
    case AdminCommand::kOkToStop:
      response = co_await CheckOkToStop(request.ok_to_stop().choice());
      break;
    case AdminCommand::kSiteProbe:
      *response.mutable_site_probe() = co_await ProbeSites(node_);
      break;
    case AdminCommand::kEngineStats:
      FillEngineStats(node_->db()->GetStats(), response.mutable_engine_stats()->mutable_stats());
      break;
    case AdminCommand::kRelay:
      response = co_await Relay(std::move(*request.mutable_relay()));
      break;
    case AdminCommand::kCompareHomes:
      *response.mutable_compare_homes() = co_await CompareHomes(
          node_->placement(), node_->peers(), node_->layouts()->newest().spec().partition_bits,
          node_->view(), kSumsMicros);
      if (request.compare_homes().ignores_new_writes() && !node_->journal()->is_enabled()) {
        co_await KeepLastingDifferences(node_, response.mutable_compare_homes());
      }
      response.mutable_compare_homes()->set_to_settle(co_await CountToSettle());
      break;
    case AdminCommand::kHints: {
      auto hints = DescribeHints(node_);
      if (!hints.ok()) {
        co_return ErrorResponse(hints.status());
      }
      hints->set_may_lack_chunks(MayLackChunks(node_));
      hints->set_content_check(co_await ContentCheckOf(node_));
      *response.mutable_hints() = std::move(*hints);
      break;
    }
    case AdminCommand::kRepair: {
      antientropy::AntiEntropy::Round round;
      if (request.repair().only_progress()) {
        const auto progress = node_->anti_entropy()->GetProgress();
        response.mutable_repair()->set_part(progress.part);
        round = progress.round;
      } else {
        round = co_await node_->anti_entropy()->CompareNow();
      }
      response.mutable_repair()->set_healed(round.healed);
      response.mutable_repair()->set_failed(round.failed);
      response.mutable_repair()->set_unheard(round.unheard);
      break;
    }
    case AdminCommand::kJournal:
      *response.mutable_journal() = DescribeJournal(node_);
      break;
    case AdminCommand::kTrace:
      response = Trace(request.trace());
      break;
    case AdminCommand::kCompact:
      response = co_await CompactStore(node_->db());
      break;
    case AdminCommand::kVerify:
      response = co_await VerifyStore(request.verify(), node_->db());
      break;
    case AdminCommand::kCheck:
      response = CheckStoreOf(node_->identity(), request.check(), true, node_->store());
      if (response.has_check()) {
        co_await Mend(response.mutable_check());
      }
      break;
    default:
      response = co_await ExplainKey(request.explain_key().pk());
      break;
  }
  co_return response;
}

Task<uint64_t> ClusterAdmin::CountToSettle() {
  const auto client = co_await OpenClient(client::Level::kQuorum);
  if (!client.ok()) {
    co_return 0;  // what is silent is told of elsewhere
  }
  const auto due =
      co_await (*client)->DueWork(node_->env().clock->WallNanos() / 1'000'000, kMostUnmerged);
  co_return !due.ok() ? 0 : std::count_if(due->begin(), due->end(), [](const auto& line) {
    return line.key.kind == client::kMergedWork;
  });
}

// Damaged and missing chunks are had from other homes.
Task<void> ClusterAdmin::Mend(admin::CheckResponse* check) {
  for (admin::Problem& problem : *check->mutable_problems()) {
    if (problem.kind() != "damaged-chunk" && problem.kind() != "missing-chunk") {
      continue;
    }
    const auto key = replication::ParseKey(problem.key(), /*check_place=*/true);
    if (!key.ok()) {
      continue;
    }
    const auto mended = co_await node_->scrubber()->Mend(replication::ChunkIdOfPk(key->pk));
    problem.set_repaired(mended.ok());  // also if a read has had it mended meanwhile
    if (!mended.ok()) {
      problem.set_message(problem.message() + "; " + mended.status().message());
    }
  }
}

Result<admin::NodeStatus> ClusterAdmin::Report() {
  admin::NodeStatus report;
  KVFS_ASSIGN_OR_RETURN(const auto space, node_->store()->GetSpace());
  KVFS_ASSIGN_OR_RETURN(const auto suspects, node_->replica()->store.RecoveringPartitions());
  KVFS_ASSIGN_OR_RETURN(const auto branched, node_->replica()->branches.List({}, kMostUnmerged));
  const engine::Stats stats = node_->db()->GetStats();
  KVFS_ASSIGN_OR_RETURN(const uint64_t hints, node_->chunks()->HintCount());
  report.set_pending_hints(hints);
  report.set_unmerged_keys(static_cast<uint32_t>(branched.size()));
  report.set_unmerged_is_more(branched.size() == kMostUnmerged);
  report.set_node_id(node_->self());
  report.set_version(node_->version());
  report.set_uptime_millis(
      static_cast<uint64_t>((node_->env().clock->MonotonicMicros() - started_micros_) / 1000));
  report.set_capacity_bytes(space.total_bytes);
  report.set_available_bytes(space.available_bytes);
  report.set_used_bytes(stats.DiskBytes());
  report.set_read_only(!stats.background_error.ok());
  report.set_read_only_reason(stats.background_error.message());
  if (const auto counts = node_->anti_entropy()->GetCounts(); counts.calm_rounds > 0) {
    report.set_compared_millis_ago(static_cast<uint64_t>(
        (node_->env().clock->MonotonicMicros() - counts.last_calm_micros) / 1000));
  }
  report.set_may_lack_chunks(MayLackChunks(node_));
  const antientropy::RefillMeter::Estimate refill = EstimateRefill(node_);
  report.set_missing_chunks(refill.missing_chunks);
  if (refill.seconds_left.has_value()) {
    report.set_seconds_left(*refill.seconds_left);
  }
  report.set_suspect_partitions(static_cast<uint32_t>(suspects.size()));
  report.mutable_recovering_in()->Add(suspects.begin(), suspects.end());
  std::ranges::sort(*report.mutable_recovering_in());
  report.set_layout_number(node_->layouts()->newest().id().number);
  report.set_layout_hash(node_->layouts()->newest().id().hash);
  *report.mutable_stuck_jobs() = replication::EncodeJobs(node_->jobs()->ListStuck());
  return report;
}

Task<AdminResponse> ClusterAdmin::CheckOkToStop(admin::NodeChoice choice) {
  if (node_->journal()->is_enabled()) {
    co_return ErrorResponse(Status::InvalidArgument(
        "this cluster has local-first mounts, which work without other machines; `kvfs status` "
        "shows what each machine has yet to receive"));
  }
  const auto layouts = node_->layouts();
  std::vector<admin::NodeStatus> lines = DescribeNamedNodes(node_, *node_->view());
  const Result<std::vector<env::NodeId>> stopping = ChooseNodes(choice, lines);
  if (!stopping.ok()) {
    co_return ErrorResponse(stopping.status());
  }
  co_await Survey(node_, layouts, SurveyScope::kCluster, &lines);
  const NodePairs apart =
      co_await ProbeLinks(node_, LinksNeeded(layouts->current(), lines, *stopping));
  AdminResponse response;
  *response.mutable_ok_to_stop() = CheckStop(*layouts, lines, *stopping, apart);
  co_return response;
}

Task<Status> ClusterAdmin::Contribute(admin::StatusResponse* status) {
  const auto layouts = node_->layouts();
  std::vector<admin::NodeStatus> lines = DescribeNamedNodes(node_, *node_->view());
  co_await Survey(node_, layouts, SurveyScope::kCluster, &lines);
  *status->mutable_cluster() = Summarise(layouts->newest(), lines);
  status->mutable_cluster()->set_node_id(node_->self());
  AddRemovalNotes(node_, status->mutable_cluster());
  status->set_jobs_node(node_->self());
  if (node_->journal()->is_enabled()) {
    *status->mutable_journal() = DescribeJournal(node_);
    AdviseForAbsentMachines(status->mutable_cluster(), node_->journal()->mode() == journal::Mode::kLocal);
  } else {
    *status->mutable_cluster()->mutable_copies() = CountCopies(*layouts, lines);
    WarnOfHints(status->mutable_cluster());
    WarnOfDeparted(*layouts, lines, status->mutable_cluster());
  }
  for (admin::NodeStatus& line : lines) {
    *status->add_nodes() = std::move(line);
  }
  co_return Status::Ok();
}

Task<AdminResponse> ClusterAdmin::ExplainKey(Bytes pk) {
  if (const Status valid = replication::CheckUserPk(pk); !valid.ok()) {
    co_return ErrorResponse(valid);
  }
  AdminResponse response;
  admin::ExplainKeyResponse* const out = response.mutable_explain_key();
  const uint16_t place = replication::PlaceOf(pk);
  const uint32_t partition =
      replication::PartitionOf(place, node_->layouts()->newest().spec().partition_bits);
  out->set_pk(pk);
  out->set_place(place);
  out->set_partition(partition);
  const std::vector<env::NodeId> homes = node_->placement()->HomesOf(partition);
  replication::pb::ReadRequest request;
  request.set_pk(pk);
  request.set_state_only(true);
  const Bytes body = request.SerializeAsString();
  std::vector<Task<Result<Bytes>>> answers;
  answers.reserve(homes.size());
  for (const env::NodeId node : homes) {
    answers.push_back(node_->peers()->Call(node, Method::kRead, body, kReportMicros));
  }
  for (size_t i = 0; i < homes.size(); ++i) {
    Task<Result<Bytes>>& one = answers[i];
    const auto answer = co_await one;
    admin::HomeOfKey* const home = out->add_homes();
    home->set_node_id(homes[i]);
    const auto reply = answer.ok() ? replication::Parse<replication::pb::ReadReply>(*answer)
                                   : Result<replication::pb::ReadReply>(answer.status());
    if (!reply.ok() || !reply->ok()) {
      home->set_error(reply.ok() ? reply->message() : reply.status().message());
      continue;
    }
    home->set_answers(true);
    home->set_epoch_number(reply->state().epoch().number());
    home->set_epoch_node(reply->state().epoch().node());
    home->set_seq(reply->state().seq());
  }
  for (admin::HomeOfKey& home : *out->mutable_homes()) {
    home.set_behind(home.answers() &&
                    std::any_of(out->homes().begin(), out->homes().end(), [&](const auto& other) {
                      return other.answers() && StateOrder(other) > StateOrder(home);
                    }));
  }
  co_return response;
}

Task<void> ClusterAdmin::RefreshMetrics() {
  const auto guard = co_await surveying_.Lock();
  const auto view = node_->view();
  std::vector<admin::NodeStatus> lines;
  // With a journal, absent machines are normal, and a scrape must cause no traffic.
  if (view != nullptr && !node_->journal()->is_enabled()) {
    if (surveyed_micros_.has_value() && surveyed_view_ == view->version() &&
        node_->env().clock->MonotonicMicros() < *surveyed_micros_ + kSurveyAgeMicros) {
      co_return;
    }
    lines = DescribeNamedNodes(node_, *view);
    co_await Survey(node_, node_->layouts(), SurveyScope::kThisNode, &lines);
    surveyed_micros_ = node_->env().clock->MonotonicMicros();
    surveyed_view_ = view->version();
  }
  const std::lock_guard lock(surveyed_mutex_);
  surveyed_ = std::move(lines);
}

void ClusterAdmin::AddMetrics(MetricList* list) {
  admin::EngineStats engine;
  FillEngineStats(node_->db()->GetStats(), &engine);
  AddEngineMetrics(engine, list);
  AddSpaceMetrics(node_->db()->GetSpace(), list);
  const std::lock_guard lock(surveyed_mutex_);
  AddNodeMetrics(node_, surveyed_, list);
}

Task<AdminResponse> ClusterAdmin::Relay(admin::RelayRequest request) {
  AdminRequest inner;
  if (!inner.ParseFromString(request.request()) || inner.has_relay()) {
    co_return ErrorResponse(
        Status::InvalidArgument("cannot relay a malformed or already relayed request"));
  }
  if (node_->layouts()->newest().FindMember(request.node_id()) == nullptr &&
      !node_->view()->peers().contains(request.node_id())) {
    co_return ErrorResponse(Status::InvalidArgument(
        "there is no node " + std::to_string(request.node_id()) + " in this cluster"));
  }
  auto answer =
      co_await CallAdmin(node_->peers(), node_->env(), request.node_id(), std::move(inner));
  if (!answer.ok()) {
    co_return ErrorResponse(answer.status());
  }
  AdminResponse response;
  *response.mutable_relay()->mutable_response() = std::move(*answer);
  co_return response;
}

AdminResponse ClusterAdmin::Trace(const admin::TraceRequest& request) {
  AdminResponse response;
  admin::TraceResponse* const out = response.mutable_trace();
  if (!request.end()) {
    const Status begun = node_->traces()->Begin(request.pk());
    return begun.ok() ? response : ErrorResponse(begun);
  }
  for (const node::TracedRequest& traced : node_->traces()->End(request.pk())) {
    admin::TracedRequest* const line = out->add_requests();
    line->set_method(MethodName(traced.method));
    line->set_from(traced.from);
    line->set_began_nanos(static_cast<uint64_t>(traced.began_nanos));
    line->set_took_micros(static_cast<uint64_t>(traced.took_micros));
    line->set_failed(traced.failed);
    line->set_request(traced.request);
  }
  return response;
}

Task<Result<uint64_t>> ClusterAdmin::AllocateNode(uint64_t above) {
  KVFS_CO_ASSIGN_OR_RETURN(client::ClusterClient* const client,
                           co_await OpenClient(client::Level::kQuorum));
  co_return co_await client->AllocateNode(above);
}

Task<Result<client::ClusterClient*>> ClusterAdmin::OpenClient(client::Level level) {
  const auto lock = co_await opening_.Lock();
  std::unique_ptr<client::ClusterClient>& client = clients_[level];
  if (client == nullptr) {
    client::ClusterClientOptions options;
    options.read_level = level;
    options.write_level = level;
    options.timeout_micros = kItemMicros;
    if (const auto* const member = node_->layouts()->newest().FindMember(node_->self())) {
      options.coordinator.datacentre = member->datacentre;
    }
    options.partition_bits = node_->layouts()->newest().spec().partition_bits;
    options.replicas = static_cast<uint32_t>(node_->layouts()->newest().replica_count());
    client::ClusterClient::Parts parts;
    parts.placement = &placement_;
    parts.peers = node_->peers();
    parts.nodes = [this] { return node_->layouts()->Keepers(); };
    parts.clock = node_->env().clock;
    parts.scheduler = node_->env().scheduler;
    parts.random = node_->env().random;
    KVFS_CO_ASSIGN_OR_RETURN(
        client, co_await client::ClusterClient::Open(options, node_->identity().cluster_id, parts));
  }
  co_return client.get();
}

Task<void> ClusterAdmin::Close() {
  co_await kv_.Close();
  for (const auto& [level, client] : clients_) {
    if (client != nullptr) {
      co_await client->Close();
    }
  }
}

}  // namespace kvfs::ops
