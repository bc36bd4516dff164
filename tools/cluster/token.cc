#include "tools/cluster/token.h"

#include <openssl/evp.h>

#include <algorithm>

#include "kvcore/base/coding.h"
#include "kvcore/base/crc32c.h"
#include "kvcore/base/hash.h"
#include "tools/common/cli/members.h"
#include "tools/common/os/text_input.h"

namespace kvfs::tools {
namespace {

constexpr std::string_view kTokenPrefix = "kvfs1_";
constexpr size_t kGuestSecretBytes = 16;
constexpr size_t kMaxTokenBytes = 8192;
constexpr size_t kTokenChecksumBytes = 4;

// OpenSSL has only the alphabet with '+' and '/', which shells and URLs would mangle.
std::string ToBase64Url(ByteView bytes) {
  std::string text((bytes.size() + 2) / 3 * 4 + 1, '\0');
  const int size = EVP_EncodeBlock(reinterpret_cast<unsigned char*>(text.data()),
                                   reinterpret_cast<const unsigned char*>(bytes.data()),
                                   static_cast<int>(bytes.size()));
  text.resize(static_cast<size_t>(size));
  std::erase(text, '=');
  std::ranges::replace(text, '+', '-');
  std::ranges::replace(text, '/', '_');
  return text;
}

// Returns "" if the text is malformed.
Bytes FromBase64Url(std::string text) {
  const size_t size = text.size() * 3 / 4;
  std::ranges::replace(text, '-', '+');
  std::ranges::replace(text, '_', '/');
  text.resize((text.size() + 3) / 4 * 4, 'A');
  Bytes bytes(text.size(), '\0');
  const int decoded = EVP_DecodeBlock(reinterpret_cast<unsigned char*>(bytes.data()),
                                      reinterpret_cast<const unsigned char*>(text.data()),
                                      static_cast<int>(text.size()));
  bytes.resize(decoded < 0 ? 0 : size);
  return bytes;
}

bool IsComplete(const admin::Invitation& invitation) {
  return transport::IsNode(invitation.node_id()) &&
         invitation.public_key().size() == sizeof(transport::PublicKey) &&
         !invitation.addresses().empty() && CheckPlaceName(invitation.cluster()).ok() &&
         std::ranges::all_of(invitation.addresses(), [](const std::string& address) {
           // They become mount options, so a comma or blank would add others.
           return CheckAddress(address).ok() && std::ranges::all_of(address, [](unsigned char c) {
                    return std::isalnum(c) != 0 ||
                           std::string_view(".-_:[]").find(static_cast<char>(c)) !=
                               std::string_view::npos;
                  });
         });
}

}  // namespace

std::string EncodeToken(const admin::Invitation& invitation) {
  Bytes bytes = invitation.SerializeAsString();
  PutFixed32(&bytes, crc32c::Value(bytes));
  return std::string(kTokenPrefix) + ToBase64Url(bytes);
}

void EraseTokens(std::span<char*> arguments) {
  for (char* const argument : arguments) {
    const std::string_view text = argument;
    if (DecodeToken(text).ok()) {
      std::fill_n(argument, text.size(), '*');
    }
  }
}

Result<admin::Invitation> DecodeToken(std::string_view text) {
  const auto lines = SplitLines(text.size() > kMaxTokenBytes ? "" : text);
  if (!lines.ok()) {
    return Status::InvalidArgument("the token " + lines.status().message());
  }
  std::string token;
  for (const TextLine& line : *lines) {
    for (const std::string_view word : line.words) {
      token += word;
    }
  }
  if (!token.starts_with(kTokenPrefix)) {
    return Status::InvalidArgument(
        "this is not a token; `kvfs invite` prints one, which begins with " +
        std::string(kTokenPrefix));
  }
  const Bytes bytes = FromBase64Url(token.substr(kTokenPrefix.size()));
  const Bytes payload = bytes.substr(0, bytes.size() - std::min(bytes.size(), kTokenChecksumBytes));
  if (payload.empty() || DecodeFixed32(bytes.data() + payload.size()) != crc32c::Value(payload)) {
    return Status::InvalidArgument("the token is incomplete or mistyped; copy it again");
  }
  admin::Invitation invitation;
  if (!invitation.ParseFromString(payload) || !IsComplete(invitation)) {
    return Status::InvalidArgument(
        "the token has an invalid key, address or cluster name; use `kvfs mount --join` instead");
  }
  return invitation;
}

Bytes GuestSecretOf(const transport::KeyPair& node, ByteView seed) {
  const Sha256Digest digest =
      Sha256("kvfs guest secret " + Bytes(AsBytes(node.secret_key)) + Bytes(seed));
  return Bytes(AsBytes(digest).substr(0, kGuestSecretBytes));
}

transport::KeyPair GuestKeysOf(ByteView guest_secret) {
  return transport::KeyPairOf(Sha256("kvfs guest key " + Bytes(guest_secret)));
}

}  // namespace kvfs::tools
