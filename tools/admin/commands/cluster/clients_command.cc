#include "tools/admin/commands/cluster/clients_command.h"

#include <algorithm>
#include <format>
#include <map>
#include <string>
#include <vector>

#include "tools/admin/check/held_locks.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/every_node.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/table.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::tools {
namespace {

struct ClientsListing {
  nlohmann::json objects = nlohmann::json::array();
  std::vector<std::vector<std::string>> rows;
};

// The upper half of a client's number is derived from its key.
uint64_t KeyPartOf(uint64_t client) { return client >> 32; }

// Returns the keys' names, or else their first digits. A cluster without keys has none.
std::map<uint64_t, std::string> NameClientKeys(Asker* asker) {
  constexpr size_t kShownDigits = 16;
  std::map<uint64_t, std::string> names;
  ops::AdminRequest request;
  request.mutable_keys();
  const auto response = asker->Ask(request);
  if (!response.ok()) {
    return names;
  }
  for (const admin::Key& key : response->keys().keys()) {
    transport::PublicKey bytes{};
    std::copy_n(key.public_key().begin(), std::min(bytes.size(), key.public_key().size()),
                bytes.begin());
    names[KeyPartOf(transport::ClientNumber(bytes, 0))] =
        key.name().empty() ? ToHex(key.public_key()).substr(0, kShownDigits) : key.name();
  }
  return names;
}

ClientsListing ListClients(const std::vector<NodeAnswer>& answers,
                           std::map<uint64_t, std::string> names) {
  std::map<uint64_t, admin::ClientUse> clients;
  for (const NodeAnswer& answer : answers) {
    if (!answer.response.ok()) {
      continue;
    }
    for (const admin::ClientUse& use : answer.response->clients().clients()) {
      const auto [known, is_new] = clients.try_emplace(use.client(), use);
      if (!is_new) {
        known->second.set_requests(known->second.requests() + use.requests());
        known->second.set_idle_millis(std::min(known->second.idle_millis(), use.idle_millis()));
      }
    }
  }
  ClientsListing listing;
  for (const auto& [number, use] : clients) {
    const std::string id = std::format("{:016x}", number);
    const std::string& key = names[KeyPartOf(number)];
    listing.objects.push_back({{"client", id},
                               {"key", key},
                               {"requests", use.requests()},
                               {"idle_millis", use.idle_millis()}});
    listing.rows.push_back({id, key.empty() ? "-" : Printable(key), std::to_string(use.requests()),
                            std::to_string(use.idle_millis() / 1000) + " s"});
  }
  return listing;
}

void AddLockRows(const LockedPath& file, ClientsListing* listing) {
  for (const auto& [id, session] : file.record.sessions) {
    const std::string machine = session.machine.empty() ? "?" : Printable(session.machine);
    if (session.keeps) {
      listing->objects.push_back(
          {{"path", file.path}, {"machine", session.machine}, {"kind", "kept"}});
      listing->rows.push_back({machine, "-", "kept", "-", "-", Printable(file.path)});
      continue;
    }
    for (const fs::FileLock& lock : file.record.locks.locks()) {
      if (lock.owner.session != id) {
        continue;
      }
      const std::string kind = lock.owner.kind == fs::LockKind::kFlock ? "flock" : "posix";
      const std::string last = lock.last == fs::kLastByte ? "end" : std::to_string(lock.last);
      listing->objects.push_back({{"path", file.path},
                                  {"machine", session.machine},
                                  {"kind", kind},
                                  {"pid", lock.pid},
                                  {"exclusive", lock.exclusive},
                                  {"begin", lock.begin},
                                  {"last", lock.last}});
      listing->rows.push_back({machine, std::to_string(lock.pid), kind,
                               lock.exclusive ? "write" : "read",
                               std::to_string(lock.begin) + "-" + last, Printable(file.path)});
    }
  }
}

std::string LockRowsText(const ClientsListing& locks) {
  if (locks.rows.empty()) {
    return "no file is locked\n";
  }
  return FormatTable({"MACHINE", "PID", "KIND", "MODE", "BYTES", "PATH"}, locks.rows) +
         "\nkept = one mount alone uses the file's locks, and records none until another asks\n";
}

}  // namespace

Result<int> ClientsCommand(const AdminFlags& flags, bool skips_locks) {
  KVFS_ASSIGN_OR_RETURN(const AdminFlags cluster, WithCluster(flags));
  if (!skips_locks && cluster.peer.empty()) {
    return Status::InvalidArgument(
        "listing the locks needs a network connection to the cluster; name a node with --peer "
        "HOST:PORT, or pass --skip-locks");
  }
  KVFS_ASSIGN_OR_RETURN(const auto asker, Asker::Open(cluster));
  ops::AdminRequest request;
  request.mutable_clients();
  KVFS_ASSIGN_OR_RETURN(const auto answers, AskEveryNode(asker.get(), request));
  const auto has_answered = [](const NodeAnswer& answer) { return answer.response.ok(); };
  if (!answers.empty() && std::ranges::none_of(answers, has_answered)) {
    return answers.front().response.error();
  }
  const ClientsListing clients = ListClients(answers, NameClientKeys(asker.get()));
  nlohmann::json result = {{"clients", clients.objects}, {"silent", nlohmann::json::array()}};
  std::string text = clients.rows.empty()
                         ? "no client has sent a request in the last 10 minutes\n"
                         : FormatTable({"CLIENT", "KEY", "REQUESTS", "IDLE"}, clients.rows);
  for (const NodeAnswer& answer : answers) {
    if (!answer.response.ok()) {
      result["silent"].push_back(answer.node);
      text += "node " + std::to_string(answer.node) +
              " was not asked: " + Printable(answer.response.error().message()) + "\n";
    }
  }
  if (!skips_locks) {
    KVFS_ASSIGN_OR_RETURN(const std::vector<LockedPath> files, FindHeldLocks(cluster));
    ClientsListing locks;
    for (const LockedPath& file : files) {
      AddLockRows(file, &locks);
    }
    result["locks"] = locks.objects;
    text += "\n" + LockRowsText(locks);
  }
  if (flags.json) {
    PrintJson(result);
  } else {
    PrintText(text);
  }
  return std::ranges::all_of(answers, has_answered) ? kExitOk : kExitProblems;
}

}  // namespace kvfs::tools
