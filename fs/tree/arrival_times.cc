#include "fs/tree/arrival_times.h"

#include <map>

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"

namespace kvfs::fs::derive {
namespace {

// The two items whose later mtime a directory shows.
struct ShownTimes {
  pb::Inode record;
  pb::DirectoryTimes times;

  pb::Time mtime() const {
    pb::Time later = record.mtime();
    JoinTime(&later, times.mtime());
    return later;
  }
};

// Returns nullopt if the directory is not shown.
std::optional<ShownTimes> ParseShownTimes(const std::optional<Bytes>& self,
                                          const std::optional<Bytes>& times) {
  ShownTimes shown;
  if (!self.has_value() || !shown.record.ParseFromString(*self) ||
      !shown.times.ParseFromString(times.value_or(Bytes()))) {
    return std::nullopt;
  }
  return shown;
}

// A program does not trust an mtime of the present second, so within that any change will do.
bool IsNoticeable(const pb::Time& before, const pb::Time& after, TimeSpec now) {
  const bool differs = after.seconds() != before.seconds() || after.nanos() != before.nanos();
  return after.seconds() > before.seconds() || (differs && after.seconds() == now.seconds);
}

pb::DirectoryTimes TimesToShow(const ShownTimes& before, const ShownTimes& derived,
                               bool entries_differ, std::optional<TimeSpec> arrival) {
  const bool has_later_change = derived.times.mtime().set_at() > before.times.mtime().set_at();
  ShownTimes after = derived;
  // The item may hold the time of an earlier arrival, which no fact has, and must not go back.
  if (!has_later_change) {
    after.times = before.times;
  }
  if (!arrival.has_value() || !(entries_differ || has_later_change) ||
      IsNoticeable(before.mtime(), after.mtime(), *arrival)) {
    return after.times;
  }
  // It outranks what has been set so far, and nothing that is set later.
  const client::HybridTime set_at =
      std::max(after.times.mtime().set_at(), after.record.mtime().set_at() + 1);
  SetTime(after.times.mutable_mtime(), *arrival, set_at);
  SetTime(after.times.mutable_ctime(), *arrival,
          std::max(set_at, after.record.ctime().set_at() + 1));
  return after.times;
}

}  // namespace

void ShowArrivalTimes(std::optional<TimeSpec> arrival, Workspace* workspace) {
  std::map<Ino, bool> directories;  // with whether their entries differ
  for (const auto& [name, value] : workspace->changed_items()) {
    const bool is_entry = name.second.starts_with(keys::DentryPrefix());
    const std::optional<Ino> directory = keys::HomeOfPk(name.first);
    if (directory.has_value() && (is_entry || name.second == keys::Times())) {
      directories[*directory] |= is_entry;
    }
  }
  for (const auto& [directory, entries_differ] : directories) {
    const ItemName self = ItemOf(directory, keys::Self());
    const ItemName times = ItemOf(directory, keys::Times());
    const auto before = ParseShownTimes(workspace->ItemBefore(self), workspace->ItemBefore(times));
    const auto derived = ParseShownTimes(workspace->Item(self), workspace->Item(times));
    // A snapshot has the times of its original.
    if (before.has_value() && derived.has_value() && !derived->record.is_frozen()) {
      const pb::DirectoryTimes shown = TimesToShow(*before, *derived, entries_differ, arrival);
      if (shown.has_mtime()) {
        workspace->SetItem(times, EncodeTimes(shown));
      }
    }
  }
}

}  // namespace kvfs::fs::derive
