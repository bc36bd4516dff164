#include "fs/tree/ancestors.h"

#include <algorithm>

#include "fs/model/conflict.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/lineage.h"
#include "fs/model/posix.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::derive {
namespace {

// Returns records with the ancestries of the versions, or none if they do not share their origin.
std::vector<pb::Inode> AncestriesIn(const pb::ConflictNote& note) {
  std::vector<pb::Inode> ancestries;
  for (const pb::ConflictNote::Version& version : note.versions()) {
    pb::Inode& ancestry = ancestries.emplace_back();
    ancestry.set_ino(version.ancestry().origin());
    ancestry.set_home(version.home());
    *ancestry.mutable_lineage() = version.ancestry().lineage();
    if (ancestry.ino() == 0 || ancestry.ino() != ancestries.front().ino()) {
      return {};
    }
  }
  return ancestries;
}

bool AllDescendFrom(const std::vector<pb::Inode>& versions, Revision revision) {
  pb::Inode earlier;
  earlier.add_lineage(revision);
  return std::ranges::all_of(versions,
                             [&](const pb::Inode& one) { return Precedes(earlier, one); });
}

std::optional<KeptAncestor> ToKept(InodeRef file, Revision revision, const client::Item& item) {
  // A new machine has an empty value in place of one with inline bytes.
  const auto whole = std::ranges::find_if(
      item.siblings, [](const client::Sibling& one) { return !one.value.empty(); });
  pb::Ancestor kept;
  if (whole == item.siblings.end() || !kept.ParseFromString(whole->value)) {
    return std::nullopt;
  }
  KeptAncestor ancestor{.key = {keys::DirectoryPk(file.home), item.ck},
                        .record = {},
                        .inline_bytes = kept.inline_content()};
  ancestor.record.set_ino(CopyIno(file.ino, {revision, 0}));
  ancestor.record.set_home(file.home);
  ancestor.record.set_mode(S_IFREG);
  ancestor.record.set_size(kept.size());
  ancestor.record.set_allocated_bytes(kept.allocated_bytes());
  *ancestor.record.mutable_content() = kept.content();
  *ancestor.record.mutable_mtime() = kept.mtime();
  return ancestor;
}

}  // namespace

// Not every revision is kept, so the latest one up to the common revision stands in for it.
Task<FsResult<std::optional<KeptAncestor>>> FindKeptAncestor(client::Client* client,
                                                             const pb::ConflictNote* note) {
  constexpr uint32_t kKeptPerPage = 256;
  const bool is_of_files =
      note->kind() == pb::ConflictNote::CONTENT || note->kind() == pb::ConflictNote::NAME;
  const std::vector<pb::Inode> versions =
      is_of_files ? AncestriesIn(*note) : std::vector<pb::Inode>();
  std::optional<Revision> common;
  std::set<Ino> homes;
  for (size_t i = 1; i < versions.size(); ++i) {
    const std::optional<Revision> parting = CommonRevision(versions.front(), versions[i]);
    common = i == 1 ? parting : std::min(common, parting);
    homes.insert({versions.front().home(), versions[i].home()});
  }
  std::optional<KeptAncestor> best;
  Revision best_revision = 0;
  for (const Ino home : common.has_value() ? homes : std::set<Ino>()) {
    const InodeRef file{.ino = versions.front().ino(), .home = home};
    const Bytes prefix = keys::AncestorPrefix(file.ino);
    ItemPages pages(client, keys::DirectoryPk(home), prefix,
                    keys::PrefixEnd(keys::Ancestor(file.ino, *common)), kKeptPerPage);
    while (pages.HasMore()) {
      KVFS_CO_ASSIGN_OR_RETURN(const std::vector<client::Item> items, co_await pages.Next());
      for (const client::Item& item : items) {
        ByteView rest = ByteView(item.ck).substr(prefix.size());
        Revision revision = 0;
        if (!GetBigEndian64(&rest, &revision) || revision < best_revision) {
          continue;
        }
        // An earlier revision may be of another line of descent.
        if (revision == *common || AllDescendFrom(versions, revision)) {
          if (std::optional<KeptAncestor> kept = ToKept(file, revision, item)) {
            best = std::move(kept);
            best_revision = revision;
          }
        }
      }
    }
  }
  co_return best;
}

client::WorkKey AncestorsJob(const KeptAncestor& ancestor, int64_t due_millis) {
  const InodeRef file{.ino = keys::ParseOwner(ancestor.key.ck).value_or(0),
                      .home = ancestor.record.home()};
  return keys::Work(keys::WorkKind::kAncestors, file, due_millis);
}

}  // namespace kvfs::fs::derive
