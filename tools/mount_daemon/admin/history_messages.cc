#include "tools/mount_daemon/admin/history_messages.h"

#include <sys/stat.h>

#include <algorithm>
#include <cctype>
#include <cstring>

#include "tools/common/cli/printable.h"

namespace kvfs::tools {
namespace {

std::string InLowerCase(std::string word) {
  std::ranges::transform(word, word.begin(),
                         [](char c) { return static_cast<char>(std::tolower(c)); });
  return word;
}

}  // namespace

std::string NameOfAuthor(uint64_t author, const MachineNames& names) {
  const auto found = names.find(author);
  return found != names.end() ? found->second : "machine " + std::to_string(author);
}

std::string WhyNotRestored(fs::Errno error, const std::string& author) {
  namespace history = fs::history;
  const std::string elsewhere = "; " + Printable(author) + " has it, so run the undo there";
  switch (error.value()) {
    case ENODATA:
      return author.empty() ? "history has no version of that time"
                            : "this machine lacks the content of that version" + elsewhere;
    case history::kNeverArrived.value():
      return "the version before this step never arrived here" + elsewhere;
    case history::kInTheWay.value():
      return "another file is in the way";
    case history::kXattrsNotKept.value():
      return "its extended attributes were too large to keep";
    case EBUSY:
    case ESTALE:
    case ENOTEMPTY:
    case history::kNotConfirmed.value():
      return "it changed during the rewind";
    case history::kHasOtherChanges.value():
      return "it has other changes too, so it stays as it is";
    case history::kBeingWritten.value():
      return "a program is still writing it, so it stays as it is";
    case history::kWouldBeShared.value():
      return "its name is machine-local now, and the undo would share it; `kvfs rewind --to` "
             "copies the earlier version";
    case history::kLocalFilesLeft.value():
      return "it has been removed since, so only some of its machine-local files are back; "
             "`kvfs rewind` brings back all";
    case history::kNoSuchStep.value():
      return "history has no such change to undo; `kvfs history` lists the steps";
    case EOPNOTSUPP:
      return "a cluster of servers can copy its past only within the mount; name a path there";
    case ETXTBSY:
      return "a program has it open";
    case EINTR:
      return "the rewind was interrupted";
    case ENOENT:
      return "it did not exist at that time; `kvfs history` lists its versions";
    case ENOTDIR:
      return "a file is in the place of a directory on the way to it";
    default:
      return std::strerror(error.value());
  }
}

Status InUseError(const fs::history::FileInUse& file) {
  const std::string user = !file.machine.has_value() ? "open on this machine"
                           : file.machine->empty()   ? "locked on another machine"
                                                     : "locked on " + Printable(*file.machine);
  return Status::Busy(Printable(file.path.substr(1)) + " is " + user +
                      ", and the rewind would replace what that program uses. Nothing was changed. "
                      "Close the program, name a longer path, or use `kvfs rewind --to`");
}

admin::HistoryItem ItemOf(const fs::pb::MomentReply::Version& version, const MachineNames& names) {
  using fs::history::Entry;
  const Entry& entry = version.entry();
  admin::HistoryItem item;
  item.set_path(version.path());
  item.set_what(InLowerCase(Entry::Cause_Name(entry.cause())));
  item.set_is_save(!S_ISDIR(entry.mode()) &&
                   (version.is_name_reused() || entry.cause() == Entry::REPLACED ||
                    entry.cause() == Entry::WRITTEN || entry.cause() == Entry::TRUNCATED));
  item.set_mode(entry.mode());
  item.set_size(entry.size());
  item.set_since(entry.since());
  item.set_until(entry.until());
  item.set_machine(entry.machine().empty() ? NameOfAuthor(version.author(), names)
                                           : entry.machine());
  return item;
}

admin::HistoryItem ItemOf(const fs::pb::PathChange& change, const MachineNames& names) {
  admin::HistoryItem item;
  item.set_path(change.path());
  item.set_to(change.to());
  item.set_what(InLowerCase(fs::pb::PathChange::Kind_Name(change.kind())));
  item.set_mode(change.mode());
  item.set_until(change.wall_at());
  item.set_has_grown(change.has_grown());
  item.set_machine(NameOfAuthor(change.author(), names));
  return item;
}

admin::HistoryItem ItemOf(const fs::history::RewindAction& action) {
  using Kind = fs::history::RewindAction::Kind;
  admin::HistoryItem item;
  item.set_path(action.path);
  item.set_what(action.kind == Kind::kRestored ? "restored"
                : action.error.ok()            ? "removed"
                                               : "failed");
  if (action.version != nullptr) {
    item.set_mode(action.version->source.record.mode());
    item.set_size(action.version->source.record.size());
    item.set_since(action.version->since);
    item.set_is_inexact(!action.version->is_exact);
    item.set_replaces(action.displaced != nullptr);
  } else if (action.kind == Kind::kRestored) {
    item.set_mode(action.is_new_directory ? S_IFDIR : S_IFREG);
  }
  return item;
}

admin::HistoryStep StepMessageOf(const fs::pb::StepSummary& step, const MachineNames& names) {
  admin::HistoryStep message;
  message.set_id(step.id());
  message.set_is_foreign(step.author() != 0);
  message.set_first(step.wall_first());
  message.set_last(step.wall_last());
  message.set_machine(NameOfAuthor(step.author(), names));
  message.set_program(step.program());
  message.set_undoes(step.undoes());
  message.set_count(step.count());
  message.set_count_below(step.count_below());
  message.set_is_running(step.is_running());
  message.set_is_undone(step.is_undone());
  message.set_lacks_version(step.lacks_version());
  for (const fs::pb::PathChange& change : step.changes()) {
    *message.add_changes() = ItemOf(change, names);
  }
  return message;
}

admin::HistoryStep StepMessageOf(const fs::pb::RecentStep& step, const MachineNames& names) {
  admin::HistoryStep message;
  message.set_id(step.id());
  message.set_is_foreign(step.author() != 0);
  message.set_machine(NameOfAuthor(step.author(), names));
  message.set_program(step.program());
  message.set_displaced(step.displaced());
  message.set_is_running(!step.has_ended());
  return message;
}

admin::HistoryStep::Minor MinorOf(fs::history::MinorChange change) {
  using fs::history::MinorChange;
  switch (change) {
    case MinorChange::kRefreshedIndex:
      return admin::HistoryStep::REFRESHED_INDEX;
    case MinorChange::kUnchangedSave:
      return admin::HistoryStep::UNCHANGED_SAVE;
    case MinorChange::kSessionFile:
      return admin::HistoryStep::SESSION_FILE;
    case MinorChange::kAppendedLines:
      return admin::HistoryStep::APPENDED_LINES;
    case MinorChange::kNewLocalFiles:
      return admin::HistoryStep::NEW_LOCAL_FILES;
    case MinorChange::kNone:
      break;
  }
  return admin::HistoryStep::NONE;
}

}  // namespace kvfs::tools
