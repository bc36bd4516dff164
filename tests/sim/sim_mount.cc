#include "tests/sim/sim_mount.h"

#include "kvcore/node/local_first.h"

namespace kvfs::sim {

SimMount::SimMount(const NodeWorkloadParts& parts, size_t number)
    : cluster_(parts.cluster), number_(number), is_local_first_(number < parts.local_first_mounts) {
  if (!is_local_first_) {
    client = cluster_->AnotherClient(number % 2, OptionsAt(parts, number % 2));
    env = cluster_->world().machine(cluster_->nodes() + number % 2).env();
  }
}

SimMount::SimMount(node::test::SimNodes* cluster, size_t machine,
                   client::ClusterClientOptions options)
    : client(cluster->AnotherClient(machine, std::move(options))),
      env(cluster->world().machine(cluster->nodes() + machine).env()),
      cluster_(cluster),
      number_(machine),
      is_local_first_(false) {}

client::ClusterClientOptions SimMount::OptionsAt(const NodeWorkloadParts& parts, size_t machine) {
  client::ClusterClientOptions options = node::test::SimNodes::ClientOptions();
  if (machine == 1 && !parts.near.empty()) {
    options.write_level = client::Level::kLocalQuorum;
    options.coordinator.datacentre = parts.near;
  }
  return options;
}

Task<bool> SimMount::OpenOnNode() {
  node_ = cluster_->node(number_);
  if (node_ == nullptr) {
    co_return false;
  }
  cluster_->Hold(node_);
  env = node_->env();
  reserve_ = std::make_unique<client::InodeReserve>(node_->store(), env.scheduler);
  auto opened = co_await node::OpenLocalFirstClient(node_, reserve_.get(), local_first_options);
  if (opened.ok()) {
    local_first_ = std::move(*opened);
    client = local_first_.get();
  }
  co_return opened.ok();
}

Task<bool> SimMount::StartStack() {
  const auto warn = [this](const std::string& text) { warnings.push_back(text); };
  const fs::MountChoices choices{
      .kind = is_local_first_ ? fs::MountKind::kLocalFirst : fs::MountKind::kQuorum,
      .sweep_micros = sweep_micros,
      .warn = warn};
  fs::MountStack::Parts parts{.client = wrap_client ? wrap_client(client) : client, .env = env};
  if (is_local_first_) {
    local_jobs_ = std::make_unique<env::JobBoard>(env.clock, env::JobBoard::Logger());
    parts.jobs = node_->jobs();
    parts.member = node_;
    parts.local_jobs = local_jobs_.get();
    parts.local_store = {.directory = cluster_->DirectoryOf(number_) + "/local", .log_error = warn};
    parts.local_store.node.quiet_sync_micros = node::kQuietSyncMicros;
  }
  stack_ = std::make_unique<fs::MountStack>(choices, parts);
  if (!(co_await stack_->OpenLocalStore()).ok()) {
    co_return false;
  }
  vfs = stack_->vfs();
  const fs::Credentials owner{.uid = 1000, .gid = 1000, .umask = 022, .pid = 1};
  co_return (co_await vfs->Start(owner)).ok();
}

Task<bool> SimMount::Ready() {
  if (vfs != nullptr && (!is_local_first_ || node_ == cluster_->node(number_))) {
    co_return true;
  }
  bool is_started = true;
  if (is_local_first_) {
    co_await Stop();
    is_started = co_await OpenOnNode();
  }
  if (is_started) {
    is_started = co_await StartStack();
  }
  if (!is_started) {
    co_await Stop();
  }
  starts_ += is_started ? 1 : 0;
  co_return is_started;
}

Task<void> SimMount::Stop() {
  if (vfs != nullptr) {
    (void)(co_await vfs->Stop()).ok();
    vfs = nullptr;
  }
  if (stack_ != nullptr) {
    (void)(co_await stack_->Close()).ok();  // it fails on a machine that has died
    stack_.reset();
    local_jobs_.reset();
  }
  if (local_first_ != nullptr) {
    co_await local_first_->Close();
    local_first_.reset();
    client = nullptr;
  }
  if (node_ != nullptr) {
    reserve_.reset();
    cluster_->Release(std::exchange(node_, nullptr));
  }
}

}  // namespace kvfs::sim
