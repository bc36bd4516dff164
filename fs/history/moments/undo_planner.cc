#include "fs/history/moments/undo_planner.h"

#include <algorithm>
#include <cassert>
#include <map>
#include <ranges>
#include <set>
#include <utility>

#include "fs/history/moments/related_changes.h"
#include "fs/history/moments/step_listing.h"
#include "fs/model/program_names.h"

namespace kvfs::fs::moments {
namespace {

// Returns the undos, and the steps that they have taken back, which together change nothing.
std::set<StepId> CancelledSteps(std::span<const IndexedStep> newest_first) {
  std::set<StepId> undone;
  std::set<StepId> cancelled;
  for (const IndexedStep& one : newest_first) {
    const bool is_undone = undone.contains(one.step.id);
    if (one.step.undoes != 0 && !is_undone) {
      undone.insert(one.step.undoes);
    }
    if (one.step.undoes != 0 || is_undone) {
      cancelled.insert(one.step.id);
    }
  }
  return cancelled;
}

// `git status` rewrites these. Only their content tells whether that means anything.
bool MayBeRefresh(const Change& change) {
  const Bytes& name = change.place.name;
  return name == git::kIndexName || name.starts_with(git::kIndexLockName) ||
         MatchesPattern(git::kSharedIndexPattern, name);
}

class UndoPlanner {
 public:
  UndoPlanner(StepIndex* index, const ChangeList& undone, pb::UndoPlan* plan)
      : index_(index),
        changes_(index->changes()),
        undone_(undone),
        base_tag_(changes_[undone.front()].time.tag),
        after_tag_(index->TagAfter(changes_[undone.back()])),
        plan_(plan) {}

  Status Run() {
    plan_->mutable_before()->set_tag(base_tag_);
    plan_->set_after_tag(after_tag_);
    KVFS_ASSIGN_OR_RETURN(const std::vector<NetChange> net, index_->NetChangesOf(undone_));
    names_.reserve(net.size());
    for (const NetChange& one : net) {
      const Change& first = changes_[one.first];
      names_[first.place] = {.first = &first};
      if (first.is_later) {
        names_[first.place].obstacle =
            first.time.author != 0 ? pb::UndoPlan::NO_VERSION : pb::UndoPlan::OTHER_CHANGES;
      }
    }
    for (const size_t i : undone_) {
      const Change& change = changes_[i];
      if (change.name_hash.has_value() && change.before.ino == change.before.home) {
        displaced_directories_.try_emplace(change.before.ino, change.time.tag);
      }
    }
    KVFS_RETURN_IF_ERROR(CompareWithOthers());
    for (const NetChange& one : net) {
      KVFS_RETURN_IF_ERROR(AddPath(one));
    }
    return Status::Ok();
  }

 private:
  struct Name {
    const Change* first = nullptr;  // of the step
    pb::UndoPlan::Obstacle obstacle = pb::UndoPlan::NONE;
    bool is_renamed_since = false;
  };

  // What has happened to a file since the step, the undo sees for itself, but only file by file.
  Status CompareWithOthers() {
    const std::set<StepId> cancelled = CancelledSteps(index_->steps());
    const StepId id = changes_[undone_.front()].step;
    const auto tag_of = [](const Change& change) { return change.time.tag; };
    const auto begin = std::ranges::lower_bound(changes_, base_tag_, {}, tag_of);
    for (auto i = static_cast<size_t>(begin - changes_.begin()); i < changes_.size(); ++i) {
      const Change& other = changes_[i];
      if (other.step == id && std::ranges::binary_search(undone_, i)) {
        continue;
      }
      if (const auto name = names_.find(other.place); name != names_.end()) {
        NoteOtherChange(other, &name->second);
      }
      KVFS_ASSIGN_OR_RETURN(const auto* directory, index_->DirectoryOf(other.place, other));
      if (directory != nullptr && directory->unit != 0) {
        const bool may_not_count = MayBeRefresh(other) || cancelled.contains(other.step);
        (may_not_count ? touched_units_ : contested_units_).insert(directory->unit);
      }
    }
    return Status::Ok();
  }

  void NoteOtherChange(const Change& other, Name* name) {
    const Change& own = *name->first;
    if (other.time.tag < own.time.tag) {
      ReadAtOwnMoment(own);
    } else if (other.time.tag >= after_tag_) {
      name->is_renamed_since |= other.name_hash.has_value();
    } else if (name->obstacle == pb::UndoPlan::NONE) {
      // The row of a file that another step has made is later than that of its name.
      const bool precedes = other.time.tag == own.time.tag && other.time.begin < own.time.begin;
      name->obstacle =
          precedes && own.time.author != 0 ? pb::UndoPlan::NO_VERSION : pb::UndoPlan::OTHER_CHANGES;
    }
  }

  // The name goes back to just before the step reached it, so the other step's change stays.
  void ReadAtOwnMoment(const Change& own) {
    pb::MomentView* const view = plan_->mutable_before();
    if (!read_later_.insert(&own).second) {
      return;
    }
    pb::MomentView::Entry* const entry = view->add_entries();
    entry->set_directory(own.place.directory);
    entry->set_name(own.place.name);
    entry->set_tag(own.time.tag);
    if (own.before.ino != 0) {
      view->mutable_inodes()->insert({own.before.ino, own.time.tag});
    }
  }

  // Returns the path that a directory has after the undo: where it is now, unless the step has
  // moved it or it is gone. `tag` is that of a change in it.
  Result<const DirectoryPath*> PathAfterUndo(Ino directory, int64_t tag) {
    // The empty entry also ends a cycle, which names from two times can form.
    const auto [known, is_new] = directories_.try_emplace(directory);
    if (is_new) {
      KVFS_ASSIGN_OR_RETURN(known->second, FindPathAfterUndo(directory, tag));
      if (known->second.has_value()) {
        pb::UndoPlan::Directory* const added = plan_->add_directories();
        added->set_path(known->second->path);
        added->set_ino(directory);
      }
    }
    const DirectoryPath* const path = known->second.has_value() ? &*known->second : nullptr;
    return path;
  }

  Result<std::optional<DirectoryPath>> FindPathAfterUndo(Ino directory, int64_t tag) {
    if (directory == kRootIno) {
      return std::optional(DirectoryPath());
    }
    DirectoryPaths* const paths = index_->paths();
    KVFS_ASSIGN_OR_RETURN(const DirectoryLink* const then, paths->LinkAt(directory, tag));
    KVFS_ASSIGN_OR_RETURN(const DirectoryLink* const at_base, paths->LinkAt(directory, base_tag_));
    if (then != nullptr && at_base == nullptr) {
      plan_->mutable_before()->mutable_inodes()->insert({directory, tag});
    }
    KVFS_ASSIGN_OR_RETURN(const DirectoryLink* const left, paths->LinkAt(directory, after_tag_));
    KVFS_ASSIGN_OR_RETURN(const DirectoryLink* link, paths->LinkAt(directory, kPresent));
    if (const auto displaced = displaced_directories_.find(directory);
        displaced != displaced_directories_.end()) {
      KVFS_ASSIGN_OR_RETURN(link, paths->LinkAt(directory, displaced->second));
      // One that the step has made goes from where the step has left it.
      const bool is_made = link != nullptr && names_.find(link->place) == names_.end();
      link = is_made && left != nullptr ? left : link;
    }
    KVFS_ASSIGN_OR_RETURN(const auto* present, paths->Find(directory, kPresent, kPresent));
    if (link == nullptr || (present == nullptr && !displaced_directories_.contains(directory))) {
      link = then != nullptr ? then : left;
    }
    if (link == nullptr) {
      return std::optional<DirectoryPath>();  // it has come and gone
    }
    KVFS_ASSIGN_OR_RETURN(const auto* parent, PathAfterUndo(link->place.directory, tag));
    return parent != nullptr ? PathBelow(*parent, directory, *link) : std::nullopt;
  }

  // The undo makes a new file, so a name of it that stays would no longer be a link to it. Names
  // without a path, as in the trash, do not count.
  Result<bool> SplitsLinks(const Change& change) {
    if (change.name_hash.has_value() || change.before.ino == change.before.home) {
      return false;
    }
    const Rows& rows = index_->rows();
    KVFS_ASSIGN_OR_RETURN(const auto present, rows.ShownRecord(change.before, kPresent));
    if (!present.has_value() || present->has_sole_link()) {
      return false;
    }
    KVFS_ASSIGN_OR_RETURN(const std::vector<pb::Link> links, rows.PresentLinks(change.before));
    for (const pb::Link& link : links) {
      const Place place{.directory = link.parent(), .name = link.name()};
      const auto name = names_.find(place);
      const bool is_restored = name != names_.end() && !name->second.is_renamed_since &&
                               name->second.obstacle == pb::UndoPlan::NONE;
      KVFS_ASSIGN_OR_RETURN(const auto* directory,
                            index_->paths()->Find(link.parent(), kPresent, kPresent));
      if (directory != nullptr && !is_restored) {
        return true;
      }
    }
    return false;
  }

  // A lock or swap file belongs to the program that is running, and not to the work. It follows
  // only its directory, or the user's word.
  Result<bool> IsLeftAlone(const Place& place, const Bytes& path) {
    if (!IsSessionFile(place.name) || index_->IsNamed(path)) {
      return false;
    }
    KVFS_ASSIGN_OR_RETURN(const auto* before, index_->paths()->LinkAt(place.directory, base_tag_));
    KVFS_ASSIGN_OR_RETURN(const auto* after, index_->paths()->LinkAt(place.directory, after_tag_));
    return before != nullptr && after != nullptr;
  }

  Status AddPath(const NetChange& net) {
    const Change& first = changes_[net.first];
    KVFS_ASSIGN_OR_RETURN(const DirectoryPath* const directory,
                          PathAfterUndo(first.place.directory, first.time.tag));
    if (directory == nullptr) {
      return Status::Ok();
    }
    Bytes path = directory->path + "/" + first.place.name;
    const bool is_directory = first.before.ino != 0 && first.before.ino == first.before.home;
    const bool keeps_name = is_directory && !displaced_directories_.contains(first.before.ino);
    bool is_gone = false;
    if (keeps_name) {  // its attributes have changed, and it may have moved since
      KVFS_ASSIGN_OR_RETURN(const auto* own, PathAfterUndo(first.before.ino, first.time.tag));
      KVFS_ASSIGN_OR_RETURN(const auto* link, index_->paths()->LinkAt(first.before.ino, kPresent));
      path = own != nullptr ? own->path : path;
      is_gone = link == nullptr;
    }
    KVFS_ASSIGN_OR_RETURN(const bool is_left_alone, IsLeftAlone(first.place, path));
    if (is_left_alone) {
      return Status::Ok();
    }
    KVFS_ASSIGN_OR_RETURN(const bool splits_links, SplitsLinks(first));
    pb::UndoPlan::Path* const added = plan_->add_paths();
    added->set_path(std::move(path));
    added->set_is_new(first.before.ino == 0);
    added->set_is_directory(is_directory);
    added->set_keeps_name(keeps_name);
    added->set_obstacle(names_.at(first.place).obstacle);
    if (added->obstacle() == pb::UndoPlan::NONE &&
        (splits_links || is_gone || contested_units_.contains(directory->unit))) {
      added->set_obstacle(pb::UndoPlan::OTHER_CHANGES);
    }
    if (is_directory && added->obstacle() == pb::UndoPlan::NONE && first.moved_to.has_value()) {
      added->set_moved(first.before.ino);
    }
    if (directory->unit != 0 && added->obstacle() != pb::UndoPlan::NONE) {
      touched_units_.insert(directory->unit);
    }
    if (touched_units_.contains(directory->unit) && listed_units_.insert(directory->unit).second) {
      plan_->add_touched_units(directories_.at(directory->unit)->path);
    }
    return Status::Ok();
  }

  StepIndex* const index_;
  const std::vector<Change>& changes_;
  const ChangeList& undone_;
  const int64_t base_tag_;
  const int64_t after_tag_;
  pb::UndoPlan* const plan_;
  ByPlace<Name> names_;
  std::map<Ino, int64_t> displaced_directories_;  // the tag at which the step moved or removed each
  std::set<const Change*> read_later_;
  std::map<Ino, std::optional<DirectoryPath>> directories_;
  std::set<Ino> contested_units_;
  std::set<Ino> touched_units_;
  std::set<Ino> listed_units_;
};

}  // namespace

Status PlanUndo(const Rows* rows, MomentLog* log, const pb::MomentRequest::Undo& request,
                pb::MomentReply* reply) {
  // From here on, no change can hide in a row of the step.
  KVFS_ASSIGN_OR_RETURN(const int64_t now_tag, log->Protect(kPresent));
  StepIndex index(rows, log->List(), request.filter());
  KVFS_RETURN_IF_ERROR(index.Load());
  const auto step = std::ranges::find(index.steps(), request.step(),
                                      [](const IndexedStep& one) { return one.step.id; });
  if (step == index.steps().end()) {
    return Status::Ok();
  }
  ChangeList so_far = step->changes;
  std::erase_if(so_far, [&](size_t i) { return index.changes()[i].time.tag >= now_tag; });
  KVFS_ASSIGN_OR_RETURN(const ChangeList wanted, index.WantedOf(so_far));
  KVFS_ASSIGN_OR_RETURN(const std::vector<NetChange> net, index.NetChangesOf(wanted));
  if (net.empty()) {
    return Status::Ok();
  }
  pb::UndoPlan* const plan = reply->mutable_plan();
  KVFS_RETURN_IF_ERROR(DescribeStep(&index, *step, net, plan->mutable_step()));
  KVFS_ASSIGN_OR_RETURN(const ChangeList whole,
                        WithRelatedChanges(*rows, index.changes(), so_far, wanted));
  KVFS_RETURN_IF_ERROR(UndoPlanner(&index, whole, plan).Run());
  assert(plan->after_tag() <= now_tag);
  std::set<int64_t> tags{plan->before().tag(), plan->after_tag()};
  tags.insert_range(plan->before().entries() | std::views::transform(&pb::MomentView::Entry::tag));
  for (const auto& inode : plan->before().inodes()) {
    tags.insert(inode.second);
  }
  for (const int64_t tag : tags) {
    KVFS_RETURN_IF_ERROR(log->Protect(tag).status());
  }
  return Status::Ok();
}

}  // namespace kvfs::fs::moments
