#include "fs/history/moments/step_listing.h"

#include <algorithm>
#include <cassert>
#include <ranges>
#include <string>
#include <unordered_set>
#include <utility>

#include "fs/model/posix.h"

namespace kvfs::fs::moments {
namespace {

constexpr int kDescribedChanges = 10;

void SetVersion(const pb::Inode& record, int64_t tag, pb::PathChange::Version* version) {
  version->set_ino(record.ino());
  version->set_home(record.home());
  version->set_tag(tag);
}

// An editor that saves in place cuts the file first. Its commits show as one where the file is
// held, but then the record remembers the version that was overwritten.
bool HasGrown(const pb::Inode& before, const pb::Inode& after, size_t writes) {
  constexpr uint64_t kMaxBytesPerWrite = 1U << 20;  // more is a download
  const auto last_overwritten = [](const pb::Inode& record) {
    return record.earlier().empty() ? 0 : record.earlier().rbegin()->revision();
  };
  return before.ino() == after.ino() && before.size() > 0 && before.size() < after.size() &&
         after.size() - before.size() <= writes * kMaxBytesPerWrite &&
         last_overwritten(before) == last_overwritten(after);
}

Status DescribeChange(StepIndex* index, const NetChange& net, pb::PathChange* described) {
  const Change& first = index->changes()[net.first];
  const Change& last = index->changes()[net.last];
  KVFS_ASSIGN_OR_RETURN(const DirectoryPath* const directory,
                        index->DirectoryOf(first.place, first));
  assert(directory != nullptr && "a change without a path passes no filter");
  described->set_path(directory->path + "/" + first.place.name);
  described->set_wall_at(first.time.begin);
  described->set_author(first.time.author);
  KVFS_ASSIGN_OR_RETURN(const auto after, RecordAfter(index->rows(), last));
  const bool is_new = first.before.ino == 0;
  std::optional<pb::Inode> before;
  int64_t before_tag = first.time.tag;
  if (!is_new) {
    KVFS_ASSIGN_OR_RETURN(before, index->rows().ShownRecord(first.before, first.row_tag));
  } else if (net.writes > 0 && after.has_value()) {
    before_tag = index->TagAfter(first);
    KVFS_ASSIGN_OR_RETURN(before,
                          index->rows().ShownRecord({after->ino(), after->home()}, before_tag));
  }
  described->set_mode(after.value_or(before.value_or(pb::Inode())).mode());
  if (before.has_value() && after.has_value()) {
    SetVersion(*before, before_tag, described->mutable_before());
    SetVersion(*after, index->TagAfter(last), described->mutable_after());
    described->set_has_grown(net.only_written && HasGrown(*before, *after, net.writes));
  }
  const DirectoryPath* destination = nullptr;
  if (last.moved_to.has_value()) {
    KVFS_ASSIGN_OR_RETURN(destination, index->DirectoryOf(*last.moved_to, last));
  }
  if (after.has_value() && is_new) {
    described->set_kind(first.is_later ? pb::PathChange::SAVED : pb::PathChange::CREATED);
  } else if (after.has_value()) {
    const bool keeps_content =
        before.has_value() && before->ino() == after->ino() && HaveSameContent(*before, *after);
    described->set_kind(keeps_content ? pb::PathChange::ATTRIBUTES : pb::PathChange::SAVED);
  } else if (destination != nullptr) {
    described->set_kind(pb::PathChange::RENAMED);
    described->set_to(destination->path + "/" + last.moved_to->name);
  } else {
    described->set_kind(is_new && !first.is_later ? pb::PathChange::CREATED
                                                  : pb::PathChange::DELETED);
  }
  return Status::Ok();
}

// A move is listed once, under its source.
std::vector<NetChange> WithoutDestinations(const StepIndex& index, std::span<const NetChange> net) {
  std::unordered_set<size_t> moves;
  for (const NetChange& one : net) {
    if (index.changes()[one.last].moved_to.has_value()) {
      moves.insert(one.last);
    }
  }
  const auto is_listed = [&](const NetChange& one) {
    const Change& first = index.changes()[one.first];
    return first.before.ino != 0 || !first.source.has_value() || !moves.contains(*first.source);
  };
  return net | std::views::filter(is_listed) | std::ranges::to<std::vector>();
}

}  // namespace

Status DescribeStep(StepIndex* index, const IndexedStep& step, std::span<const NetChange> net,
                    pb::StepSummary* summary) {
  assert(!net.empty());
  const std::vector<Change>& changes = index->changes();
  summary->set_id(step.step.id);
  summary->set_program(std::string(step.step.program.text()));
  summary->set_undoes(step.step.undoes);
  summary->set_author(changes[step.changes.front()].time.author);
  summary->set_wall_began(changes[step.changes.front()].time.begin);
  summary->set_wall_first(changes[net.front().first].time.begin);
  summary->set_wall_last(changes[std::ranges::max(net, {}, &NetChange::last).last].time.begin);

  struct Listed {
    const DirectoryPath* directory = nullptr;
    NetChange net;
  };
  std::vector<Listed> listed;
  for (const NetChange& one : WithoutDestinations(*index, net)) {
    const Change& first = changes[one.first];
    KVFS_ASSIGN_OR_RETURN(const auto* directory, index->DirectoryOf(first.place, first));
    listed.push_back({directory, one});
    summary->set_created(summary->created() + (first.before.ino == 0 ? 1 : 0));
  }
  summary->set_count(listed.size());
  // A person has worked on the files of a repository, and not on those of git.
  const auto rank = [](const Listed& one) {
    return std::tuple(one.directory->unit != 0, one.directory->path.size(), one.net.first);
  };
  std::ranges::partial_sort(
      listed, std::ranges::next(listed.begin(), kDescribedChanges, listed.end()), {}, rank);
  for (const Listed& one : listed | std::views::take(kDescribedChanges)) {
    KVFS_RETURN_IF_ERROR(DescribeChange(index, one.net, summary->add_changes()));
  }
  if (!listed.empty()) {
    summary->set_lacks_version(changes[listed.front().net.first].is_later);
    const Bytes& top = summary->changes(0).path();
    summary->set_count_below(std::ranges::count_if(listed, [&top](const Listed& one) {
      const Bytes& path = one.directory->path;
      return path.starts_with(top) && (path.size() == top.size() || path[top.size()] == '/');
    }));
  }
  return Status::Ok();
}

Status ListSteps(StepIndex* index, const pb::MomentRequest::Changes& request,
                 std::span<const pb::RecentStep> recent, pb::MomentReply* reply) {
  for (const IndexedStep& step : index->steps()) {
    if (request.only_step() != 0 && step.step.id != request.only_step()) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const ChangeList wanted, index->WantedOf(step.changes));
    KVFS_ASSIGN_OR_RETURN(const std::vector<NetChange> net, index->NetChangesOf(wanted));
    if (net.empty()) {
      continue;
    }
    if (std::cmp_equal(reply->steps_size(), request.max_steps())) {
      reply->set_more(true);
      break;
    }
    pb::StepSummary* const summary = reply->add_steps();
    KVFS_RETURN_IF_ERROR(DescribeStep(index, step, net, summary));
    const auto seen = std::ranges::find(recent, step.step.id, &pb::RecentStep::id);
    summary->set_is_running(seen != recent.end() && !seen->has_ended() &&
                            summary->wall_last() - summary->wall_began() >= kStepPauseMicros);
  }
  return Status::Ok();
}

Status ListCreated(StepIndex* index, uint32_t limit, pb::MomentReply* reply) {
  for (size_t i = index->changes().size(); i-- > 0;) {
    const Change& change = index->changes()[i];
    if (change.before.ino != 0 || change.source.has_value() || change.is_later) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const bool is_wanted, index->IsWanted(change));
    reply->set_count(reply->count() + (is_wanted ? 1 : 0));
    if (is_wanted && reply->count() <= limit) {
      KVFS_RETURN_IF_ERROR(DescribeChange(index, {.first = i, .last = i}, reply->add_created()));
    }
  }
  return Status::Ok();
}

}  // namespace kvfs::fs::moments
