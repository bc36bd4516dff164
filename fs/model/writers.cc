#include "fs/model/writers.h"

#include "kvcore/base/coding.h"

namespace kvfs::fs::writers {
namespace {

constexpr char kWriterTag = '\x52';
constexpr char kDraftLetter = 'd';
constexpr char kOpenLetter = 'o';

}  // namespace

Bytes Pk() { return "O"; }

Bytes Prefix(std::optional<Ino> file) {
  Bytes prefix(1, kWriterTag);
  if (file.has_value()) {
    PutBigEndian64(&prefix, *file);
  }
  return prefix;
}

client::Write WriteOf(const Writer& writer) {
  client::Write write{client::Write::Kind::kErase, Prefix(writer.file.ino), {}};
  PutVarint64(&write.ck, writer.file.home);
  PutVarint64(&write.ck, writer.node);
  if (writer.stage != Stage::kClosed) {
    write.kind = client::Write::Kind::kPut;
    write.value = kOpenLetter + writer.machine;
  }
  return write;
}

std::optional<Writer> Parse(ByteView ck, std::optional<ByteView> value) {
  if (!ck.starts_with(kWriterTag)) {
    return std::nullopt;
  }
  ck.remove_prefix(1);
  Writer writer;
  if (!GetBigEndian64(&ck, &writer.file.ino) || !GetVarint64(&ck, &writer.file.home) ||
      !GetVarint64(&ck, &writer.node) || writer.file.ino == 0 || writer.file.home == 0 ||
      writer.file.ino == writer.file.home) {
    return std::nullopt;
  }
  if (value.has_value() && !value->empty()) {
    writer.stage = value->front() == kDraftLetter ? Stage::kDraft : Stage::kOpen;
    writer.machine = value->substr(1);
  }
  return writer;
}

}  // namespace kvfs::fs::writers
