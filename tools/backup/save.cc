#include "tools/backup/save.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <map>
#include <optional>

#include "tools/backup/earlier.h"
#include "tools/backup/frames.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

constexpr uint64_t kMostInlineBytes = 4096;
constexpr size_t kHashesPerFrame = 4096;
constexpr uint64_t kMostNamedHoles = 64;  // in a row; of more, the next frame says where it begins

class Saver {
 public:
  Saver(const SaveRequest& request, Repository* repository, FrameWriter* writer)
      : request_(request), repository_(repository), writer_(writer) {}

  void Believe(EarlierBackup earlier) { earlier_.push_back(std::move(earlier)); }

  Result<SaveCounts> Run() {
    KVFS_ASSIGN_OR_RETURN(const Source::File top, request_.source->Top());
    KVFS_RETURN_IF_ERROR(SaveEntry(top));
    KVFS_RETURN_IF_ERROR(Enter(top));
    while (!levels_.empty()) {
      if (levels_.back().empty()) {
        levels_.pop_back();
        continue;
      }
      const Source::File file = std::move(levels_.back().back());
      levels_.back().pop_back();
      KVFS_RETURN_IF_ERROR(SaveEntry(file));
      if (S_ISDIR(file.entry.mode())) {
        KVFS_RETURN_IF_ERROR(Enter(file));
      }
    }
    return counts_;
  }

 private:
  Status Enter(const Source::File& directory) {
    KVFS_ASSIGN_OR_RETURN(std::vector<Source::File> files, request_.source->List(directory));
    std::ranges::sort(files, std::greater(), [](const Source::File& file) -> const std::string& {
      return file.entry.name();
    });
    levels_.push_back(std::move(files));
    return Status::Ok();
  }

  Status SaveEntry(const Source::File& file) {
    if (request_.is_cancelled != nullptr && *request_.is_cancelled) {
      return Status::Unavailable("interrupted; run the same command again to resume");
    }
    const std::string& path = file.path;
    backup::Frame frame;
    backup::Entry* const entry = frame.mutable_entry();
    *entry = file.entry;
    entry->set_depth(static_cast<uint32_t>(levels_.size()));
    ++counts_.entries;
    if (request_.progress) {
      request_.progress(counts_);
    }
    if (!S_ISDIR(entry->mode()) && file.links > 1) {
      const auto [known, is_first] =
          linked_.emplace(std::pair(file.is_local, file.ino), linked_.size() + 1);
      entry->set_linked(known->second);
      if (!is_first) {
        entry->clear_xattrs();
        entry->clear_target();
        return Write(frame, path);
      }
    }
    if (!S_ISREG(entry->mode()) || entry->size() == 0) {
      return Write(frame, path);
    }
    counts_.bytes += entry->size();
    for (EarlierBackup& earlier : earlier_) {
      // Removing a backup also erases the chunks of an interrupted run.
      if (earlier.Find(path, *entry) && earlier.IsComplete(*repository_)) {
        entry->set_data(earlier.data());
        KVFS_RETURN_IF_ERROR(Write(frame, path));
        return earlier.CopyContent(writer_);
      }
    }
    counts_.read_bytes += entry->size();
    if (entry->size() <= kMostInlineBytes) {
      KVFS_ASSIGN_OR_RETURN(Source::Piece piece, request_.source->Read(file, 0));
      piece.bytes.resize(entry->size());  // it may be a hole
      entry->set_data(std::move(piece.bytes));
      return Write(frame, path);
    }
    KVFS_RETURN_IF_ERROR(Write(frame, path));
    return SaveContent(file);
  }

  Status Write(const backup::Frame& frame, const std::string& path) {
    const Status written = writer_->Write(frame);
    return written.ok() ? written : written.Annotate(request_.shown_as + path);
  }

  Status SaveContent(const Source::File& file) {
    backup::Frame frame;
    backup::Content* content = frame.mutable_content();
    const auto flush = [&]() -> Status {
      if (content->hashes().empty()) {
        return Status::Ok();
      }
      const Status written = writer_->Write(frame);
      const uint64_t next = content->first() + content->hashes().size() / kHashBytes;
      content->clear_hashes();
      content->set_first(next);
      return written;
    };
    Source::Piece piece;
    uint64_t offset = 0;
    while (offset < file.entry.size()) {
      if (request_.is_cancelled != nullptr && *request_.is_cancelled) {
        return Status::Unavailable("interrupted; run the same command again to resume");
      }
      if (offset >= piece.offset + piece.bytes.size()) {
        KVFS_ASSIGN_OR_RETURN(piece, request_.source->Read(file, offset));
      }
      if (piece.bytes.empty()) {
        break;  // a hole up to the end
      }
      const uint64_t chunk = std::max(offset, piece.offset) / kBackupChunkBytes;
      const uint64_t next = content->first() + content->hashes().size() / kHashBytes;
      if (chunk > next + kMostNamedHoles) {
        KVFS_RETURN_IF_ERROR(flush());
        content->set_first(chunk);
      } else {
        content->mutable_hashes()->append((chunk - next) * kHashBytes, '\0');
      }
      const uint64_t start = chunk * kBackupChunkBytes;
      Bytes bytes = piece.bytes.substr(start - piece.offset, kBackupChunkBytes);
      bytes.resize(bytes.find_last_not_of('\0') + 1);  // npos + 1 == 0: zeros alone
      if (bytes.empty()) {
        content->mutable_hashes()->append(kHashBytes, '\0');
      } else {
        const Sha256Digest id = Sha256(bytes);
        if (!repository_->Has(id)) {
          KVFS_RETURN_IF_ERROR(repository_->Put(id, bytes));
          ++counts_.new_chunks;
          counts_.new_bytes += bytes.size();
          if (request_.progress) {
            request_.progress(counts_);
          }
        }
        content->mutable_hashes()->append(AsBytes(id));
      }
      if (content->hashes().size() >= kHashesPerFrame * kHashBytes) {
        KVFS_RETURN_IF_ERROR(flush());
      }
      offset = start + kBackupChunkBytes;
    }
    return flush();
  }

  const SaveRequest& request_;
  Repository* const repository_;
  FrameWriter* const writer_;
  std::vector<EarlierBackup> earlier_;
  std::vector<std::vector<Source::File>> levels_;  // what is left of each directory, the next last
  std::map<std::pair<bool, uint64_t>, uint64_t> linked_;
  SaveCounts counts_;
};

}  // namespace

Result<SaveCounts> Save(const SaveRequest& request, Repository* repository) {
  KVFS_RETURN_IF_ERROR(Repository::CheckName(request.name));
  if (access(repository->FramesPath(request.name).c_str(), F_OK) == 0) {
    return Status::AlreadyExists(repository->path() + " already has a backup named " +
                                 request.name + "; choose another name");
  }
  KVFS_ASSIGN_OR_RETURN(const bool goes_on, repository->BeginWriting());
  // What an interrupted run has left is moved aside, to be believed like a whole backup.
  const std::string unfinished = repository->UnfinishedPath();
  const std::string interrupted = unfinished + ".interrupted";
  if (goes_on && access(unfinished.c_str(), F_OK) == 0 &&
      rename(unfinished.c_str(), interrupted.c_str()) != 0) {
    return ErrnoStatus("cannot rename " + unfinished, errno);
  }
  KVFS_ASSIGN_OR_RETURN(FrameWriter writer, FrameWriter::Create(unfinished));
  Saver saver(request, repository, &writer);
  std::vector<std::string> to_believe;
  if (goes_on) {
    to_believe.push_back(interrupted);
  }
  if (const std::string latest = repository->Latest(); !latest.empty()) {
    to_believe.push_back(repository->FramesPath(latest));
  }
  for (const std::string& path : to_believe) {
    if (auto earlier = EarlierBackup::Open(path); earlier.ok()) {
      saver.Believe(std::move(*earlier));
    }
  }
  backup::Frame frame;
  frame.mutable_header()->set_of(request.shown_as);
  frame.mutable_header()->set_taken_seconds(request.taken_seconds);
  frame.mutable_header()->set_chunk_bytes(kBackupChunkBytes);
  KVFS_RETURN_IF_ERROR(writer.Write(frame));
  KVFS_ASSIGN_OR_RETURN(const SaveCounts counts, saver.Run());
  frame.mutable_end()->set_entries(counts.entries);
  frame.mutable_end()->set_bytes(counts.bytes);
  KVFS_RETURN_IF_ERROR(writer.Write(frame));
  KVFS_RETURN_IF_ERROR(writer.Sync());
  // The chunks first: a backup that has its name is whole.
  KVFS_RETURN_IF_ERROR(repository->FinishWriting());
  if (rename(unfinished.c_str(), repository->FramesPath(request.name).c_str()) != 0) {
    return ErrnoStatus("cannot rename " + unfinished, errno);
  }
  unlink(interrupted.c_str());
  return counts;
}

}  // namespace kvfs::tools
