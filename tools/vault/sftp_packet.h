// The packets of SFTP version 3 (draft-ietf-secsh-filexfer-02). Pure; the server may be hostile.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/journal/vault/storage.h"

namespace kvfs::tools::sftp {

enum class Type : uint8_t {
  kInit = 1,
  kVersion = 2,
  kOpen = 3,
  kClose = 4,
  kRead = 5,
  kWrite = 6,
  kOpenDirectory = 11,
  kReadDirectory = 12,
  kRemove = 13,
  kMakeDirectory = 14,
  kStat = 17,
  kStatus = 101,
  kHandle = 102,
  kData = 103,
  kName = 104,
  kAttributes = 105,
  kExtended = 200,
  kExtendedReply = 201,
};

inline constexpr uint32_t kOk = 0;
inline constexpr uint32_t kEndOfFile = 1;
inline constexpr uint32_t kNoSuchFile = 2;
inline constexpr uint32_t kPermissionDenied = 3;
inline constexpr uint32_t kFailure = 4;

struct Reply {
  Type type = Type::kStatus;
  uint32_t id = 0;    // of the request; in kVersion the version
  uint32_t code = 0;  // of kStatus
  Bytes text;         // a handle, data, the message of a status, or the extensions
  uint64_t size = 0;  // of kAttributes
  std::vector<journal::vault::Listed> names;
};

Bytes String(ByteView text);
Bytes Number32(uint32_t number);
Bytes Number64(uint64_t number);
// Parses a packet without its length. Returns nullopt if it is malformed.
std::optional<Reply> ParseReply(ByteView packet);

}  // namespace kvfs::tools::sftp
