#include "tools/backup/frames.h"

#include <unistd.h>

#include <cerrno>

#include "kvcore/base/coding.h"
#include "kvcore/base/crc32c.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

constexpr size_t kHeadBytes = 8;  // length, masked CRC-32C

Result<OpenStream> OpenFile(const std::string& path, const char* mode) {
  OpenStream file(std::fopen(path.c_str(), mode));
  if (file == nullptr) {
    return ErrnoStatus("cannot open " + path, errno);
  }
  return file;
}

}  // namespace

Result<FrameWriter> FrameWriter::Create(const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(OpenStream file, OpenFile(path, "wbe"));
  return FrameWriter(path, std::move(file));
}

Status FrameWriter::Write(const backup::Frame& frame) {
  const std::string bytes = frame.SerializeAsString();
  if (bytes.size() > kMaxFrameBytes) {
    return Status::InvalidArgument("the extended attributes are too large for a backup");
  }
  Bytes head;
  PutFixed32(&head, static_cast<uint32_t>(bytes.size()));
  PutFixed32(&head, crc32c::Mask(crc32c::Value(bytes)));
  if (std::fwrite(head.data(), 1, head.size(), file_.get()) != head.size() ||
      std::fwrite(bytes.data(), 1, bytes.size(), file_.get()) != bytes.size()) {
    return ErrnoStatus("cannot write " + path_, errno);
  }
  return Status::Ok();
}

Status FrameWriter::Sync() {
  if (std::fflush(file_.get()) != 0 || fsync(fileno(file_.get())) != 0) {
    return ErrnoStatus("cannot write " + path_, errno);
  }
  return Status::Ok();
}

Result<FrameReader> FrameReader::Open(const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(OpenStream file, OpenFile(path, "rbe"));
  return FrameReader(path, std::move(file));
}

Status FrameReader::Read(backup::Frame* frame) {
  char head[kHeadBytes];
  const size_t got = std::fread(head, 1, sizeof head, file_.get());
  if (got == 0 && std::feof(file_.get()) != 0) {
    return Status::NotFound("unexpected end of " + path_);
  }
  const Status damaged = Status::Corruption(path_ + " is damaged or truncated");
  if (got != sizeof head) {
    return damaged;
  }
  const uint32_t size = DecodeFixed32(head);
  if (size > kMaxFrameBytes) {
    return damaged;
  }
  buffer_.resize(size);
  if (std::fread(buffer_.data(), 1, size, file_.get()) != size ||
      crc32c::Mask(crc32c::Value(buffer_)) != DecodeFixed32(head + 4) ||
      !frame->ParseFromString(buffer_)) {
    return damaged;
  }
  return Status::Ok();
}

}  // namespace kvfs::tools
