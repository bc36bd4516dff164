#include "fs/model/groups.h"

#include <fnmatch.h>

#include <algorithm>
#include <array>
#include <climits>
#include <iterator>

#include "fs/model/posix.h"
#include "fs/model/program_names.h"
#include "fs/model/units.h"

namespace kvfs::fs::groups {
namespace {

constexpr std::array kCompanionRoles{FileRole::kJournal, FileRole::kWal, FileRole::kWalIndex,
                                     FileRole::kLmdbLock};

// See gitrepository-layout(5).
constexpr ByteView kGitMembers =
    "@(*HEAD|*MSG|MERGE_*|AUTO_MERGE|BISECT_*|*.lock|branches|commondir|config|config.worktree|"
    "description|gc.*|gitdir|hooks|index|info|lfs|logs|modules|objects|packed-refs*|rebase-*|refs|"
    "reftable|remotes|rr-cache|sequencer|shallow*|sharedindex.*|worktrees)";

std::vector<DirectoryKind> MakeDirectoryKinds() {
  constexpr auto kGitMarkers = PatternsOf<FileRole::kGitRequired>();
  std::vector<DirectoryKind> kinds;
  kinds.push_back({{kGitMarkers.begin(), kGitMarkers.end()}, {}, kGitMembers, /*is_git=*/true});
  for (const units::Kind& unit : units::kKinds) {
    DirectoryKind& kind = kinds.emplace_back();
    std::ranges::remove_copy(unit.markers, std::back_inserter(kind.markers), ByteView());
    // Markers such as `README` and `config` also occur in ordinary directories.
    kind.proof = unit.work == unit.lock ? ByteView() : unit.work;
    kind.members = unit.members;
  }
  return kinds;
}

}  // namespace

std::optional<Bytes> MainFileOf(ByteView name) {
  for (const FileRole role : kCompanionRoles) {
    if (std::optional<Bytes> database = DatabaseOf(name, role)) {
      return database;
    }
  }
  return std::nullopt;
}

std::vector<Bytes> CompanionsOf(ByteView database) {
  std::vector<Bytes> names;
  for (const FileRole role : kCompanionRoles) {
    std::ranges::move(NamesBeside(database, role), std::back_inserter(names));
  }
  std::erase_if(names, [](const Bytes& name) { return name.size() > NAME_MAX; });
  return names;
}

bool MayBeDatabase(uint32_t mode, uint64_t size) {
  constexpr uint64_t kSmallestPageBytes = 512;
  return S_ISREG(mode) && size % kSmallestPageBytes == 0;
}

bool IsCompanionHead(ByteView head) {
  using std::string_view_literals::operator""sv;
  constexpr std::array kHeads{
      "\x37\x7f\x06"sv,      // a WAL
      "\xd9\xd5\x05\xf9"sv,  // a rollback journal
      "\0\0\0\0"sv,          // one that is not in use
      "\x18\xe2\x2d\0"sv,    // a WAL index
      "\xde\xc0\xef\xbe"sv,  // LMDB's lock file
  };
  return head.empty() ||
         std::ranges::any_of(kHeads, [head](ByteView known) { return head.starts_with(known); });
}

// The programs number these files, so `index.html` is not borg's `index.*`.
bool DirectoryKind::IsProof(ByteView name) const {
  if (proof.empty() || !MatchesPattern(proof, name)) {
    return false;
  }
  const size_t star = proof.find('*');
  return star == ByteView::npos ||
         name.substr(star, name.size() + 1 - proof.size()).find_first_not_of("0123456789") ==
             ByteView::npos;
}

bool DirectoryKind::HasMember(ByteView directory, ByteView name) const {
  return (is_git && IsGitDirectoryName(directory)) ||
         fnmatch(Bytes(members).c_str(), Bytes(name).c_str(), FNM_EXTMATCH) == 0;
}

bool DirectoryKind::Describes(const std::set<Bytes>& entries) const {
  const auto is_there = [&entries](ByteView marker) { return entries.contains(Bytes(marker)); };
  const auto is_proof = [this](const Bytes& entry) { return IsProof(entry); };
  return std::ranges::all_of(markers, is_there) &&
         (proof.empty() || std::ranges::any_of(entries, is_proof));
}

const std::vector<DirectoryKind>& DirectoryKinds() {
  static const std::vector<DirectoryKind> kKinds = MakeDirectoryKinds();
  return kKinds;
}

bool MayCompleteDirectory(ByteView name) {
  return std::ranges::any_of(DirectoryKinds(), [name](const DirectoryKind& kind) {
    return std::ranges::contains(kind.markers, name) || kind.IsProof(name);
  });
}

bool IsGitDirectoryName(ByteView name) {
  return name.substr(name.rfind('/') + 1) == git::kDirectoryName;
}

bool MayBeMemberOfUnit(ByteView name) {
  return std::ranges::any_of(DirectoryKinds(), [name](const DirectoryKind& kind) {
    const bool takes_any_name = kind.members.starts_with('!');
    return !kind.is_git && !takes_any_name && kind.HasMember({}, name);
  });
}

const DirectoryKind* KindOfDirectory(ByteView name, const std::set<Bytes>& entries) {
  for (const DirectoryKind& kind : DirectoryKinds()) {
    if ((kind.is_git && IsGitDirectoryName(name)) || kind.Describes(entries)) {
      return &kind;
    }
  }
  return nullptr;
}

}  // namespace kvfs::fs::groups
