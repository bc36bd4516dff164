#include "tools/admin/render/ring_svg.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cmath>
#include <numbers>

#include "kvcore/base/plural.h"
#include "tools/admin/render/render.h"

namespace kvfs::tools {
namespace {

constexpr double kCentre = 260;
constexpr double kOuterRadius = 250;
constexpr double kInnerRadius = 110;
constexpr int kLegendLeft = 540;
constexpr int kLineHeight = 22;

// Far apart for neighbours, however many there are.
std::string ColourOf(size_t index) {
  constexpr double kGoldenAngle = 137.508;
  return fmt::format("hsl({:.0f},60%,{}%)",
                     std::fmod(static_cast<double>(index) * kGoldenAngle, 360),
                     index % 2 == 0 ? 52 : 66);
}

// A piece of a circle, from one share of its turn to another, at most half of it apart.
std::string Sector(double from, double to, double inner, double outer, const std::string& colour) {
  const auto at = [](double share, double radius) {
    const double angle = 2 * std::numbers::pi * share;
    return fmt::format("{:.2f},{:.2f}", kCentre + radius * std::sin(angle),
                       kCentre - radius * std::cos(angle));
  };
  return fmt::format("<path fill=\"{}\" d=\"M{} A{},{} 0 0 1 {} L{} A{},{} 0 0 0 {} Z\"/>\n",
                     colour, at(from, outer), outer, outer, at(to, outer), at(to, inner), inner,
                     inner, at(from, inner));
}

// Zones and datacentres are named by people.
std::string Escaped(const std::string& text) {
  std::string out;
  for (const char c : text) {
    if (static_cast<unsigned char>(c) < ' ') {  // invalid in XML, and unsafe on a terminal
      out += '?';
      continue;
    }
    out += c == '<' ? "&lt;" : c == '&' ? "&amp;" : c == '>' ? "&gt;" : std::string(1, c);
  }
  return out;
}

}  // namespace

std::string RingSvg(const ring::Layout& layout) {
  const auto& members = layout.members();
  const auto counts = layout.PartitionsPerMember();
  const int height = std::max<int>(520, 60 + kLineHeight * static_cast<int>(members.size()));
  std::string out = fmt::format(
      "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 900 {}\" "
      "font-family=\"sans-serif\" font-size=\"14\">\n",
      height);
  const uint32_t partitions = layout.partition_count();
  const double width = (kOuterRadius - kInnerRadius) / static_cast<double>(layout.replica_count());
  for (size_t replica = 0; replica < layout.replica_count(); ++replica) {
    const double outer = kOuterRadius - width * static_cast<double>(replica);
    for (uint32_t begin = 0; begin < partitions;) {
      const uint16_t member = layout.Replicas(begin)[replica];
      uint32_t end = begin + 1;
      while (end < partitions && end - begin < partitions / 2 &&
             layout.Replicas(end)[replica] == member) {
        ++end;
      }
      out += Sector(static_cast<double>(begin) / partitions, static_cast<double>(end) / partitions,
                    outer - width + 1, outer, ColourOf(member));
      begin = end;
    }
  }
  out +=
      fmt::format("<text x=\"{}\" y=\"30\" font-weight=\"bold\">layout {}: {}, {} of each</text>\n",
                  kLegendLeft, layout.id().number, Plural(partitions, "partition"),
                  Plural(layout.replica_count(), "replica"));
  for (size_t i = 0; i < members.size(); ++i) {
    const int y = 60 + kLineHeight * static_cast<int>(i);
    const bool show_datacentre =
        layout.spec().datacentres.size() > 1 || IsNamedDatacentre(members[i].datacentre);
    std::string where = show_datacentre ? members[i].datacentre : "";
    where += (where.empty() || members[i].zone.empty() ? "" : ", ") + members[i].zone;
    out += fmt::format(
        "<rect x=\"{}\" y=\"{}\" width=\"14\" height=\"14\" fill=\"{}\"/>"
        "<text x=\"{}\" y=\"{}\">node {}{}: {}</text>\n",
        kLegendLeft, y - 12, ColourOf(i), kLegendLeft + 22, y, members[i].node,
        where.empty() ? "" : " (" + Escaped(where) + ")", Plural(counts[i], "partition"));
  }
  return out + "</svg>\n";
}

}  // namespace kvfs::tools
