#include "tools/admin/render/render_kv.h"

#include <algorithm>
#include <cstdint>
#include <format>

#include "kvcore/base/bytes.h"
#include "kvcore/base/plural.h"
#include "kvcore/versioning/hybrid_clock.h"
#include "tools/admin/render/key_text.h"

namespace kvfs::tools {
namespace {

constexpr size_t kShownKvValue = 60;

// For people: cut, and nothing that a terminal would act on.
std::string KvValueText(const admin::KvSibling& sibling) {
  const std::string& value = sibling.value();
  if (sibling.tombstone()) {
    return "deleted";
  }
  if (value.empty()) {
    return "(empty)";
  }
  const bool printable = std::ranges::all_of(value, [](char c) { return c >= ' ' && c <= '~'; });
  const std::string shown = printable ? value : "0x" + ToHex(value.substr(0, kShownKvValue));
  if (shown.size() <= kShownKvValue) {
    return shown;
  }
  return std::format("{}~ ({} bytes)", shown.substr(0, kShownKvValue - 1), value.size());
}

// The leading digits of the random storage epoch tell the writers apart.
std::string KvDotText(uint64_t epoch, uint64_t counter) {
  return std::format("{:08x}:{}", epoch >> 32, counter);
}

}  // namespace

nlohmann::json KvItemJson(const admin::KvItem& item) {
  nlohmann::json clock = nlohmann::json::array();
  for (const admin::KvDot& seen : item.clock()) {
    clock.push_back({{"epoch", seen.epoch()}, {"counter", seen.counter()}});
  }
  nlohmann::json siblings = nlohmann::json::array();
  for (const admin::KvSibling& sibling : item.siblings()) {
    siblings.push_back({{"value", sibling.value()},
                        {"value_hex", ToHex(sibling.value())},
                        {"tombstone", sibling.tombstone()},
                        {"epoch", sibling.epoch()},
                        {"counter", sibling.counter()},
                        {"clock", clock},
                        {"time_millis", versioning::MillisOf(sibling.time())}});
  }
  return {{"ck", ToHex(item.ck())}, {"siblings", siblings}, {"context", item.context()}};
}

std::string KvVersionsText(const admin::KvItem& item) {
  std::string past;
  for (const admin::KvDot& seen : item.clock()) {
    past += (past.empty() ? "" : ", ") + KvDotText(seen.epoch(), seen.counter());
  }
  std::string out = Plural(static_cast<uint64_t>(item.siblings_size()), "version") + ":\n";
  for (const admin::KvSibling& sibling : item.siblings()) {
    out += std::format("[{} after {{{}}}] {}\n", KvDotText(sibling.epoch(), sibling.counter()),
                       past, KvValueText(sibling));
  }
  return out + "context: " + item.context() + "\n";
}

nlohmann::json KvPageJson(const admin::KvScanResponse& page) {
  nlohmann::json items = nlohmann::json::array();
  for (const admin::KvItem& item : page.items()) {
    items.push_back(KvItemJson(item));
  }
  return {{"items", items}, {"more", page.more()}};
}

std::string KvPageText(const admin::KvScanResponse& page) {
  std::string out;
  for (const admin::KvItem& item : page.items()) {
    for (const admin::KvSibling& sibling : item.siblings()) {
      out += FormatKey(item.ck()) + "  " + KvValueText(sibling);
      if (item.siblings_size() > 1) {
        out += "  [" + KvDotText(sibling.epoch(), sibling.counter()) + "]";
      }
      out += "\n";
    }
  }
  if (page.more()) {
    out += "... more items follow; raise --limit, or continue with --begin\n";
  }
  return out.empty() ? "no items\n" : out;
}

}  // namespace kvfs::tools
