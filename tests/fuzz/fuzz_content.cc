// The readers of users' files. git's files never count as a log, and a WAL's frame lies within it.
#include "fs/local/ignore_list.h"
#include "fs/local/own_list.h"
#include "fs/model/appended_lines.h"
#include "fs/model/git_format.h"
#include "fs/model/sqlite_format.h"
#include "tests/fuzz/check.h"
#include "tests/fuzz/targets.h"

namespace kvfs::fuzz {

void FuzzContent(const uint8_t* data, size_t size) {
  const ByteView content(reinterpret_cast<const char*>(data), size);
  FUZZ_CHECK(!fs::git::DigestOfIndex(content).has_value() ||
             !fs::appended_lines::AreLines(content));
  // A split index is merged with any file that is given as its shared index, even itself.
  FUZZ_CHECK(!fs::git::DigestOfIndex(content, content).has_value() || content.starts_with("DIRC"));
  FUZZ_CHECK(fs::sqlite::SuperJournalOf(content).size() <= size);
  FUZZ_CHECK(!fs::git::IsReflog(content) || !fs::appended_lines::AreLines(content));
  const fs::IgnoreList list = fs::ParseIgnoreList(content);
  const fs::IgnorePattern* const match = list.Match("node_modules", /*is_directory=*/false);
  FUZZ_CHECK(match == nullptr || (!match->is_negated && !match->is_for_directories));
  if (const auto own = fs::OwnList::Parse({{".stignore", Bytes(content)}}); own.error().empty()) {
    // The text that is kept as the last good list means the same.
    const auto again = fs::OwnList::Parse({{".stignore", own.text()}});
    FUZZ_CHECK(!again.error().empty() ||
               (again.Match("/a/b") == nullptr) == (own.Match("/a/b") == nullptr));
  }
  if (const auto start = fs::sqlite::FrameEndingAt(content, size)) {
    FUZZ_CHECK(*start >= fs::sqlite::kWalHeaderBytes &&
               *start <= size - fs::sqlite::kFrameHeaderBytes);
  }
}

}  // namespace kvfs::fuzz
