#include "tools/mount/remove_everywhere.h"

#include <algorithm>
#include <vector>

#include "tools/admin/commands/files/vault_visit.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/confirm.h"
#include "tools/common/os/process.h"
#include "tools/mount/folder_keys.h"
#include "tools/mount_daemon/options/run_record.h"
#include "tools/mount_daemon/options/settings.h"
#include "tools/mount_daemon/options/store_places.h"

namespace kvfs::tools {
namespace {

constexpr char kRemoveProgram[] = "kvfs remove";

// Of a removed machine's files in a vault, only those count that another machine has read.
void ReadVaultsBeforeRemoval(const std::string& store) {
  constexpr double kVisitSeconds = 60;
  if (const auto visits = VisitVaults(store, kVisitSeconds);
      !visits.ok() || !visits->are_complete) {
    PrintError(
        kRemoveProgram,
        "a vault could not be read first, so the machine's latest changes there may be left out");
  }
}

// A member of another folder that is, or may be, the removed machine.
struct Sighting {
  std::string folder;
  admin::Key key;
  bool is_same = false;  // by its identity, and not only by its name
};

// Returns the one machine that the user's word means, or nullopt.
template <typename Keys>
std::optional<admin::Key> KeyCalled(const Keys& keys, const std::string& word) {
  const auto is_meant = [&word](const admin::Key& key) {
    return key.node_id() != 0 && (word == key.name() || word == std::to_string(key.node_id()));
  };
  if (std::ranges::count_if(keys, is_meant) != 1) {
    return std::nullopt;
  }
  return *std::ranges::find_if(keys, is_meant);
}

// An identity that two members of one folder have may be that of a disk image, and proves nothing.
// A read-only member can claim any identity, so it casts no doubt on that of a writer.
bool IsTelling(const admin::Key& member, const admin::KeysResponse& keys) {
  const auto casts_doubt = [&member](const admin::Key& other) {
    return other.node_id() != member.node_id() && other.machine() == member.machine() &&
           (member.read_only() || !other.read_only());
  };
  return member.machine() != 0 && std::ranges::none_of(keys.keys(), casts_doubt);
}

// `is_telling`: the identity of `lost` is so in the folder from which it was removed.
void AddSightings(const std::string& folder, const FolderKeys& members, const admin::Key& lost,
                  bool is_telling, std::vector<Sighting>* sightings) {
  for (const admin::Key& key : members.keys.keys()) {
    if (key.node_id() == 0 || key.node_id() == members.own_node) {
      continue;
    }
    const bool has_identity = lost.machine() != 0 && key.machine() == lost.machine();
    // Another identity is no proof either: a new host name reaches each folder at its next mount.
    const bool has_name = !lost.name().empty() && key.name() == lost.name();
    // Otherwise a read-only member could have a writer removed, by claiming its identity.
    const bool is_credible = !lost.read_only() || key.read_only();
    if (has_identity || has_name) {
      sightings->push_back(
          {.folder = folder,
           .key = key,
           .is_same = has_identity && is_credible && is_telling && IsTelling(key, members.keys)});
    }
  }
}

std::string CommandFor(const Sighting& sighting, bool force) {
  return std::string("`kvfs remove ") + (force ? "--force " : "") +
         (sighting.key.name().empty() ? std::to_string(sighting.key.node_id())
                                      : ShellWord(sighting.key.name())) +
         " " + ShellWord(sighting.folder) + "`";
}

class OtherFolders {
 public:
  OtherFolders(bool is_json, bool force, bool all) : is_json_(is_json), force_(force), all_(all) {}

  void Visit(const admin::Key& lost, bool is_telling, const std::string& own_store) {
    std::vector<Sighting> sightings;
    for (const std::string& folder : OwnMountPoints()) {
      const Result<std::string> store = StoreOfFile(folder);
      if (store.ok() && *store == own_store) {
        continue;
      }
      const Result<FolderKeys> members = store.ok() ? AskForKeys(*store) : store.status();
      if (members.ok()) {
        AddSightings(folder, *members, lost, is_telling, &sightings);
      } else {
        Fail(folder + " was not checked for the machine: " + members.status().message());
      }
    }
    for (const Sighting& sighting : sightings) {
      const bool is_removed = Treat(sighting);
      report_.push_back({{"mountpoint", sighting.folder},
                         {"node_id", sighting.key.node_id()},
                         {"name", sighting.key.name()},
                         {"is_same_machine", sighting.is_same},
                         {"removed", is_removed}});
    }
    NameUnmounted();
  }

  const nlohmann::json& report() const { return report_; }
  int exit_code() const { return exit_code_; }

 private:
  void Fail(const std::string& message) {
    std::fflush(stdout);
    PrintError(kRemoveProgram, message);
    exit_code_ = all_ || has_agreed_ ? kExitProblems : exit_code_;
  }

  // Returns whether it has removed the member.
  bool Treat(const Sighting& sighting) {
    std::fflush(stdout);
    const std::string label = MachineLabel(sighting.key.node_id(), sighting.key.name());
    if (!sighting.is_same) {
      PrintError(kRemoveProgram, sighting.folder + " has " + label +
                                     ", which may be another machine; if it is the same one, run " +
                                     CommandFor(sighting, force_));
      return false;
    }
    const std::string finding = sighting.folder + " has the same machine, as " + label;
    const bool asks = !all_ && !is_json_ && CanAsk();
    has_agreed_ = asks && Confirm(finding + ". Remove it there too?", true);
    if (!all_ && !has_agreed_) {
      PrintError(kRemoveProgram, finding + ", which goes on receiving its files; run " +
                                     CommandFor(sighting, force_) + ", or add --all");
      return false;
    }
    if (!is_json_) {
      PrintLine("");
      PrintLine(sighting.folder + ":");
    }
    if (const Result<std::string> store = StoreOfFile(sighting.folder); store.ok()) {
      ReadVaultsBeforeRemoval(*store);
    }
    AdminFlags there;
    there.store = sighting.folder;
    there.json = is_json_;
    JsonCollector unused;  // the report has its own entry
    const Result<int> removed =
        RemoveCommand(there, {.machine = std::to_string(sighting.key.node_id()), .force = force_});
    if (!removed.ok()) {
      Fail("the machine stays in " + sighting.folder + ": " + removed.status().message());
    }
    return removed.ok();
  }

  static void NameUnmounted() {
    for (const std::string& store : PlacedStores()) {
      const std::optional<RunRecord> record = ReadRunRecord(store);
      const auto nodes = SavedNodes(store);
      if ((record.has_value() && record->DaemonLives()) || !nodes.ok() || nodes->empty()) {
        continue;
      }
      if (const std::optional<std::string> folder = FolderOfStore(store); folder.has_value()) {
        PrintError(kRemoveProgram, *folder +
                                       " is not mounted, and was not checked for the machine; "
                                       "mount it, and repeat this command with --all");
      }
    }
  }

  const bool is_json_;
  const bool force_;
  const bool all_;
  bool has_agreed_ = false;  // to the latest question
  nlohmann::json report_ = nlohmann::json::array();
  int exit_code_ = kExitOk;
};

}  // namespace

Result<int> RemoveEverywhere(const AdminFlags& flags, const RemoveFlags& remove, bool all) {
  if (remove.undo) {
    return RemoveCommand(flags, remove);
  }
  KVFS_ASSIGN_OR_RETURN(const std::string store, LocateStore(flags.store));
  const Result<FolderKeys> before = AskForKeys(store);  // the removal reports a failure better
  const admin::KeysResponse keys = before.ok() ? before->keys : admin::KeysResponse();
  const std::optional<admin::Key> member = KeyCalled(keys.keys(), remove.machine);
  const std::optional<admin::Key> lost =
      member ? member : KeyCalled(keys.removed(), remove.machine);
  if (member.has_value()) {
    ReadVaultsBeforeRemoval(store);
  }
  nlohmann::json report;
  {
    JsonCollector collector;
    const Result<int> removed = RemoveCommand(flags, remove);
    // A run without --all advises to add it, and by then the machine is gone from this folder.
    const bool is_repeated = all && !member.has_value() && lost.has_value() &&
                             removed.status().code() == Code::kNotFound;
    if (!removed.ok() && !is_repeated) {
      return removed.status();
    }
    report = collector.value();
    if (is_repeated && flags.json) {
      report = {{"node_id", lost->node_id()}, {"name", lost->name()}};
    } else if (is_repeated) {
      PrintLine(MachineLabel(lost->node_id(), lost->name()) + " is removed already");
    }
  }
  OtherFolders others(flags.json, remove.force, all);
  if (lost.has_value()) {
    others.Visit(*lost, IsTelling(*lost, keys), store);
  }
  if (flags.json) {
    report["other_folders"] = others.report();
    PrintJson(report);
  }
  return others.exit_code();
}

}  // namespace kvfs::tools
