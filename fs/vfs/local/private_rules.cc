#include "fs/vfs/local/private_rules.h"

#include <algorithm>

namespace kvfs::fs {
namespace {

// A program hides its file with a leading dot, unless the name has one already.
void AddUnhidden(ByteView stem, std::vector<Bytes>* names) {
  if (stem.starts_with('.')) {
    names->emplace_back(stem.substr(1));
    names->emplace_back(stem);
  }
}

void EraseImpossible(std::vector<Bytes>* names) {
  std::erase_if(*names,
                [](const Bytes& name) { return name.empty() || name == "." || name == ".."; });
}

bool IsRandomLetter(char letter) {
  return (letter >= '0' && letter <= '9') || (letter >= 'a' && letter <= 'z') ||
         (letter >= 'A' && letter <= 'Z');
}

}  // namespace

std::vector<Bytes> OriginalsOfEditorFile(ByteView name) {
  std::vector<Bytes> names;
  if (const size_t dot = name.rfind('.'); dot != ByteView::npos) {
    const ByteView suffix = name.substr(dot + 1);
    const bool is_swap = suffix.size() == 3 && suffix.starts_with("sw");  // swp, then swo, ...
    if (is_swap || suffix == "un~" || suffix == "kate-swp") {
      AddUnhidden(name.substr(0, dot), &names);
    }
  }
  if (name.ends_with('~')) {
    names.emplace_back(name.substr(0, name.size() - 1));
  }
  if (name.size() > 2 && name.starts_with('#') && name.ends_with('#')) {  // Emacs
    names.emplace_back(name.substr(1, name.size() - 2));
  }
  EraseImpossible(&names);
  return names;
}

std::vector<Bytes> TargetsOfTemporary(ByteView name) {
  constexpr size_t kRandomLetters = 6;
  std::vector<Bytes> names;
  const size_t dot = name.rfind('.');
  if (dot == ByteView::npos || name.size() - dot - 1 != kRandomLetters ||
      !std::ranges::all_of(name.substr(dot + 1), IsRandomLetter)) {
    return names;
  }
  AddUnhidden(name.substr(0, dot), &names);
  if (names.empty()) {
    names.emplace_back(name.substr(0, dot));
  }
  EraseImpossible(&names);
  return names;
}

std::optional<int64_t> PrivateHold::EndMicros() const {
  if (!is_owner_only && size > kMaxOrdinaryBytes) {
    return 0;
  }
  if (!has_writer) {
    return closed_micros + kRenameMicros;
  }
  if (is_owner_only) {  // however slow its program is
    return std::nullopt;
  }
  return std::min(grown_micros + kRestMicros, wanted_micros);
}

}  // namespace kvfs::fs
