#include "tools/admin/check/export_forecast.h"

#include <ranges>

#include "fs/tree/file_chunks.h"

namespace kvfs::tools {

std::vector<client::ChunkDrop> ExportForecast::ChunksToRead(fs::InodeRef file) {
  std::vector<client::ChunkDrop> tops;
  const auto versions = tree_->Load(file);
  if (!versions.ok()) {
    return tops;
  }
  for (const fs::StoredTree::Version& version : *versions) {
    fs::derive::AddTopChunks(file, version.record, &tops);
  }
  const bool has_links = !tops.empty() && versions->front().record.nlink() > 1;
  if (has_links && !visited_.insert(file.ino).second) {
    tops.clear();  // the export makes a link
  }
  return tops;
}

void ExportForecast::AnnounceMore() {
  while (!unvisited_.empty() && announced_.size() < journal::vault::ReadAhead::kFilesAhead) {
    const fs::InodeRef next = unvisited_.back();
    unvisited_.pop_back();
    if (next.ino != next.home) {
      read_ahead_->Announce(ChunksToRead(next));
      announced_.push_back(next.ino);
    } else if (visited_.insert(next.ino).second) {
      std::vector<fs::StoredTree::Name> names;
      (void)tree_->ListNames(next.ino, &names);
      for (const fs::StoredTree::Name& name : names | std::views::reverse) {
        unvisited_.push_back(name.ref);
      }
    }
  }
}

uint64_t ExportForecast::Measure() const {
  uint64_t bytes = 0;
  std::set<fs::Ino> seen;
  for (std::vector<fs::InodeRef> left = unvisited_; !left.empty();) {
    const fs::InodeRef next = left.back();
    left.pop_back();
    if (!seen.insert(next.ino).second) {
      continue;
    }
    if (next.ino == next.home) {
      std::vector<fs::StoredTree::Name> names;
      (void)tree_->ListNames(next.ino, &names);
      left.append_range(names | std::views::transform(&fs::StoredTree::Name::ref));
    } else if (const auto versions = tree_->Load(next); versions.ok()) {
      bytes += versions->front().record.size();
    }
  }
  return bytes;
}

void ExportForecast::EndFile() {
  announced_.pop_front();
  read_ahead_->EndFile();
}

void ExportForecast::Reach(fs::Ino file) {
  if (is_in_file_) {
    EndFile();
  }
  for (AnnounceMore(); !announced_.empty() && announced_.front() != file; AnnounceMore()) {
    EndFile();
  }
  is_in_file_ = !announced_.empty();
}

}  // namespace kvfs::tools
