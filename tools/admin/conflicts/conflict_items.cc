#include "tools/admin/conflicts/conflict_items.h"

#include <algorithm>
#include <array>
#include <map>
#include <string_view>
#include <utility>

#include "kvcore/base/plural.h"
#include "kvcore/versioning/hybrid_clock.h"
#include "tools/admin/conflicts/sides.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

using ItemType = ConflictItem::Type;

// It does not read the file, which a thin machine may lack.
bool LooksLikeDatabase(const admin::ConflictVersion& copy) {
  constexpr std::array<std::string_view, 3> kEndings{".db", ".sqlite", ".sqlite3"};
  return !copy.companions().empty() || std::ranges::any_of(kEndings, [&](std::string_view ending) {
    return copy.path().ends_with(ending);
  });
}

void AddSides(const admin::Conflict& conflict, const std::string& mountpoint, ConflictItem* item) {
  const auto side_of = [&](const admin::ConflictVersion& version) {
    return ConflictSide{.path = mountpoint + version.path(),
                        .machine = version.machine(),
                        .size = version.size(),
                        .wall_micros = versioning::MillisOf(version.time()) * 1000};
  };
  for (const admin::ConflictVersion& version : conflict.versions()) {
    const ConflictSide copy = side_of(version);
    if (!version.is_there() || copy.path == item->path ||
        std::ranges::contains(item->sides, copy.path, &ConflictSide::path)) {
      continue;
    }
    if (item->sides.empty()) {
      item->sides.push_back(side_of(conflict.versions(0)));
      item->type = ItemType::kFile;
    }
    item->sides.push_back(copy);
    if (LooksLikeDatabase(version)) {
      item->type = ItemType::kDatabase;
    }
  }
}

std::string WhatHappened(const std::string& kind) {
  static const std::map<std::string, std::string> kTexts{
      {"edit-and-delete", "changed on one machine and deleted on another; it was kept"},
      {"directories", "made on two machines; it has the entries of both"},
      {"moved-twice", "moved on two machines; the later move counts"},
      {"rescued", "its place was gone, so it was put here"},
      {"xattr", "two machines set an extended attribute; the later value counts"}};
  const auto found = kTexts.find(kind);
  return found != kTexts.end() ? found->second : "changed on two machines";
}

const char* NameOfType(ItemType type) {
  switch (type) {
    case ItemType::kFile:
      return "file";
    case ItemType::kDatabase:
      return "database";
    case ItemType::kRepository:
      return "repository";
    case ItemType::kOther:
      break;
  }
  return "other";
}

}  // namespace

std::vector<ConflictItem> ConflictItemsOf(const admin::ConflictsResponse& all,
                                          const std::string& mountpoint) {
  std::vector<ConflictItem> items;
  std::map<std::pair<std::string, bool>, size_t> indexes;
  for (const admin::Conflict& conflict : all.conflicts()) {
    const auto named = std::ranges::find_if(
        conflict.versions(), [](const admin::ConflictVersion& one) { return !one.path().empty(); });
    if (named == conflict.versions().end()) {
      continue;
    }
    const bool is_repository = !conflict.repository().empty();
    const std::string path =
        mountpoint + (is_repository ? TopOfRepository(conflict.repository()) : named->path());
    const auto [index, is_new] = indexes.try_emplace({path, is_repository}, items.size());
    if (is_new) {
      items.push_back({.path = path,
                       .type = is_repository ? ItemType::kRepository : ItemType::kOther,
                       .kind = conflict.kind()});
    }
    ConflictItem& item = items[index->second];
    ++item.conflicts;
    if (!is_repository && (conflict.kind() == "content" || conflict.kind() == "name")) {
      AddSides(conflict, mountpoint, &item);
    }
  }
  return items;
}

std::string ConflictSideText(const ConflictSide& side) {
  return Printable(ShellWord(side.path)) + "  (" +
         (side.machine.empty() ? "" : Printable(side.machine) + ", ") +
         FormatLocalTime(side.wall_micros) + ", " + FormatSize(side.size) + ")";
}

std::string ConflictItemText(const ConflictItem& item) {
  const std::string path = Printable(ShellWord(item.path));
  switch (item.type) {
    case ItemType::kRepository:
      return path + "  (git repository, " + Plural(item.conflicts, "conflict") + ")\n";
    case ItemType::kDatabase:
      return path + "  (database, " + Plural(item.sides.size(), "version") + ")\n";
    case ItemType::kOther:
      return path + "  (" + WhatHappened(item.kind) + ")\n";
    case ItemType::kFile:
      break;
  }
  std::string text;
  for (const ConflictSide& side : item.sides) {
    text += (text.empty() ? "" : "  ") + ConflictSideText(side) + "\n";
  }
  return text;
}

nlohmann::json ConflictItemJson(const ConflictItem& item) {
  nlohmann::json sides = nlohmann::json::array();
  for (const ConflictSide& side : item.sides) {
    sides.push_back({{"path", side.path},
                     {"machine", side.machine},
                     {"size", side.size},
                     {"time", FormatExactTime(side.wall_micros)}});
  }
  return {{"path", item.path},
          {"type", NameOfType(item.type)},
          {"kind", item.kind},
          {"conflicts", item.conflicts},
          {"sides", sides}};
}

}  // namespace kvfs::tools
