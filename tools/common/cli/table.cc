#include "tools/common/cli/table.h"

#include <algorithm>
#include <cctype>

#include "tools/common/cli/printable.h"

namespace kvfs::tools {
namespace {

bool IsNumeric(const std::string& cell) {
  return !cell.empty() && std::isdigit(static_cast<unsigned char>(cell[0])) != 0;
}

// Stands where there is no number.
bool IsBlank(const std::string& cell) { return cell.empty() || cell == "?" || cell == "-"; }

}  // namespace

std::string Facts::Text() const {
  size_t width = 0;
  for (const auto& [name, value] : rows_) {
    if (value != kHeading) {
      width = std::max(width, name.size());
    }
  }
  std::string out;
  for (const auto& [name, value] : rows_) {
    if (value == kHeading) {
      out += (out.empty() ? "" : "\n") + Printable(name) + "\n";
    } else {
      out += "  " + name + std::string(width - name.size() + 2, ' ') + Printable(value) + "\n";
    }
  }
  return out;
}

std::string FormatTable(const std::vector<std::string>& header,
                        const std::vector<std::vector<std::string>>& rows) {
  std::vector<size_t> widths;
  std::vector<bool> right;
  for (size_t column = 0; column < header.size(); ++column) {
    size_t width = Printable(header[column]).size();
    bool has_numbers = false;
    bool has_words = false;
    for (const auto& row : rows) {
      const std::string cell = Printable(row[column]);
      width = std::max(width, cell.size());
      has_numbers = has_numbers || IsNumeric(cell);
      has_words = has_words || !(IsNumeric(cell) || IsBlank(cell));
    }
    widths.push_back(width);
    right.push_back(has_numbers && !has_words);
  }
  std::string out;
  const auto add = [&](const std::vector<std::string>& cells) {
    std::string line;
    for (size_t column = 0; column < cells.size(); ++column) {
      const std::string cell = Printable(cells[column]);
      const std::string padding(widths[column] - cell.size(), ' ');
      line += (column == 0 ? "" : "  ") + (right[column] ? padding + cell : cell + padding);
    }
    line.erase(line.find_last_not_of(' ') + 1);
    out += line + "\n";
  };
  add(header);
  for (const auto& row : rows) {
    add(row);
  }
  return out;
}

}  // namespace kvfs::tools
