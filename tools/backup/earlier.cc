#include "tools/backup/earlier.h"

#include <sys/stat.h>

#include <algorithm>

namespace kvfs::tools {
namespace {

bool IsSame(const backup::Time& a, const backup::Time& b) {
  return a.seconds() == b.seconds() && a.nanos() == b.nanos();
}

}  // namespace

bool ComesBefore(const std::string& a, const std::string& b) {
  // The slash ends a name, so it comes before every other byte.
  const auto order = [](char byte) {
    return byte == '/' ? 0 : static_cast<int>(static_cast<unsigned char>(byte)) + 1;
  };
  return std::lexicographical_compare(
      a.begin(), a.end(), b.begin(), b.end(),
      [&](char left, char right) { return order(left) < order(right); });
}

Result<EarlierBackup> EarlierBackup::Open(const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(FrameReader reader, FrameReader::Open(path));
  EarlierBackup earlier(std::move(reader));
  backup::Frame header;
  KVFS_RETURN_IF_ERROR(earlier.reader_.Read(&header));
  if (!header.has_header() || header.header().chunk_bytes() != kBackupChunkBytes) {
    return Status::Corruption(path + " has no valid backup header");
  }
  KVFS_RETURN_IF_ERROR(earlier.reader_.Read(&earlier.next_));
  earlier.Advance();
  return earlier;
}

void EarlierBackup::Advance() {
  content_.clear();
  if (!next_.has_entry() || next_.entry().depth() > lengths_.size()) {
    ended_ = true;
    return;
  }
  present_ = std::move(*next_.mutable_entry());
  lengths_.resize(present_.depth());
  path_.resize(lengths_.empty() ? 0 : lengths_.back());
  if (present_.depth() > 0) {
    path_ += "/" + present_.name();
  }
  lengths_.push_back(path_.size());
  has_content_ = present_.linked() == 0 || linked_.insert(present_.linked()).second;
  while (true) {
    if (!reader_.Read(&next_).ok()) {
      ended_ = true;  // what belongs to the last entry may be cut off
      return;
    }
    if (!next_.has_content()) {
      return;
    }
    content_.push_back(std::move(next_));
  }
}

bool EarlierBackup::Find(const std::string& path, const backup::Entry& entry) {
  while (!ended_ && ComesBefore(path_, path)) {
    Advance();
  }
  return !ended_ && path_ == path && has_content_ && S_ISREG(present_.mode()) &&
         present_.size() == entry.size() && IsSame(present_.mtime(), entry.mtime()) &&
         IsSame(present_.ctime(), entry.ctime());
}

bool EarlierBackup::IsComplete(const Repository& repository) const {
  Sha256Digest id;
  for (const backup::Frame& frame : content_) {
    const std::string& hashes = frame.content().hashes();
    for (size_t at = 0; at + id.size() <= hashes.size(); at += id.size()) {
      std::copy_n(hashes.data() + at, id.size(), id.begin());
      if (id != Sha256Digest{} && !repository.Has(id)) {
        return false;
      }
    }
  }
  return true;
}

Status EarlierBackup::CopyContent(FrameWriter* writer) const {
  for (const backup::Frame& frame : content_) {
    KVFS_RETURN_IF_ERROR(writer->Write(frame));
  }
  return Status::Ok();
}

}  // namespace kvfs::tools
