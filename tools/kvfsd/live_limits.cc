#include "tools/kvfsd/live_limits.h"

#include <algorithm>
#include <charconv>

#include "tools/common/cli/size.h"
#include "tools/kvfsd/node_options.h"

namespace kvfs::tools {
namespace {

template <typename Number>
Status ParseLimitNumber(const std::string& text, Number* to) {
  const char* const end = text.data() + text.size();
  const auto parsed = std::from_chars(text.data(), end, *to);
  if (parsed.ec != std::errc() || parsed.ptr != end) {
    return Status::InvalidArgument("'" + text + "' is not a number, or is too large");
  }
  return Status::Ok();
}

Status ParseLimitRate(const std::string& text, uint64_t* to) {
  if (text == "unlimited") {  // as `config get` shows it
    *to = 0;
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(*to, ParseSize(text));
  return Status::Ok();
}

Status ParseLimit(const std::string& name, const std::string& value, NodeServiceOptions* options) {
  if (name == "max-hints") {
    return ParseLimitNumber(value, &options->max_hints);
  }
  if (name == "rebuild-after") {
    return ParseLimitNumber(value, &options->rebuild_after_seconds);
  }
  if (name == "move-rate") {
    return ParseLimitRate(value, &options->move_bytes_per_second);
  }
  if (name == "scrub-rate") {
    return ParseLimitRate(value, &options->scrub_bytes_per_second);
  }
  if (name == "client-rate") {
    return ParseLimitRate(value, &options->client_bytes_per_second);
  }
  return ParseLimitRate(value, &options->bandwidth_limit);
}

}  // namespace

uint64_t MoveRateOf(const NodeServiceOptions& options) {
  return options.bandwidth_limit == 0
             ? options.move_bytes_per_second
             : std::min(options.move_bytes_per_second, options.bandwidth_limit);
}

std::vector<ProcessAdmin::Setting> LiveLimits::Settings() {
  std::vector<ProcessAdmin::Setting> settings;
  for (const char* const name :
       {"bwlimit", "client-rate", "max-hints", "move-rate", "rebuild-after", "scrub-rate"}) {
    settings.push_back(
        {.name = name,
         .get = [this, name] { return Get(name); },
         .set = [this, name](const std::string& value) { return Set(name, value); }});
  }
  return settings;
}

void LiveLimits::SetNode(node::ClusterNode* node) {
  const std::lock_guard lock(mutex_);
  node_ = node;
}

std::string LiveLimits::Get(const std::string& name) {
  const std::lock_guard lock(mutex_);
  for (const auto& [option, value] : ShownOptions(options_)) {
    if (option == name) {
      return value;
    }
  }
  return {};
}

Status LiveLimits::Set(const std::string& name, const std::string& value) {
  const std::lock_guard lock(mutex_);
  if (node_ == nullptr) {
    return Status::Unavailable("the node is still starting; try again in a moment");
  }
  NodeServiceOptions changed = options_;
  KVFS_RETURN_IF_ERROR(ParseLimit(name, value, &changed));
  KVFS_RETURN_IF_ERROR(CheckNodeServiceOptions(changed));
  options_ = std::move(changed);
  node_->bandwidth()->SetRate(options_.bandwidth_limit);
  node_->client_gate()->set_bytes_per_second(options_.client_bytes_per_second);
  node_->chunks()->set_max_hints(options_.max_hints);
  node_->mover()->set_bytes_per_second(MoveRateOf(options_));
  node_->absences()->set_dead_micros(int64_t{options_.rebuild_after_seconds} * 1'000'000);
  node_->scrubber()->set_bytes_per_second(options_.scrub_bytes_per_second);
  return Status::Ok();
}

}  // namespace kvfs::tools
