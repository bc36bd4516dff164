#include "fs/meta/model/lineage.h"

#include <algorithm>

namespace kvfs::fs {
namespace {

constexpr int kWriterBits = 32;

uint32_t WriterOf(Revision revision) { return static_cast<uint32_t>(revision); }

}  // namespace

Revision RevisionOf(const pb::Inode& record) {
  return record.lineage().empty() ? 0 : *record.lineage().rbegin();
}

void AddRevision(uint32_t writer, pb::Inode* record) {
  const uint64_t count = (RevisionOf(*record) >> kWriterBits) + 1;
  auto& lineage = *record->mutable_lineage();
  const auto own = std::ranges::find(lineage, writer, WriterOf);
  if (own != lineage.end()) {
    lineage.erase(own);
  } else if (lineage.size() >= kMaxLineage) {
    lineage.erase(lineage.begin());
  }
  lineage.Add(count << kWriterBits | writer);
}

bool Precedes(const pb::Inode& earlier, const pb::Inode& later) {
  const Revision revision = RevisionOf(earlier);
  const auto of_later = std::ranges::find(later.lineage(), WriterOf(revision), WriterOf);
  return revision < RevisionOf(later) &&
         (revision == 0 || (of_later != later.lineage().end() && revision <= *of_later));
}

std::optional<Revision> CommonRevision(const pb::Inode& a, const pb::Inode& b) {
  Revision common = 0;
  for (const Revision of_a : a.lineage()) {
    const auto of_b = std::ranges::find(b.lineage(), WriterOf(of_a), WriterOf);
    if (of_b != b.lineage().end()) {
      common = std::max(common, std::min(of_a, *of_b));
    }
  }
  if (common == RevisionOf(a) || common == RevisionOf(b)) {
    return std::nullopt;
  }
  return common;
}

}  // namespace kvfs::fs
