#include "fs/model/program_names.h"

#include <cassert>

namespace kvfs::fs {
namespace {

// Returns the part of `name` that the `*` stands for, or nullopt if the pattern does not match.
std::optional<ByteView> MatchPattern(ByteView pattern, ByteView name) {
  const auto fits = [](char wanted, char found) { return wanted == '?' || wanted == found; };
  const size_t star = pattern.find('*');
  if (star == ByteView::npos) {
    return std::ranges::equal(pattern, name, fits) ? std::optional(ByteView()) : std::nullopt;
  }
  const ByteView suffix = pattern.substr(star + 1);
  if (name.size() < star + suffix.size() || !name.starts_with(pattern.substr(0, star)) ||
      !std::ranges::equal(suffix, name.substr(name.size() - suffix.size()), fits)) {
    return std::nullopt;
  }
  return name.substr(star, name.size() - star - suffix.size());
}

}  // namespace

Bytes FillPattern(ByteView pattern, ByteView text) {
  const size_t star = pattern.find('*');
  return star == ByteView::npos
             ? Bytes(pattern)
             : Bytes(pattern.substr(0, star)).append(text).append(pattern.substr(star + 1));
}

bool MatchesPattern(ByteView pattern, ByteView name) {
  return MatchPattern(pattern, name).has_value();
}

bool HasRole(ByteView name, FileRole role) {
  return std::ranges::any_of(kProgramNames, [&](const ProgramName& known) {
    return known.role == role && MatchPattern(known.pattern, name).has_value();
  });
}

std::optional<Bytes> DatabaseOf(ByteView name, FileRole role) {
  for (const ProgramName& known : kProgramNames) {
    const auto text = known.role == role ? MatchPattern(known.pattern, name) : std::nullopt;
    if (text.has_value()) {
      Bytes database = FillPattern(known.database, *text);
      return database.empty() ? std::nullopt : std::optional(std::move(database));
    }
  }
  return std::nullopt;
}

std::vector<Bytes> NamesBeside(ByteView database, FileRole role) {
  assert(role != FileRole::kSuperJournal);
  std::vector<Bytes> names;
  for (const ProgramName& known : kProgramNames) {
    const auto text = known.role == role ? MatchPattern(known.database, database) : std::nullopt;
    if (text.has_value()) {
      names.push_back(FillPattern(known.pattern, *text));
    }
  }
  return names;
}

}  // namespace kvfs::fs
