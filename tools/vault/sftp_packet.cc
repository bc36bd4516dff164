#include "tools/vault/sftp_packet.h"

#include <utility>

#include "kvcore/base/coding.h"

namespace kvfs::tools::sftp {
namespace {

bool GetString(ByteView* in, Bytes* text) {
  uint32_t size = 0;
  if (!GetBigEndian32(in, &size) || size > in->size()) {
    return false;
  }
  *text = in->substr(0, size);
  in->remove_prefix(size);
  return true;
}

bool GetAttributes(ByteView* in, uint64_t* size) {
  constexpr uint32_t kHasSize = 1;
  constexpr uint32_t kHasOwner = 2;
  constexpr uint32_t kHasMode = 4;
  constexpr uint32_t kHasTimes = 8;
  constexpr uint32_t kHasExtensions = 0x8000'0000;
  uint32_t flags = 0;
  uint64_t pair = 0;
  uint32_t mode = 0;
  uint32_t extensions = 0;
  const auto lacks = [&flags](uint32_t flag) { return (flags & flag) == 0; };
  bool is_sound = GetBigEndian32(in, &flags) && (lacks(kHasSize) || GetBigEndian64(in, size)) &&
                  (lacks(kHasOwner) || GetBigEndian64(in, &pair)) &&
                  (lacks(kHasMode) || GetBigEndian32(in, &mode)) &&
                  (lacks(kHasTimes) || GetBigEndian64(in, &pair)) &&
                  (lacks(kHasExtensions) || GetBigEndian32(in, &extensions));
  for (Bytes unused; is_sound && extensions > 0; --extensions) {
    is_sound = GetString(in, &unused) && GetString(in, &unused);
  }
  return is_sound;
}

bool GetNames(ByteView* in, std::vector<journal::vault::Listed>* names) {
  uint32_t count = 0;
  bool is_sound = GetBigEndian32(in, &count);
  for (Bytes long_name; is_sound && count > 0; --count) {
    journal::vault::Listed& entry = names->emplace_back();
    is_sound =
        GetString(in, &entry.name) && GetString(in, &long_name) && GetAttributes(in, &entry.size);
  }
  return is_sound;
}

bool GetBody(ByteView in, Reply* reply) {
  constexpr size_t kMaxHandleBytes = 256;  // as the protocol says
  switch (reply->type) {
    case Type::kVersion:
    case Type::kExtendedReply:
      reply->text = in;
      return true;
    case Type::kStatus:  // old servers send no message
      return GetBigEndian32(&in, &reply->code) && (in.empty() || GetString(&in, &reply->text));
    case Type::kHandle:  // each open request holds a copy
      return GetString(&in, &reply->text) && reply->text.size() <= kMaxHandleBytes;
    case Type::kData:
      return GetString(&in, &reply->text);
    case Type::kName:
      return GetNames(&in, &reply->names);
    case Type::kAttributes:
      return GetAttributes(&in, &reply->size);
    default:
      return false;
  }
}

}  // namespace

Bytes Number32(uint32_t number) {
  Bytes bytes;
  PutBigEndian32(&bytes, number);
  return bytes;
}

Bytes Number64(uint64_t number) {
  Bytes bytes;
  PutBigEndian64(&bytes, number);
  return bytes;
}

Bytes String(ByteView text) { return Number32(static_cast<uint32_t>(text.size())).append(text); }

std::optional<Reply> ParseReply(ByteView packet) {
  if (packet.empty()) {
    return std::nullopt;
  }
  Reply reply;
  reply.type = static_cast<Type>(packet.front());
  packet.remove_prefix(1);
  if (!GetBigEndian32(&packet, &reply.id) || !GetBody(packet, &reply)) {
    return std::nullopt;
  }
  return reply;
}

}  // namespace kvfs::tools::sftp
