#include "tools/admin/render/render_cache.h"

#include "kvcore/base/plural.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"

namespace kvfs::tools {

std::string FullCopiesText(const admin::CacheStatus& cache) {
  return Plural(cache.full_copies(), "full copy", "full copies") +
         (cache.full_copies() <= 1 ? "; keep a backup, or join another machine without --cache"
                                   : "");
}

std::string CacheText(const admin::CacheStatus& cache) {
  std::string text = "Content: " + FullCopiesText(cache) + "\n";
  if (!cache.is_thin()) {
    return text + (cache.is_filling() ? "This machine is fetching all content.\n" : "");
  }
  text += "Cache: " + FormatSize(cache.cached_bytes()) + " of " + FormatSize(cache.limit_bytes()) +
          "; " + FormatSize(cache.pinned_bytes()) + " pinned; " + FormatSize(cache.unsent_bytes()) +
          " only on this machine\n";
  if (cache.missing_bytes() > 0) {
    text += "Pinned files lack " + FormatSize(cache.missing_bytes()) +
            (cache.fetch_error().empty() ? "" : ": " + Printable(cache.fetch_error())) + ".\n";
  }
  return text;
}

nlohmann::json CacheJson(const admin::CacheStatus& cache) {
  return {
      {"is_thin", cache.is_thin()},
      {"is_filling", cache.is_filling()},
      {"full_copies", cache.full_copies()},
      {"thin_nodes", std::vector<uint64_t>(cache.thin_nodes().begin(), cache.thin_nodes().end())},
      {"limit_bytes", cache.limit_bytes()},
      {"cached_bytes", cache.cached_bytes()},
      {"pinned_bytes", cache.pinned_bytes()},
      {"unsent_bytes", cache.unsent_bytes()},
      {"missing_bytes", cache.missing_bytes()},
      {"pins", std::vector<std::string>(cache.pins().begin(), cache.pins().end())}};
}

std::string PresenceText(const admin::Presence& presence) {
  return FormatSize(presence.bytes() - presence.absent_bytes()) + " of " +
         FormatSize(presence.bytes()) + (presence.is_pinned() ? ", pinned" : "") +
         (presence.unsent_bytes() > 0
              ? "; " + FormatSize(presence.unsent_bytes()) + " not yet on a full machine"
              : "");
}

nlohmann::json PresenceJson(const admin::Presence& presence) {
  return {{"bytes", presence.bytes()},
          {"absent_bytes", presence.absent_bytes()},
          {"unsent_bytes", presence.unsent_bytes()},
          {"is_pinned", presence.is_pinned()}};
}

}  // namespace kvfs::tools
