// kvfsd: one node of a cluster.
#include <signal.h>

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
#include "tools/common/cli/version.h"
#include "tools/common/log/log.h"
#include "tools/kvfsd/config_file.h"
#include "tools/kvfsd/node_service.h"

namespace kvfs::tools {
namespace {

constexpr char kFooter[] =
    R"(Example, three nodes on one machine (each command in a terminal of its own):
  M=1=127.0.0.1:7101,2=127.0.0.1:7102,3=127.0.0.1:7103
  kvfsd --node-id 1 --members $M --data /srv/kvfs/1
  kvfsd --node-id 2 --members $M --data /srv/kvfs/2
  kvfsd --node-id 3 --members $M --data /srv/kvfs/3
  kvfs mount --peers 127.0.0.1:7101,127.0.0.1:7102 ~/kvfs

All nodes are given the same members, cluster and replicas. After its address a
member may say where it stands: 1=HOST:PORT/zone=rack-1/weight=2/datacentre=east.

A configuration file has the options as keys: data = "/srv/kvfs", node-id = 1,
and for each member [[members]] with node, address and perhaps zone, weight,
datacentre. /etc/kvfs/kvfsd.toml explains them all.

Keys: `kvfs-admin keygen FILE` on each machine prints a public key. The list for
--allow, the same everywhere, has lines of "NUMBER KEY" for nodes, "client KEY"
for who mounts, and "admin KEY" for who administrates.

Stays in the foreground; says on standard output when it takes requests; logs to
standard error. SIGTERM or Ctrl-C: takes no more requests, ends what runs, writes
everything back.
Exit codes: 0 stopped, 1 could not start or stop cleanly (the reason is on
standard error).)";

int Fail(const Status& status) {
  std::fprintf(stderr, "kvfsd: %s\n", status.message().c_str());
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
  std::string data, node_id, members, join, listen, cluster, replicas, zone, datacentre, weight,
      memory, capacity, max_hints, move_rate, scrub_interval, scrub_rate, client_requests,
      client_bytes, client_rate, key, allow, encryption_key, encryption_key_command, http,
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
        return config->Locate(Status::InvalidArgument(name + " is true or false"));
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
        "needs --data, and --listen HOST:PORT or --members (or their keys in --config); "
        "`kvfsd --help` has an example");
  }
  if (!given.members.empty() && given.node_id.empty()) {
    return Status::InvalidArgument("--node-id says which of the --members this is");
  }
  options.data = given.data;
  if (!given.node_id.empty()) {
    KVFS_RETURN_IF_ERROR(ParseNumberFlag(given.node_id, "--node-id", &options.node));
    if (options.node == 0) {
      return Status::InvalidArgument("--node-id: nodes are numbered from 1");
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
  return options;
}

Status Serve(const NodeServiceOptions& options) {
  InstallCrashTrace();
  LogToStderr(options.log_format);
  signal(SIGPIPE, SIG_IGN);
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGINT);
  sigprocmask(SIG_BLOCK, &signals, nullptr);  // before there are other threads
  KVFS_ASSIGN_OR_RETURN(const auto service, NodeService::Start(options));
  std::printf("kvfsd: node %llu of cluster %s is ready on %s\n",
              static_cast<unsigned long long>(service->node()), options.cluster.c_str(),
              service->listen_address().c_str());
  std::fflush(stdout);
  KVFS_RETURN_IF_ERROR(service->Run());
  std::printf("kvfsd: stopped\n");
  return Status::Ok();
}

int Main(int argc, char** argv) {
  CLI::App app("kvfsd: one node of a cluster of kvfs", "kvfsd");
  app.formatter(std::make_shared<HelpFormatter>());
  app.set_version_flag("--version", "kvfsd " + std::string(kVersion));
  app.footer(kFooter);
  Given given;
  const auto add = [&app](const char* group, const char* name, std::string& value, const char* type,
                          const char* about) {
    app.add_option(name, value, about)->type_name(type)->group(group);
  };
  constexpr char kNode[] = "This node";
  add(kNode, "--data", given.data, "DIR", "Its data directory (made if need be)");
  add(kNode, "--listen", given.listen, "HOST:PORT",
      "Where to listen; without --members also where the others reach it");
  add(kNode, "--node-id", given.node_id, "N",
      "Its number, from 1 and never given twice (with --members; else the cluster gives it one)");
  add(kNode, "--config", given.config, "FILE", "A file of options (TOML); the command line wins");
  app.add_flag("--check-config", given.check_config, "Check all options, and do nothing else")
      ->group(kNode);
  constexpr char kCluster[] = "Its cluster";
  add(kCluster, "--members", given.members, "N=HOST:PORT,...", "All nodes of a new cluster");
  add(kCluster, "--join", given.join, "HOST:PORT,...",
      "Or: some nodes of a cluster that this one is to join");
  app.add_flag("--staged", given.staged,
               "With --join: keep nothing until `kvfs-admin join` or `replace` says so")
      ->group(kCluster);
  add(kCluster, "--cluster", given.cluster, "NAME",
      "Its name; others are not heard, their data refused (kvfs)");
  add(kCluster, "--replicas", given.replicas, "N",
      "How many nodes keep everything, in each datacentre (3)");
  add(kCluster, "--zone", given.zone, "NAME", "What this node fails together with");
  add(kCluster, "--datacentre", given.datacentre, "NAME", "The site it stands at");
  add(kCluster, "--weight", given.weight, "N", "Its share of the partitions (1)");
  constexpr char kBounds[] = "Bounds";
  add(kBounds, "--memory", given.memory, "SIZE", "Of caches and buffers (256M)");
  add(kBounds, "--capacity", given.capacity, "SIZE", "Of the data directory (the disk's)");
  add(kBounds, "--max-hints", given.max_hints, "N",
      "What is remembered for nodes that are away: keys, and chunks (100000 of each)");
  add(kBounds, "--move-rate", given.move_rate, "SIZE",
      "What is fetched in a second at the most while partitions move here (64M)");
  add(kBounds, "--scrub-interval", given.scrub_interval, "SECONDS",
      "Between two scrubs, which read all chunks and mend them; 0: none (604800, a week)");
  add(kBounds, "--scrub-rate", given.scrub_rate, "SIZE",
      "What these read in a second at the most (8M)");
  add(kBounds, "--client-requests", given.client_requests, "N",
      "Requests of one client that are carried out at once; more wait (256)");
  add(kBounds, "--client-bytes", given.client_bytes, "SIZE", "Bytes of these requests (64M)");
  add(kBounds, "--client-rate", given.client_rate, "SIZE",
      "What one client may read and write in a second (no bound)");
  constexpr char kSecurity[] = "Security";
  add(kSecurity, "--key", given.key, "FILE", "This node's key pair: everything is encrypted");
  add(kSecurity, "--allow", given.allow, "FILE", "The public keys that are let in");
  add(kSecurity, "--encryption-key", given.encryption_key, "FILE",
      "The key that encrypts the data directory (it is not encrypted)");
  add(kSecurity, "--encryption-key-command", given.encryption_key_command, "COMMAND",
      "Or: a command that prints this key");
  app.add_flag("--insecure", given.insecure,
               "Listen where other machines can reach it although nothing is authenticated")
      ->group(kSecurity);
  constexpr char kWatching[] = "Watching it";
  add(kWatching, "--http", given.http, "HOST:PORT",
      "Where /metrics, /healthz, /readyz and the web page are (nowhere)");
  add(kWatching, "--log-format", given.log_format, "FORMAT",
      "text, or json: one object per line, for programs (text)");
  add(kWatching, "--slow-log-millis", given.slow_log_millis, "N",
      "Requests that take longer are lines of the log (1000; 0: none)");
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
    std::printf("%s: ok\n", given.config.c_str());
    return kExitOk;
  }
  const Status status = Serve(*options);
  return status.ok() ? kExitOk : Fail(status);
}

}  // namespace
}  // namespace kvfs::tools

int main(int argc, char** argv) { return kvfs::tools::Main(argc, argv); }
