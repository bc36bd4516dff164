#include "tools/admin/commands/files/resolve_command.h"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "kvcore/base/hash.h"
#include "kvcore/base/plural.h"
#include "tools/admin/commands/files/conflicts_command.h"
#include "tools/admin/conflicts/conflict_items.h"
#include "tools/admin/conflicts/discard.h"
#include "tools/admin/conflicts/git_command.h"
#include "tools/admin/conflicts/git_directory.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/connect/mount_queries.h"
#include "tools/admin/connect/writable.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/confirm.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

constexpr int kMaxListedConflicts = 1000;  // in one reply
constexpr size_t kMaxOfferedSides = 9;

Result<admin::ConflictsResponse> OpenConflictsAt(const MountedPath& place) {
  const std::string inside = place.path == place.mountpoint ? "" : PathInMount(place.path);
  KVFS_ASSIGN_OR_RETURN(const auto response,
                        Ask(place.data_directory, OpenConflictsRequest(inside)));
  if (response.conflicts().conflicts().empty()) {
    KVFS_RETURN_IF_ERROR(StoreOfFile(place.path).status());  // a typo must not say "no conflicts"
  }
  return response.conflicts();
}

// Has the daemon put the present into history, with the edits of the last seconds.
Status AnnounceSettling(const std::string& data_directory) {
  ops::AdminRequest request;
  request.mutable_conflicts()->set_begins_settling(true);
  return Ask(data_directory, request).status();
}

// Says so, and returns true, if the choice may remove a version that no history will keep.
bool WarnIfFinal(const std::string& data_directory, ResolveChoice choice) {
  const bool may_drop_version = choice == ResolveChoice::kNewest ||
                                choice == ResolveChoice::kKeep || choice == ResolveChoice::kNone;
  if (!may_drop_version) {
    return false;
  }
  ops::AdminRequest request;
  request.mutable_history()->set_action(admin::HistoryRequest::LIST);
  request.mutable_history()->set_omits_versions(true);
  // A mount whose key is limited to a subtree has no history, and refuses the request.
  const auto response = Ask(data_directory, request);
  if (response.ok() && response->history().status().keep_micros() > 0) {
    return false;
  }
  PrintError("warning",
             "this mount keeps no history, so removing a version cannot be undone; --keep-both "
             "removes none");
  return true;
}

// What is done to one item.
struct Decision {
  ResolveChoice choice = ResolveChoice::kNone;
  std::string path{};  // the item's, or the side to keep
};

struct ChoiceWords {
  const char* action;  // for programs
  const char* done;
};

ChoiceWords WordsFor(ResolveChoice choice) {
  switch (choice) {
    case ResolveChoice::kNewest:
      return {.action = "newest", .done = "kept the newest version of"};
    case ResolveChoice::kKeep:
      return {.action = "keep", .done = "kept the chosen version of"};
    case ResolveChoice::kGit:
      return {.action = "git", .done = "repaired"};
    case ResolveChoice::kMerge:
      return {.action = "merge", .done = "merged"};
    default:
      return {.action = "keep-both", .done = "kept all versions of"};
  }
}

// Returns why a choice does not fit an item, or nothing.
std::string WhyNotFor(const ConflictItem& item, ResolveChoice choice) {
  const bool is_repository = item.type == ConflictItem::Type::kRepository;
  if (is_repository && choice != ResolveChoice::kGit) {
    return "it is a git repository; pass --git";
  }
  if (!is_repository && choice == ResolveChoice::kGit) {
    return "it is not one of git's own files";
  }
  if (item.type == ConflictItem::Type::kOther &&
      (choice == ResolveChoice::kMerge || choice == ResolveChoice::kKeep)) {
    return "it has no second version; --keep-both takes it off the list";
  }
  return "";
}

// Returns a word that changes with any version of the items.
std::string PlanOf(std::span<const ConflictItem> items) {
  constexpr size_t kPlanBytes = 8;
  std::string stamps;
  for (const ConflictItem& item : items) {
    stamps += item.path + '\0' + std::to_string(item.conflicts);
    for (const ConflictSide& side : item.sides) {
      // The latest commits of a database are in its log.
      for (const std::string& path : {side.path, side.path + "-wal"}) {
        const Result<StampedFile> file = StampFile(path);
        if (file.ok() && (path == side.path || file->stamp.size() > 0)) {
          stamps += path + '\0' + file->stamp.SerializeAsString();
        }
      }
    }
  }
  return ToHex(AsBytes(Sha256(stamps)).substr(0, kPlanBytes));
}

// Shows an item and asks. Returns nullopt if the user quits.
std::optional<Decision> AskAbout(const ConflictItem& item) {
  PrintLine("");
  if (item.sides.empty()) {
    PrintText(ConflictItemText(item));
    const bool is_repository = item.type == ConflictItem::Type::kRepository;
    const std::optional<char> key =
        AskForKey(is_repository ? "Put the commits of all sides on branches? [y]es, [s]kip, [q]uit:"
                                : "Take it off the list? [y]es, [s]kip, [q]uit:",
                  "ysnq");
    if (key.value_or('q') == 'q') {
      return std::nullopt;
    }
    const ResolveChoice agreed = is_repository ? ResolveChoice::kGit : ResolveChoice::kKeepBoth;
    return Decision{.choice = key == 'y' ? agreed : ResolveChoice::kNone, .path = item.path};
  }
  if (const Result<int> shown = DiffCommand(item.path); !shown.ok()) {
    PrintLine(shown.status().message());
  }
  std::string keys = "bmsq";
  const size_t offered = std::min(item.sides.size(), kMaxOfferedSides);
  for (size_t i = 0; i < offered; ++i) {
    keys += std::to_string(i + 1);
    PrintText("[" + std::to_string(i + 1) + "] " + ConflictSideText(item.sides[i]) + "\n");
  }
  const std::string question =
      "Keep [1-" + std::to_string(offered) + "], keep [b]oth, [m]erge, [s]kip, [q]uit:";
  switch (const char key = AskForKey(question, keys).value_or('q')) {
    case 'q':
      return std::nullopt;
    case 's':
      return Decision();
    case 'b':
      return Decision{.choice = ResolveChoice::kKeepBoth, .path = item.path};
    case 'm':
      return Decision{.choice = ResolveChoice::kMerge, .path = item.path};
    default:
      return Decision{.choice = ResolveChoice::kKeep, .path = item.sides[key - '1'].path};
  }
}

// Settles items one by one, and reports each. A refusal concerns only its item.
class ItemResolver {
 public:
  ItemResolver(ResolveFlags flags, std::string plan)
      : flags_(std::move(flags)), plan_(std::move(plan)) {}

  void Apply(const ConflictItem& item, const Decision& decision) {
    if (const std::string reason = WhyNotFor(item, decision.choice); !reason.empty()) {
      Leave(item.path, reason);
      return;
    }
    const Result<std::vector<std::string>> removed = Settle(decision);
    if (!removed.ok()) {
      Leave(item.path, removed.status().message());
      return;
    }
    const ChoiceWords words = WordsFor(decision.choice);
    resolved_.push_back({{"path", item.path}, {"action", words.action}, {"removed", *removed}});
    if (!flags_.json && (decision.choice != ResolveChoice::kGit || flags_.dry_run)) {
      PrintLine(std::string(words.done) + " " + ShellWord(item.path));
      for (const std::string& copy : *removed) {
        PrintLine("removed " + ShellWord(copy));
      }
    }
  }

  void AskAndApply(const std::vector<ConflictItem>& items, const std::string& data_directory) {
    bool has_quit = false;
    for (const ConflictItem& item : items) {
      std::optional<Decision> decision;
      for (bool asks = !has_quit; asks;) {
        const std::string shown = PlanOf({&item, 1});
        decision = AskAbout(item);
        asks = decision.has_value() && decision->choice != ResolveChoice::kNone &&
               PlanOf({&item, 1}) != shown;
        if (asks) {
          PrintLine("It has changed since it was shown, so nothing was done.");
        }
      }
      has_quit = !decision.has_value();
      if (has_quit || decision->choice == ResolveChoice::kNone) {
        Leave(item.path, "skipped");
      } else if (const Status ready =
                     flags_.dry_run ? Status::Ok() : AnnounceSettling(data_directory);
                 !ready.ok()) {
        Leave(item.path, ready.message());
      } else {
        Apply(item, *decision);
      }
    }
  }

  void Leave(const std::string& path, const std::string& reason) {
    left_.emplace_back(path, reason);
  }

  void RefuseOutdated(const std::string& path) {
    is_outdated_ = true;
    Leave(path, "it has changed since it was shown, so nothing was done; look at it again");
  }

  // Prints what is left, and returns the exit code.
  int Finish() const {
    nlohmann::json left = nlohmann::json::array();
    for (const auto& [path, reason] : left_) {
      left.push_back({{"path", path}, {"reason", reason}});
      if (!flags_.json) {
        PrintLine("NOT RESOLVED " + ShellWord(path) + ": " + reason);
      }
    }
    if (flags_.json) {
      PrintJson({{"resolved", resolved_},
                 {"left", left},
                 {"is_dry_run", flags_.dry_run},
                 {"plan", plan_},
                 {"is_outdated", is_outdated_}});
    } else if (left_.empty() && resolved_.empty()) {
      PrintLine("no conflicts");
    } else {
      PrintLine(std::to_string(resolved_.size()) + " resolved, " + std::to_string(left_.size()) +
                " left." + (flags_.dry_run ? " This was a dry run; nothing has changed." : ""));
    }
    return left_.empty() && !has_markers_ ? kExitOk : kExitProblems;
  }

 private:
  // Returns the copies that it has removed.
  Result<std::vector<std::string>> Settle(const Decision& decision) {
    if (decision.choice == ResolveChoice::kGit) {
      KVFS_ASSIGN_OR_RETURN(const std::string directory, FindGitDirectory(decision.path));
      KVFS_ASSIGN_OR_RETURN(const GitRepair repair, RepairRepository(directory, flags_.dry_run));
      if (!flags_.json && !flags_.dry_run) {
        PrintRepair(decision.path, repair);
      }
      return repair.removed;
    }
    if (decision.choice == ResolveChoice::kNewest || decision.choice == ResolveChoice::kKeepBoth) {
      const auto action = decision.choice == ResolveChoice::kNewest
                              ? admin::ConflictsRequest::NEWEST
                              : admin::ConflictsRequest::KEEP_BOTH;
      KVFS_ASSIGN_OR_RETURN(const Settlement settled,
                            SettleConflicts(decision.path, action, {.is_dry_run = flags_.dry_run}));
      return settled.removed;
    }
    MergeFlags how = flags_.merge;
    how.is_dry_run = flags_.dry_run;
    how.keeps_path = decision.choice == ResolveChoice::kKeep;
    if (flags_.choice == ResolveChoice::kNone && !how.keeps_path) {
      how.command = kLineMergeCommand;
    }
    KVFS_ASSIGN_OR_RETURN(const Merged merged, MergeVersions(decision.path, how));
    if (!merged.refusal.empty()) {
      return Status::InvalidArgument(merged.refusal);
    }
    if (merged.has_markers) {
      has_markers_ = true;
      PrintError("kvfs resolve", merged.path + ": edit the lines between <<<<<<< and >>>>>>>");
    }
    return merged.removed;
  }

  const ResolveFlags flags_;
  const std::string plan_;
  bool is_outdated_ = false;
  nlohmann::json resolved_ = nlohmann::json::array();
  std::vector<std::pair<std::string, std::string>> left_;
  bool has_markers_ = false;
};

// `--git` cannot read reftables, so their conflicts are settled file by file.
std::vector<ConflictItem> ItemsOnMount(admin::ConflictsResponse all,
                                       const std::string& mountpoint) {
  for (admin::Conflict& conflict : *all.mutable_conflicts()) {
    std::error_code unreadable;
    if (!conflict.repository().empty() &&
        std::filesystem::exists(mountpoint + conflict.repository() + "/reftable", unreadable)) {
      conflict.clear_repository();
    }
  }
  return ConflictItemsOf(all, mountpoint);
}

void PrintItems(const std::vector<ConflictItem>& items) {
  std::string text;
  for (const ConflictItem& item : items) {
    text += ConflictItemText(item);
  }
  PrintText(items.empty() ? "no conflicts\n" : text);
}

bool HasSideAt(const ConflictItem& item, const std::string& path) {
  return std::ranges::contains(item.sides, path, &ConflictSide::path);
}

}  // namespace

Result<int> ConflictItemsCommand(const std::string& path, uint32_t limit, bool json) {
  KVFS_ASSIGN_OR_RETURN(const MountedPath place,
                        path.empty() ? LocateMount("") : LocatePath(path, /*follows_link=*/false));
  KVFS_ASSIGN_OR_RETURN(const admin::ConflictsResponse all, OpenConflictsAt(place));
  std::vector<ConflictItem> items = ItemsOnMount(all, place.mountpoint);
  const bool has_more = items.size() > limit || all.conflicts_size() >= kMaxListedConflicts;
  items.resize(std::min<size_t>(items.size(), limit));
  if (json) {
    nlohmann::json out = ToJson(all);
    out["has_more"] = has_more;
    out["items"] = nlohmann::json::array();
    for (const ConflictItem& item : items) {
      out["items"].emplace_back(ConflictItemJson(item))["plan"] = PlanOf({&item, 1});
    }
    PrintJson(out);
    return kExitOk;
  }
  PrintItems(items);
  if (has_more) {
    PrintLine("There may be more.");
  }
  if (!items.empty()) {
    PrintLine("To settle them one by one: kvfs resolve " + ShellWord(place.path));
  }
  AdminFlags mounted;
  mounted.store = place.data_directory;
  KVFS_RETURN_IF_ERROR(PrintSides(all, mounted, place.mountpoint));
  return kExitOk;
}

Status PrepareToResolve(const ResolveFlags& flags) {
  const Result<MountedPath> place = LocatePath(flags.path, /*follows_link=*/false);
  if (!place.ok()) {
    return Status::Ok();
  }
  if (!flags.json) {
    WarnIfFinal(place->data_directory, flags.choice);
  }
  return AnnounceSettling(place->data_directory);
}

Result<int> ResolveCommand(const ResolveFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const MountedPath place, LocatePath(flags.path, /*follows_link=*/false));
  if (flags.choice == ResolveChoice::kDiff) {
    return DiffCommand(place.path);
  }
  if (flags.merge.prints) {
    return MergeCommand({}, place.path, flags.merge);
  }
  const bool only_lists = flags.choice == ResolveChoice::kNone && (flags.json || !CanAsk());
  if (!only_lists && !flags.dry_run) {
    KVFS_RETURN_IF_ERROR(CheckMountIsWritable(place.mountpoint));
  }
  KVFS_ASSIGN_OR_RETURN(const admin::ConflictsResponse all, OpenConflictsAt(place));
  std::vector<ConflictItem> items = ItemsOnMount(all, place.mountpoint);
  if (flags.choice == ResolveChoice::kGit && FindGitDirectory(place.path).ok()) {
    // It may be a linked worktree, or have copies that no list has.
    items.assign(1, {.path = place.path, .type = ConflictItem::Type::kRepository});
  }
  if (flags.choice == ResolveChoice::kKeep) {
    std::erase_if(items, [&](const ConflictItem& item) { return !HasSideAt(item, place.path); });
    if (items.empty()) {
      return Status::InvalidArgument("--keep needs the version to keep, and " + place.path +
                                     " is none; `kvfs conflicts` lists them");
    }
    items.resize(1);
  }
  const std::string plan = PlanOf(items);
  bool is_outdated = !flags.plan.empty() && flags.plan != plan;
  if (!only_lists && !items.empty() && !is_outdated) {
    const bool is_final = WarnIfFinal(place.data_directory, flags.choice);
    // Without a choice, the command asks about each item anyway.
    const bool asks =
        is_final && flags.choice != ResolveChoice::kNone && !flags.dry_run && !flags.json;
    if (asks && CanAsk()) {
      PrintItems(items);
      if (!Confirm("Remove the other versions?", /*default_answer=*/false)) {
        return Status::InvalidArgument("you have declined; nothing was changed");
      }
      is_outdated = PlanOf(items) != plan;
    }
  }
  ItemResolver resolver(flags, plan);
  if (is_outdated) {
    resolver.RefuseOutdated(place.path);
    return resolver.Finish();
  }
  if (flags.choice != ResolveChoice::kNone) {
    if (!flags.dry_run && !items.empty()) {
      KVFS_RETURN_IF_ERROR(AnnounceSettling(place.data_directory));
    }
    for (const ConflictItem& item : items) {
      resolver.Apply(item, {.choice = flags.choice,
                            .path = HasSideAt(item, place.path) ? place.path : item.path});
    }
  } else if (flags.json) {
    for (const ConflictItem& item : items) {
      resolver.Leave(item.path, "no choice was given");
    }
  } else if (CanAsk()) {
    resolver.AskAndApply(items, place.data_directory);
  } else {
    PrintItems(items);
    return items.empty() ? kExitOk : kExitProblems;
  }
  if (all.conflicts_size() >= kMaxListedConflicts) {
    resolver.Leave(place.path, "there may be more conflicts; run the command again");
  }
  // The common ancestors of copies that were deleted by hand still take space.
  if (flags.choice == ResolveChoice::kKeepBoth && items.empty() && !flags.dry_run) {
    KVFS_RETURN_IF_ERROR(
        SettleConflicts(place.path, admin::ConflictsRequest::KEEP_BOTH, {.descends = true})
            .status());
  }
  return resolver.Finish();
}

}  // namespace kvfs::tools
