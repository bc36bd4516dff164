#include "kvcore/ops/kv_quorum.h"

#include <algorithm>
#include <charconv>
#include <format>

#include "kvcore/base/plural.h"
#include "kvcore/replication/quorum/level.h"

namespace kvfs::ops {
namespace {

// During a layout change there are two sets, and N is the size of the larger.
size_t ReplicationFactor(const replication::Electorate& replicas) {
  size_t most = 0;
  for (const auto& set : replicas.sets) {
    most = std::max(most, set.size());
  }
  return most;
}

}  // namespace

Result<KvQuorum> KvQuorum::Parse(std::string_view text, Use use, std::string_view datacentre,
                                 const replication::Electorate& replicas) {
  using replication::Level;
  text = text.empty() ? std::string_view("quorum") : text;
  const size_t all = ReplicationFactor(replicas);
  const size_t majority = all / 2 + 1;
  KvQuorum quorum;
  quorum.replicas_ = replicas;
  quorum.name_ = std::format("{}={}", use == Use::kRead ? 'R' : 'W', text);
  if (text.find_first_not_of("-0123456789") == std::string_view::npos) {
    const auto [end, error] =
        std::from_chars(text.data(), text.data() + text.size(), quorum.count_);
    const bool is_number = error == std::errc() && end == text.data() + text.size();
    if (!is_number || quorum.count_ < 1 || quorum.count_ > all) {
      return Status::InvalidArgument(
          std::format("{} is impossible with {}; pass a number from 1 to {}", quorum.name_,
                      Plural(all, "replica"), all));
    }
    quorum.needs_majority_ = quorum.count_ >= majority;
  } else {
    const Result<Level> level = replication::ParseLevel(text);
    if (!level.ok()) {
      return Status::InvalidArgument(level.status().message() + ", or a number of replicas");
    }
    quorum.needs_majority_ = !replication::IsWeak(*level);
    if (*level == Level::kOne) {
      quorum.count_ = 1;
    } else if (*level == Level::kQuorum) {
      quorum.count_ = majority;
    } else if (*level == Level::kAll) {
      quorum.count_ = replicas.homes.size();
    } else {
      quorum.by_site_ = replication::ElectorateAt(*level, datacentre, replicas);
      if (quorum.by_site_->homes.empty()) {
        return Status::InvalidArgument(std::format(
            "{} is impossible, because datacentre {} has no replica of this key; use quorum",
            quorum.name_, datacentre));
      }
    }
  }
  // A new primary recovers from any majority, so it could lose what fewer replicas hold.
  if (use == Use::kWrite) {
    const size_t asked =
        quorum.by_site_.has_value() ? quorum.by_site_->homes.size() / 2 + 1 : quorum.count_;
    if (asked < majority) {
      quorum.note_ = std::format("{} acts as W={}, because a write needs a majority of the {}",
                                 quorum.name_, majority, Plural(all, "replica"));
    }
    quorum.needs_majority_ = true;
  }
  if (quorum.needs_majority_) {
    quorum.count_ = std::max(quorum.count_, majority);
  }
  return quorum;
}

bool KvQuorum::exceeds_majority() const {
  return by_site_.has_value() || count_ > ReplicationFactor(replicas_) / 2 + 1;
}

bool KvQuorum::IsMetBy(const std::set<env::NodeId>& answered) const {
  const auto has_answered = [&](env::NodeId node) { return answered.contains(node); };
  const bool has_count = answered.size() >= count_;
  const bool has_majority = !needs_majority_ || replicas_.HasMajority(has_answered);
  const bool has_sites = !by_site_.has_value() || by_site_->HasMajority(has_answered);
  return has_count && has_majority && has_sites;
}

std::string KvQuorum::DescribeShortfall(const std::set<env::NodeId>& answered) const {
  std::string missing;
  for (const env::NodeId node : std::set(replicas_.homes.begin(), replicas_.homes.end())) {
    if (!answered.contains(node)) {
      missing += std::format("{}node {}", missing.empty() ? "" : ", ", node);
    }
  }
  std::string need = std::to_string(count_);
  if (answered.size() >= count_) {
    need = by_site_.has_value() ? "a majority in each datacentre that it counts"
                                : "a majority in both layouts of the present change";
  }
  return std::format("reached {} of {}, and {} needs {} (missing: {})", answered.size(),
                     Plural(replicas_.homes.size(), "replica"), name_, need, missing);
}

}  // namespace kvfs::ops
