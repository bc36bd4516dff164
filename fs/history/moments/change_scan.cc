#include "fs/history/moments/change_scan.h"

#include <algorithm>
#include <deque>
#include <iterator>
#include <map>
#include <tuple>
#include <utility>

namespace kvfs::fs::moments {
namespace {

Place PlaceOfLink(const pb::Link& link) {
  return {.directory = link.parent(), .name = link.name()};
}

class ChangeScanner {
 public:
  ChangeScanner(const Rows* rows, std::span<const pb::Moment> moments)
      : rows_(rows), moments_(moments) {}

  Status Add(const Subject& subject, const Row& row) {
    const auto next = std::ranges::upper_bound(moments_, row.tag, {}, &pb::Moment::tag);
    if (next == moments_.begin()) {
      return Status::Ok();  // no moment has the state before it
    }
    const pb::Moment& moment = *std::prev(next);
    const auto change_from = [&](const Origin& origin) {
      const int64_t begin = origin.wall_until != 0
                                ? origin.wall_until
                                : moment.wall_since() + moment.until() - moment.since();
      if (origin.step.id != 0) {
        steps_.try_emplace(origin.step.id, origin.step);
      }
      return Change{.time = {.author = origin.author,
                             .tag = moment.tag(),
                             .begin = begin,
                             .end = begin,
                             .resumed_at = origin.resumed_at},
                    .row_tag = row.tag,
                    .step = origin.step.id,
                    .cause = row.saved.has_value() ? row.saved->cause() : pb::HistoryEntry::NAMED,
                    .is_later = &origin != &row.first};
    };
    const auto add = subject.is_entry() ? &ChangeScanner::AddName : &ChangeScanner::AddInode;
    KVFS_RETURN_IF_ERROR((this->*add)(subject, row, change_from(row.first)));
    const bool is_of_new_file = subject.is_record() && !row.saved.has_value();
    for (const Origin& later : row.later) {
      if (is_of_new_file) {
        KVFS_RETURN_IF_ERROR(AddSaveOfNewFile(subject, change_from(later)));
      } else {
        KVFS_RETURN_IF_ERROR((this->*add)(subject, row, change_from(later)));
      }
    }
    return Status::Ok();
  }

  std::unordered_map<StepId, Step>& steps() { return steps_; }
  std::deque<Change>& changes() { return changes_; }

 private:
  Status AddName(const Subject& subject, const Row& row, Change change) {
    const keys::DentryParts parts = keys::ParseDentry(subject.ck).value_or(keys::DentryParts());
    change.place = {.directory = subject.home, .name = Bytes(parts.name)};
    change.name_hash = parts.hash;
    if (row.saved.has_value()) {
      KVFS_ASSIGN_OR_RETURN(const pb::Dentry entry, DecodeDentry(row.saved->value()));
      change.before = {.ino = entry.ino(), .home = entry.home()};
      if (row.saved->cause() == pb::HistoryEntry::RENAMED) {
        KVFS_ASSIGN_OR_RETURN(const auto moved, rows_->ShownRecord(change.before, row.tag + 1));
        if (moved.has_value() && moved->has_sole_link()) {
          change.moved_to = PlaceOfLink(moved->sole_link());
        }
      }
    }
    // A merge rewrites entries that stay as they are for programs.
    if (change.moved_to != change.place) {
      changes_.push_back(std::move(change));
    }
    return Status::Ok();
  }

  // The rows of its names say that an inode was made or deleted.
  Status AddInode(const Subject& subject, const Row& row, Change change) {
    if (!row.saved.has_value() || row.saved->cause() == pb::HistoryEntry::DELETED) {
      return Status::Ok();
    }
    change.before = {.ino = subject.owner, .home = subject.home};
    KVFS_ASSIGN_OR_RETURN(const pb::Inode before, DecodeInode(row.saved->value()));
    if (row.saved->cause() == pb::HistoryEntry::NAMED) {  // a write or a chmod may have followed
      KVFS_ASSIGN_OR_RETURN(const auto after, RecordAfter(*rows_, change));
      if (!after.has_value() ||
          (HaveSameContent(before, *after) && before.owner_set_at() == after->owner_set_at())) {
        return Status::Ok();
      }
    }
    if (!before.has_sole_link()) {
      return AddForEachLink(change);
    }
    change.place = PlaceOfLink(before.sole_link());
    changes_.push_back(std::move(change));
    return Status::Ok();
  }

  Status AddSaveOfNewFile(const Subject& subject, Change change) {
    change.before = {.ino = subject.owner, .home = subject.home};
    KVFS_ASSIGN_OR_RETURN(const auto after, RecordAfter(*rows_, change));
    if (after.has_value() && after->has_sole_link()) {
      change.place = PlaceOfLink(after->sole_link());
      changes_.push_back(std::move(change));
    }
    return Status::Ok();
  }

  Status AddForEachLink(const Change& change) {
    KVFS_ASSIGN_OR_RETURN(const std::vector<pb::Link> links, rows_->PresentLinks(change.before));
    for (const pb::Link& link : links) {
      changes_.emplace_back(change).place = PlaceOfLink(link);
    }
    if (links.empty()) {  // it has lost its other names since
      KVFS_ASSIGN_OR_RETURN(const auto present, rows_->ShownRecord(change.before, kPresent));
      if (present.has_value() && present->has_sole_link()) {
        changes_.emplace_back(change).place = PlaceOfLink(present->sole_link());
      }
    }
    return Status::Ok();
  }

  const Rows* const rows_;
  const std::span<const pb::Moment> moments_;
  std::deque<Change> changes_;
  std::unordered_map<StepId, Step> steps_;
};

// Changes are large, so each is moved only once.
std::vector<Change> SortChanges(std::deque<Change> changes) {
  std::vector<std::tuple<int64_t, int64_t, size_t>> order;  // tag, begin and index
  order.reserve(changes.size());
  for (const Change& change : changes) {
    order.emplace_back(change.time.tag, change.time.begin, order.size());
  }
  std::ranges::sort(order);
  std::vector<Change> sorted;
  sorted.reserve(changes.size());
  for (const auto& [tag, begin, index] : order) {
    sorted.push_back(std::move(changes[index]));
  }
  return sorted;
}

void FindSources(std::vector<Change>* changes) {
  std::map<std::pair<int64_t, Place>, size_t> moves;  // by tag and destination
  for (size_t i = 0; i < changes->size(); ++i) {
    if (const Change& change = (*changes)[i]; change.moved_to.has_value()) {
      moves[{change.time.tag, *change.moved_to}] = i;
    }
  }
  if (moves.empty()) {
    return;
  }
  for (Change& change : *changes) {
    if (const auto move = moves.find({change.time.tag, change.place}); move != moves.end()) {
      change.source = move->second;
    }
  }
}

}  // namespace

Result<ScannedChanges> ScanChanges(const Rows& rows, std::span<const pb::Moment> moments) {
  ChangeScanner scanner(&rows, moments);
  const Rows::Visitor visit = [&](ByteView key, const std::vector<Row>& saved) -> Result<bool> {
    const Subject subject = ParseSubject(key);
    if (subject.is_entry() || subject.is_record()) {
      for (const Row& row : saved) {
        KVFS_RETURN_IF_ERROR(scanner.Add(subject, row));
      }
    }
    return true;
  };
  KVFS_RETURN_IF_ERROR(rows.VisitItems(visit));
  std::vector<Change> changes = SortChanges(std::move(scanner.changes()));
  FindSources(&changes);
  return ScannedChanges{.changes = std::move(changes), .steps = std::move(scanner.steps())};
}

Result<std::optional<pb::Inode>> RecordAfter(const Rows& rows, const Change& change) {
  InodeRef ref = change.before;
  if (change.name_hash.has_value()) {
    const Bytes ck = keys::Dentry(*change.name_hash, change.place.name);
    KVFS_ASSIGN_OR_RETURN(const auto value,
                          rows.At(change.place.directory, ck, change.row_tag + 1));
    if (!value.has_value()) {
      return std::optional<pb::Inode>();
    }
    KVFS_ASSIGN_OR_RETURN(const pb::Dentry entry, DecodeDentry(*value));
    ref = {.ino = entry.ino(), .home = entry.home()};
  }
  return rows.ShownRecord(ref, change.row_tag + 1);
}

}  // namespace kvfs::fs::moments
