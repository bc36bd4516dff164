#include "fs/local/private_rules.h"

#include <algorithm>

#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

constexpr size_t kRandomLetters = 6;  // as in mkstemp(3)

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

bool IsDecimalDigit(char letter) { return letter >= '0' && letter <= '9'; }

// Python also uses the underscore.
bool IsRandomLetter(char letter) {
  return IsDecimalDigit(letter) || (letter >= 'a' && letter <= 'z') ||
         (letter >= 'A' && letter <= 'Z') || letter == '_';
}

bool MayEndRandomly(ByteView name) {
  return name.size() >= kRandomLetters &&
         std::ranges::all_of(name.substr(name.size() - kRandomLetters), IsRandomLetter);
}

bool IsTemporaryWord(ByteView word) { return word == "tmp" || word == "temp" || word == "new"; }

// A word that only begins or lies in a name says nothing: template.txt, temp.csv, tmpfiles.conf.
bool IsCalledTemporary(ByteView name) {
  const size_t dot = name.rfind('.');
  const ByteView last_part = dot == ByteView::npos ? name : name.substr(dot + 1);
  const bool has_numbered_suffix = name.contains(".tmp.") || name.contains(".tmp-");
  const bool is_of_glib = name.starts_with(".goutputstream-");
  return IsTemporaryWord(last_part) || has_numbered_suffix || is_of_glib;
}

}  // namespace

std::optional<ByteView> OriginalOfBackup(ByteView name) {
  if (!name.ends_with('~')) {
    return std::nullopt;
  }
  name.remove_suffix(1);
  if (const size_t mark = name.rfind(".~"); mark != ByteView::npos) {
    const ByteView number = name.substr(mark + 2);
    if (!number.empty() && std::ranges::all_of(number, IsDecimalDigit)) {
      return name.substr(0, mark);
    }
  }
  return name;
}

std::vector<Bytes> OriginalsOfEditorFile(ByteView name) {
  std::vector<Bytes> names;
  if (const size_t dot = name.rfind('.'); dot != ByteView::npos) {
    const ByteView suffix = name.substr(dot + 1);
    const bool is_swap = suffix.size() == 3 && suffix.starts_with("sw");  // swp, then swo, ...
    if (is_swap || suffix == "un~" || suffix == "kate-swp") {
      AddUnhidden(name.substr(0, dot), &names);
    }
  }
  if (const std::optional<ByteView> original = OriginalOfBackup(name)) {
    names.emplace_back(*original);
  }
  if (name.size() > 2 && name.starts_with('#') && name.ends_with('#')) {  // Emacs
    names.emplace_back(name.substr(1, name.size() - 2));
  }
  EraseImpossible(&names);
  return names;
}

std::vector<Bytes> TargetsOfTemporary(ByteView name) {
  std::vector<Bytes> names;
  const size_t dot = name.rfind('.');
  if (dot == ByteView::npos) {
    return names;
  }
  const ByteView suffix = name.substr(dot + 1);
  const bool may_be_random = suffix.size() == kRandomLetters && MayEndRandomly(suffix);
  if (!may_be_random && !IsTemporaryWord(suffix)) {
    return names;
  }
  AddUnhidden(name.substr(0, dot), &names);
  if (names.empty()) {
    names.emplace_back(name.substr(0, dot));
  }
  EraseImpossible(&names);
  return names;
}

bool MayBecomeLocal(const NewSharedFile& file) {
  // Only O_EXCL shows that the file is new, and a log is read while it grows.
  if ((file.flags & (O_EXCL | O_APPEND)) != O_EXCL) {
    return false;
  }
  const bool is_called_temporary = IsCalledTemporary(file.name);
  // Random letters can look like a word, as in .env.sample or Makefile. But mkstemp(3) and its
  // likes open a file for reading too, which cp, install and tar do not.
  const bool is_read_write = (file.flags & O_ACCMODE) == O_RDWR;
  const bool is_owner_only = (file.mode & (S_IRWXG | S_IRWXO)) == 0;
  // The random letters of mktemp(1) and Python may be followed by an extension.
  const bool may_be_random = MayEndRandomly(file.name) || file.name.starts_with("tmp");
  const bool is_of_mkstemp = is_read_write && is_owner_only && may_be_random;

  const bool is_next_version = file.has_local_target && (is_called_temporary || is_read_write);
  const bool is_temporary = is_called_temporary || is_of_mkstemp;
  return is_next_version || (file.is_beside_local_file && is_temporary);
}

std::optional<int64_t> PrivateHold::EndMicros() const {
  if (has_writer) {
    return std::nullopt;
  }
  return closed_micros + kRenameMicros;
}

}  // namespace kvfs::fs
