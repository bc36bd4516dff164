#include "tools/kvfsd/node_flags.h"

#include <charconv>

#include "tools/common/cli/size.h"
#include "tools/common/os/paths.h"
#include "tools/kvfsd/config_file.h"
#include "tools/kvfsd/node_options.h"

namespace kvfs::tools {
namespace {

template <typename Number>
Result<Number> ParseOptionNumber(std::string_view text) {
  Number value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size()) {
    return Status::InvalidArgument("'" + std::string(text) + "' is not a number");
  }
  return value;
}

Result<uint64_t> ParseNodeId(std::string_view text) {
  const Result<uint64_t> id = ParseOptionNumber<uint64_t>(text);
  return id.ok() && *id == 0 ? Status::InvalidArgument("node ids start at 1") : id;
}

Result<std::string> ParseDirectory(std::string_view text) { return ExpandHome(std::string(text)); }

template <typename Number>
OptionSetter SetNumber(Number* to) {
  return SetParsed(to, ParseOptionNumber<Number>);
}

OptionSetter SetSize(uint64_t* to) { return SetParsed(to, ParseSize); }

OptionTable NodeOptionTable(NodeServiceOptions* o) {
  return {
      {"Node",
       {
           {"data", "DIR", SetParsed(&o->data, ParseDirectory),
            "Data directory; created if missing"},
           {"listen", "HOST:PORT", SetText(&o->listen),
            "Address to listen on (default: this node's address in --members). [::]:PORT listens "
            "on "
            "all addresses"},
           {"advertise", "HOST:PORT", SetText(&o->advertise),
            "Address that other nodes connect to, without --members (default: that of --listen, or "
            "for a "
            "wildcard this machine's current one)"},
           {"node-id", "N", SetParsed(&o->node, ParseNodeId),
            "Unique node id, from 1; required with --members (default: assigned by the cluster)"},
       }},
      {"Cluster",
       {
           {"members", "N=HOST:PORT,...", SetParsed(&o->members, ParseMembers),
            "All nodes of a new cluster"},
           {"join", "HOST:PORT,...", SetParsed(&o->join, ParsePeers),
            "Join an existing cluster through these nodes, instead of --members"},
           {"staged", "", SetSwitch(&o->takes_part, false),
            "With --join: store no data until `kvfs-admin join` or `kvfs-admin replace` adds "
            "this node"},
           {"cluster", "NAME", SetText(&o->cluster),
            "Cluster name; nodes and data directories of other clusters are refused (default: "
            "kvfs)"},
           {"replicas", "N", SetNumber(&o->replicas),
            "Copies of the data per datacentre, when the cluster is created (default: 3)"},
           {"zone", "NAME", SetText(&o->zone), "Failure domain of this node, such as a rack"},
           {"datacentre", "NAME", SetText(&o->datacentre), "Datacentre of this node"},
           {"weight", "N", SetParsed(&o->weight, ParseOptionNumber<uint32_t>),
            "Relative share of the data (default: 1)"},
       }},
      {"Limits",
       {
           {"memory", "SIZE", SetSize(&o->memory_bytes),
            "Limit on caches and buffers (default: 256M)"},
           {"capacity", "SIZE", SetSize(&o->capacity_bytes),
            "Limit on the data directory (default: size of the disk)"},
           {"max-hints", "N", SetNumber(&o->max_hints),
            "Limit on hints for unreachable replicas: keys per replica, and chunks in total "
            "(default: "
            "100000)"},
           {"move-rate", "SIZE", SetSize(&o->move_bytes_per_second),
            "Bytes per second to fetch during a layout change (default: 64M)"},
           {"rebuild-after", "SECONDS", SetNumber(&o->rebuild_after_seconds),
            "Time for which a node is dead before its copies are rebuilt on the others; 0 is off "
            "(default: 900)"},
           {"scrub-interval", "SECONDS", SetNumber(&o->scrub_interval_seconds),
            "Time between scrubs, which verify and repair all chunks; 0 is off (default: 604800, a "
            "week)"},
           {"scrub-rate", "SIZE", SetSize(&o->scrub_bytes_per_second),
            "Bytes per second that a scheduled scrub reads (default: 8M)"},
           {"client-requests", "N", SetNumber(&o->client_requests),
            "Concurrent requests per client; further requests wait (default: 256)"},
           {"client-bytes", "SIZE", SetSize(&o->client_bytes),
            "Total size of one client's concurrent requests (default: 64M)"},
           {"client-rate", "SIZE", SetSize(&o->client_bytes_per_second),
            "Bytes per second that one client may read and write (default: unlimited)"},
           {"bwlimit", "SIZE", SetSize(&o->bandwidth_limit),
            "Bytes per second of background transfer to other nodes, and from them (default: "
            "unlimited)"},
       }},
      {"Security",
       {
           {"key", "FILE", SetText(&o->key_file),
            "This node's key pair, to authenticate and encrypt cluster traffic; needs --allow"},
           {"allow", "FILE", SetText(&o->allow_file), "List of the public keys that may connect"},
           {"encryption-key", "FILE", SetText(&o->encryption.file),
            "Key that encrypts the data directory (default: no encryption)"},
           {"encryption-key-command", "COMMAND", SetText(&o->encryption.command),
            "Command that prints the encryption key"},
           {"insecure", "", SetSwitch(&o->insecure),
            "Allow a non-loopback --listen address without keys, and a non-loopback --http "
            "address; for trusted networks only"},
       }},
      {"Monitoring",
       {
           {"http", "HOST:PORT", SetText(&o->http),
            "Serve /metrics, /healthz, /readyz and the web page at this address (default: off)"},
           {"log-format", "FORMAT", SetParsed(&o->log_format, ParseLogFormat),
            "text, or json for one object per line (default: text)"},
           {"slow-log-millis", "N", SetParsed(&o->slow_log_millis, ParseSlowMillis),
            "Log requests slower than N ms; 0 is off (default: 1000)"},
       }},
  };
}

// Adds what the file says and the command line does not, and returns just that.
Result<Config> TakeConfig(const std::string& file, const OptionTable& table, FlagValues* flags) {
  std::vector<std::string> known;
  for (const auto& [name, flag] : *flags) {
    known.push_back(name);
  }
  KVFS_ASSIGN_OR_RETURN(Config config, LoadConfig(file, known));
  for (const OptionGroup& group : table) {
    for (const OptionRow& row : group.rows) {
      const auto found = config.values.find(std::string(row.name));
      if (found == config.values.end()) {
        continue;
      }
      FlagValue& flag = flags->at(found->first);
      const std::string& text = found->second.text;
      if (row.value_name.empty()) {
        if (text != "true" && text != "false") {
          return config.Locate(Status::InvalidArgument(found->first + " must be true or false"));
        }
        flag.is_on = flag.is_on || text == "true";
      } else if (flag.is_given()) {
        config.values.erase(found);
      } else {
        flag.text = text;
      }
    }
  }
  return config;
}

Status SetNodeOptions(const OptionTable& table, const FlagValues& flags) {
  const auto has = [&](const char* name) { return flags.at(name).is_given(); };
  if (!has("data") || (!has("members") && !has("listen"))) {
    return Status::InvalidArgument(
        std::string(!has("data") ? "no data directory; pass --data DIR"
                                 : "no address; pass --listen HOST:PORT or --members") +
        ", or set it in the --config file (see `kvfsd --help`)");
  }
  if (has("members") && !has("node-id")) {
    return Status::InvalidArgument(
        "--node-id is required with --members, to select this node's entry");
  }
  for (const OptionGroup& group : table) {
    for (const OptionRow& row : group.rows) {
      if (const FlagValue& flag = flags.at(std::string(row.name)); flag.is_given()) {
        KVFS_RETURN_IF_ERROR(row.set(flag.text).Annotate(FlagOf(row)));
      }
    }
  }
  return Status::Ok();
}

}  // namespace

void AddNodeFlags(CLI::App* app, FlagValues* flags) {
  NodeServiceOptions unused;
  for (const OptionGroup& group : NodeOptionTable(&unused)) {
    AddFlags(group, app, flags);
  }
}

Result<NodeServiceOptions> ReadNodeOptions(FlagValues flags, const std::string& config_file) {
  NodeServiceOptions options;
  const OptionTable table = NodeOptionTable(&options);
  Config config;
  if (!config_file.empty()) {
    KVFS_ASSIGN_OR_RETURN(config, TakeConfig(config_file, table, &flags));
  }
  Status status = SetNodeOptions(table, flags);
  status = status.ok() ? CheckNodeServiceOptions(options) : status;
  if (!status.ok()) {
    return config.Locate(status);
  }
  return options;
}

}  // namespace kvfs::tools
