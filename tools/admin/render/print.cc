#include "tools/admin/render/print.h"

#include <cstdlib>
#include <utility>

#include "tools/admin/render/latin1_json.h"

namespace kvfs::tools {
namespace {

thread_local JsonCollector* current_collector = nullptr;

}  // namespace

JsonCollector::JsonCollector() : outer_(std::exchange(current_collector, this)) {}

JsonCollector::~JsonCollector() { current_collector = outer_; }

void PrintJson(const nlohmann::json& value) {
  if (current_collector != nullptr) {
    current_collector->value_ = value;
    return;
  }
  using nlohmann::json;
  if (std::getenv(kLatin1JsonVariable) != nullptr) {
    std::puts(Latin1Json(value).c_str());
    return;
  }
  std::printf("%s\n", value.dump(2, ' ', false, json::error_handler_t::replace).c_str());
}

}  // namespace kvfs::tools
