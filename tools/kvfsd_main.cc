// kvfsd: one node of a cluster.
#include <signal.h>
#include <spdlog/spdlog.h>

#include <cstdio>
#include <string>

#include "tools/common/cli/command_line.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/help.h"
#include "tools/common/cli/self_description.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/cli/version.h"
#include "tools/common/log/log.h"
#include "tools/common/log/trouble_log.h"
#include "tools/kvfsd/damaged_store.h"
#include "tools/kvfsd/node_flags.h"
#include "tools/kvfsd/node_options.h"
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
"NODE KEY" for a node, "client KEY" for a mount, "admin KEY" for kvfs-admin,
"kv KEY" for `kvfs-admin kv` alone.

kvfsd runs in the foreground, prints a line to standard output when it is ready,
and logs to standard error. On SIGTERM or Ctrl-C it stops accepting requests,
ends those in progress and flushes all data. Sizes: 4096, 512M, 1.5GiB, 2TB.
Exit codes: 0 stopped cleanly, 1 failed (the reason is on standard error).)";

int Fail(const Status& status) {
  PrintError("kvfsd", status.message());
  return kExitFailed;
}

Result<NodeServiceOptions> Settle(const FlagValues& flags, const std::string& config,
                                  bool check_config) {
  if (check_config && config.empty()) {
    return Status::InvalidArgument("--check-config needs --config FILE");
  }
  KVFS_ASSIGN_OR_RETURN(NodeServiceOptions options, ReadNodeOptions(flags, config));
  KVFS_RETURN_IF_ERROR(check_config ? CheckNodeFiles(options) : Status::Ok());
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
  FlagValues flags;
  AddNodeFlags(&app, &flags);
  std::string config;
  app.add_option("--config", config,
                 "Read options from a TOML file; the command line takes precedence")
      ->type_name("FILE")
      ->group("Node");
  bool check_config = false;
  app.add_flag("--check-config", check_config,
               "Check the --config file, the options and the files that they name, then exit")
      ->group("Node");
  if (DescribeItself(app, {8, kVersion, "kvfs(1), kvfs-admin(8)"}, argc, argv)) {
    return kExitOk;
  }
  if (const auto code = ParseCommandLine(&app, argc, argv)) {
    return *code;
  }
  const Result<NodeServiceOptions> options = Settle(flags, config, check_config);
  if (!options.ok()) {
    return Fail(options.error());
  }
  if (check_config) {
    PrintLine(stdout, "%s: ok", config.c_str());
    return kExitOk;
  }
  const Status status = Serve(*options);
  return status.ok() ? kExitOk : Fail(status);
}

}  // namespace
}  // namespace kvfs::tools

int main(int argc, char** argv) { return kvfs::tools::Main(argc, argv); }
