// kvfsd: one node of a cluster.
#include <signal.h>
#include <spdlog/spdlog.h>

#include <charconv>
#include <cstdio>
#include <map>
#include <string>
#include <vector>

#include "tools/common/cli/command_line.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/help.h"
#include "tools/common/cli/self_description.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/cli/version.h"
#include "tools/common/log/log.h"
#include "tools/common/log/trouble_log.h"
#include "tools/common/os/paths.h"
#include "tools/kvfsd/config_file.h"
#include "tools/kvfsd/damaged_store.h"
#include "tools/kvfsd/node_service.h"

namespace kvfs::tools {
namespace {

constexpr char kFooter[] =
    R"(Example: three nodes on one machine, each in its own terminal.
  M=1=127.0.0.1:7101,2=127.0.0.1:7102,3=127.0.0.1:7103
  kvfsd --node-id 1 --members $M --data /srv/kvfs/1
  kvfsd --node-id 2 --members $M --data /srv/kvfs/2
  kvfsd --node-id 3 --members $M --data /srv/kvfs/3
  kvfs mount --peers 127.0.0.1:7101,127.0.0.1:7102 ~/kvfs

Use the same --members, --cluster and --replicas on every node. A member can
have attributes: 1=HOST:PORT/zone=rack-1/weight=2/datacentre=east.

In a configuration file, the options are keys: data = "/srv/kvfs", node-id = 1.
Each member is a [[members]] table with node and address, and optionally zone,
weight and datacentre. /etc/kvfs/kvfsd.toml describes every setting.

To use keys, run `kvfs-admin keygen FILE` on each machine; it prints the public
key. The --allow file is the same everywhere and has one key per line:
"NODE KEY" for a node, "client KEY" for a mount, "admin KEY" for kvfs-admin.

kvfsd runs in the foreground, prints a line to standard output when it is ready,
and logs to standard error. On SIGTERM or Ctrl-C it stops accepting requests,
ends those in progress and flushes all data. Sizes: 4096, 512M, 1.5GiB, 2TB.
Exit codes: 0 stopped cleanly, 1 failed (the reason is on standard error).)";

int Fail(const Status& status) {
  PrintError("kvfsd", status.message());
  return kExitFailed;
}

Status ParseSizeFlag(const std::string& text, const char* name, uint64_t* value) {
  if (text.empty()) {
    return Status::Ok();
  }
  const Result<uint64_t> size = ParseSize(text);
  if (!size.ok()) {
    return size.error().Annotate(name);
  }
  *value = *size;
  return Status::Ok();
}

// The options as they are given, by their names. Numbers and lists are read later.
struct Given {
  std::string data, node_id, members, join, listen, advertise, cluster, replicas, zone, datacentre,
      weight, memory, capacity, max_hints, move_rate, scrub_interval, scrub_rate, client_requests,
      client_bytes, client_rate, bwlimit, key, allow, encryption_key, encryption_key_command, http,
      log_format, slow_log_millis;
  bool insecure = false;
  bool staged = false;
  std::string config;
  bool check_config = false;

  std::map<std::string, std::string*> Texts() {
    return {{"data", &data},
            {"node-id", &node_id},
            {"members", &members},
            {"join", &join},
            {"listen", &listen},
            {"advertise", &advertise},
            {"cluster", &cluster},
            {"replicas", &replicas},
            {"zone", &zone},
            {"datacentre", &datacentre},
            {"weight", &weight},
            {"memory", &memory},
            {"capacity", &capacity},
            {"max-hints", &max_hints},
            {"move-rate", &move_rate},
            {"scrub-interval", &scrub_interval},
            {"scrub-rate", &scrub_rate},
            {"client-requests", &client_requests},
            {"client-bytes", &client_bytes},
            {"client-rate", &client_rate},
            {"bwlimit", &bwlimit},
            {"key", &key},
            {"allow", &allow},
            {"http", &http},
            {"log-format", &log_format},
            {"slow-log-millis", &slow_log_millis},
            {"encryption-key", &encryption_key},
            {"encryption-key-command", &encryption_key_command}};
  }
};

// What the file says and the command line does not; `config` keeps that.
Status TakeConfig(Given* given, Config* config) {
  auto texts = given->Texts();
  std::map<std::string, bool*> switches = {{"insecure", &given->insecure},
                                           {"staged", &given->staged}};
  std::vector<std::string> known = {"insecure", "staged"};
  for (const auto& [name, text] : texts) {
    known.push_back(name);
  }
  KVFS_ASSIGN_OR_RETURN(*config, LoadConfig(given->config, known));
  for (auto at = config->values.begin(); at != config->values.end();) {
    const auto& [name, value] = *at;
    if (const auto found = switches.find(name); found != switches.end()) {
      if (value.text != "true" && value.text != "false") {
        return config->Locate(Status::InvalidArgument(name + " must be true or false"));
      }
      *found->second = *found->second || value.text == "true";
    } else if (texts[name]->empty()) {
      *texts[name] = value.text;
    } else {
      at = config->values.erase(at);
      continue;
    }
    ++at;
  }
  return Status::Ok();
}

template <typename Number>
Status ParseNumberFlag(const std::string& text, const char* name, Number* value) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *value);
  if (text.empty() || error != std::errc() || end != text.data() + text.size()) {
    return Status::InvalidArgument("'" + text + "' is not a number").Annotate(name);
  }
  return Status::Ok();
}

Result<NodeServiceOptions> ToOptions(const Given& given) {
  NodeServiceOptions options;
  if (given.data.empty() || (given.members.empty() && given.listen.empty())) {
    return Status::InvalidArgument(
        std::string(given.data.empty() ? "no data directory; pass --data DIR"
                                       : "no address; pass --listen HOST:PORT or --members") +
        ", or set it in the --config file (see `kvfsd --help`)");
  }
  if (!given.members.empty() && given.node_id.empty()) {
    return Status::InvalidArgument(
        "--node-id is required with --members, to select this node's entry");
  }
  options.data = ExpandHome(given.data);
  if (!given.node_id.empty()) {
    KVFS_RETURN_IF_ERROR(ParseNumberFlag(given.node_id, "--node-id", &options.node));
    if (options.node == 0) {
      return Status::InvalidArgument("--node-id: node ids start at 1");
    }
  }
  if (!given.members.empty()) {
    Result<std::vector<NodeAddress>> members = ParseMembers(given.members);
    if (!members.ok()) {
      return members.error().Annotate("--members");
    }
    options.members = std::move(*members);
  }
  if (!given.join.empty()) {
    Result<std::vector<NodeAddress>> join = ParsePeers(given.join);
    if (!join.ok()) {
      return join.error().Annotate("--join");
    }
    options.join = std::move(*join);
  }
  options.listen = given.listen;
  options.advertise = given.advertise;
  if (!given.cluster.empty()) {
    options.cluster = given.cluster;
  }
  if (!given.replicas.empty()) {
    KVFS_RETURN_IF_ERROR(ParseNumberFlag(given.replicas, "--replicas", &options.replicas));
  }
  options.zone = given.zone;
  options.datacentre = given.datacentre;
  if (!given.weight.empty()) {
    KVFS_RETURN_IF_ERROR(ParseNumberFlag(given.weight, "--weight", &options.weight.emplace()));
  }
  KVFS_RETURN_IF_ERROR(ParseSizeFlag(given.memory, "--memory", &options.memory_bytes));
  KVFS_RETURN_IF_ERROR(ParseSizeFlag(given.capacity, "--capacity", &options.capacity_bytes));
  if (!given.max_hints.empty()) {
    KVFS_RETURN_IF_ERROR(ParseNumberFlag(given.max_hints, "--max-hints", &options.max_hints));
  }
  KVFS_RETURN_IF_ERROR(
      ParseSizeFlag(given.move_rate, "--move-rate", &options.move_bytes_per_second));
  if (!given.scrub_interval.empty()) {
    KVFS_RETURN_IF_ERROR(
        ParseNumberFlag(given.scrub_interval, "--scrub-interval", &options.scrub_interval_seconds));
  }
  KVFS_RETURN_IF_ERROR(
      ParseSizeFlag(given.scrub_rate, "--scrub-rate", &options.scrub_bytes_per_second));
  if (!given.client_requests.empty()) {
    KVFS_RETURN_IF_ERROR(
        ParseNumberFlag(given.client_requests, "--client-requests", &options.client_requests));
  }
  KVFS_RETURN_IF_ERROR(ParseSizeFlag(given.client_bytes, "--client-bytes", &options.client_bytes));
  KVFS_RETURN_IF_ERROR(
      ParseSizeFlag(given.client_rate, "--client-rate", &options.client_bytes_per_second));
  KVFS_RETURN_IF_ERROR(ParseSizeFlag(given.bwlimit, "--bwlimit", &options.bandwidth_limit));
  options.key_file = given.key;
  options.allow_file = given.allow;
  options.encryption = {given.encryption_key, given.encryption_key_command};
  options.insecure = given.insecure;
  options.takes_part = !given.staged;
  options.http = given.http;
  if (!given.log_format.empty()) {
    const auto format = ParseLogFormat(given.log_format);
    if (!format.ok()) {
      return format.error().Annotate("--log-format");
    }
    options.log_format = *format;
  }
  if (!given.slow_log_millis.empty()) {
    const auto millis = ParseSlowMillis(given.slow_log_millis);
    if (!millis.ok()) {
      return millis.error().Annotate("--slow-log-millis");
    }
    options.slow_log_millis = *millis;
  }
  KVFS_RETURN_IF_ERROR(CheckNodeServiceOptions(options));
  return options;
}

Result<NodeServiceOptions> Settle(Given given) {
  Config config;
  if (!given.config.empty()) {
    KVFS_RETURN_IF_ERROR(TakeConfig(&given, &config));
  } else if (given.check_config) {
    return Status::InvalidArgument("--check-config needs --config FILE");
  }
  auto options = ToOptions(given);
  if (!options.ok()) {
    return config.Locate(options.error());
  }
  if (given.check_config) {
    KVFS_RETURN_IF_ERROR(CheckNodeFiles(*options));
  }
  return options;
}

Status RunNode(const NodeServiceOptions& given, bool* has_started) {
  KVFS_ASSIGN_OR_RETURN(const NodeServiceOptions options, ResumeRebuild(given));
  KVFS_ASSIGN_OR_RETURN(const auto service, NodeService::Start(options));
  KVFS_RETURN_IF_ERROR(FinishRebuild(options));
  *has_started = true;
  PrintLine(stdout, "kvfsd: node %llu of cluster %s is ready on %s",
            static_cast<unsigned long long>(service->node()), options.cluster.c_str(),
            service->listen_address().c_str());
  std::fflush(stdout);
  KVFS_RETURN_IF_ERROR(service->Run());
  std::printf("kvfsd: stopped\n");
  return Status::Ok();
}

Status Serve(NodeServiceOptions options) {
  InstallCrashTrace();
  RaiseDescriptorLimit();
  LogToStderr(options.log_format);
  signal(SIGPIPE, SIG_IGN);
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGINT);
  sigprocmask(SIG_BLOCK, &signals, nullptr);  // before there are other threads
  while (true) {
    bool has_started = false;
    Status status = RunNode(options, &has_started);
    if (status.code() != Code::kCorruption || !options.may_rebuild) {
      return status;
    }
    const Status begun = BeginRebuild(options);
    if (begun.ok()) {
      spdlog::error("the store is damaged ({}); rebuilding it", status.message());
      continue;
    }
    const std::string message =
        status.message() + "; the store cannot be rebuilt: " + begun.message();
    if (!has_started) {
      return Status::Corruption(message);
    }
    spdlog::error("{}; serving what is readable until the next start", message);
    options.may_rebuild = false;
  }
}

int Main(int argc, char** argv) {
  CLI::App app("kvfsd: run one node of a kvfs cluster", "kvfsd");
  app.formatter(std::make_shared<HelpFormatter>());
  app.set_version_flag("--version", "kvfsd " + std::string(kVersion));
  app.footer(kFooter);
  Given given;
  const auto add = [&app](const char* group, const char* name, std::string& value, const char* type,
                          const char* about) {
    app.add_option(name, value, about)->type_name(type)->group(group);
  };
  constexpr char kNode[] = "Node";
  add(kNode, "--data", given.data, "DIR", "Data directory; created if missing");
  add(kNode, "--listen", given.listen, "HOST:PORT",
      "Address to listen on (default: this node's address in --members). [::]:PORT listens on "
      "all addresses");
  add(kNode, "--advertise", given.advertise, "HOST:PORT",
      "Address that other nodes connect to, without --members (default: that of --listen, or for a "
      "wildcard this machine's current one)");
  add(kNode, "--node-id", given.node_id, "N",
      "Unique node id, from 1; required with --members (default: assigned by the cluster)");
  add(kNode, "--config", given.config, "FILE",
      "Read options from a TOML file; the command line takes precedence");
  app.add_flag("--check-config", given.check_config,
               "Check the --config file, the options and the files that they name, then exit")
      ->group(kNode);
  constexpr char kCluster[] = "Cluster";
  add(kCluster, "--members", given.members, "N=HOST:PORT,...", "All nodes of a new cluster");
  add(kCluster, "--join", given.join, "HOST:PORT,...",
      "Join an existing cluster through these nodes, instead of --members");
  app.add_flag("--staged", given.staged,
               "With --join: store no data until `kvfs-admin join` or `kvfs-admin replace` adds "
               "this node")
      ->group(kCluster);
  add(kCluster, "--cluster", given.cluster, "NAME",
      "Cluster name; nodes and data directories of other clusters are refused (default: kvfs)");
  add(kCluster, "--replicas", given.replicas, "N",
      "Copies of the data per datacentre, when the cluster is created (default: 3)");
  add(kCluster, "--zone", given.zone, "NAME", "Failure domain of this node, such as a rack");
  add(kCluster, "--datacentre", given.datacentre, "NAME", "Datacentre of this node");
  add(kCluster, "--weight", given.weight, "N", "Relative share of the data (default: 1)");
  constexpr char kBounds[] = "Limits";
  add(kBounds, "--memory", given.memory, "SIZE", "Limit on caches and buffers (default: 256M)");
  add(kBounds, "--capacity", given.capacity, "SIZE",
      "Limit on the data directory (default: size of the disk)");
  add(kBounds, "--max-hints", given.max_hints, "N",
      "Limit on hints for unreachable replicas: keys per replica, and chunks in total (default: "
      "100000)");
  add(kBounds, "--move-rate", given.move_rate, "SIZE",
      "Bytes per second to fetch during a layout change (default: 64M)");
  add(kBounds, "--scrub-interval", given.scrub_interval, "SECONDS",
      "Time between scrubs, which verify and repair all chunks; 0 is off (default: 604800, a "
      "week)");
  add(kBounds, "--scrub-rate", given.scrub_rate, "SIZE",
      "Bytes per second that a scheduled scrub reads (default: 8M)");
  add(kBounds, "--client-requests", given.client_requests, "N",
      "Concurrent requests per client; further requests wait (default: 256)");
  add(kBounds, "--client-bytes", given.client_bytes, "SIZE",
      "Total size of one client's concurrent requests (default: 64M)");
  add(kBounds, "--client-rate", given.client_rate, "SIZE",
      "Bytes per second that one client may read and write (default: unlimited)");
  add(kBounds, "--bwlimit", given.bwlimit, "SIZE",
      "Bytes per second of background transfer to other nodes, and from them (default: unlimited)");
  constexpr char kSecurity[] = "Security";
  add(kSecurity, "--key", given.key, "FILE",
      "This node's key pair, to authenticate and encrypt cluster traffic; needs --allow");
  add(kSecurity, "--allow", given.allow, "FILE", "List of the public keys that may connect");
  add(kSecurity, "--encryption-key", given.encryption_key, "FILE",
      "Key that encrypts the data directory (default: no encryption)");
  add(kSecurity, "--encryption-key-command", given.encryption_key_command, "COMMAND",
      "Command that prints the encryption key");
  app.add_flag("--insecure", given.insecure,
               "Allow a non-loopback --listen address without keys, and a non-loopback --http "
               "address; for trusted networks only")
      ->group(kSecurity);
  constexpr char kWatching[] = "Monitoring";
  add(kWatching, "--http", given.http, "HOST:PORT",
      "Serve /metrics, /healthz, /readyz and the web page at this address (default: off)");
  add(kWatching, "--log-format", given.log_format, "FORMAT",
      "text, or json for one object per line (default: text)");
  add(kWatching, "--slow-log-millis", given.slow_log_millis, "N",
      "Log requests slower than N ms; 0 is off (default: 1000)");
  if (DescribeItself(app, {8, kVersion, "kvfs(1), kvfs-admin(8)"}, argc, argv)) {
    return kExitOk;
  }
  if (const auto code = ParseCommandLine(&app, argc, argv)) {
    return *code;
  }
  const Result<NodeServiceOptions> options = Settle(given);
  if (!options.ok()) {
    return Fail(options.error());
  }
  if (given.check_config) {
    PrintLine(stdout, "%s: ok", given.config.c_str());
    return kExitOk;
  }
  const Status status = Serve(*options);
  return status.ok() ? kExitOk : Fail(status);
}

}  // namespace
}  // namespace kvfs::tools

int main(int argc, char** argv) { return kvfs::tools::Main(argc, argv); }
