// The text form of an invitation, and the key with which its holder connects
// (doc/design/members.md).
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::tools {

std::string EncodeToken(const admin::Invitation& invitation);
// Ignores blanks and line breaks, which mail programs insert. Fails with kInvalidArgument.
Result<admin::Invitation> DecodeToken(std::string_view text);
// Overwrites the tokens among a process's own arguments, which every user can read in /proc.
void EraseTokens(std::span<char*> arguments);

// Returns the `guest_secret` of a node's invitation; see InvitationAdmin::Parts for `seed`.
Bytes GuestSecretOf(const transport::KeyPair& node, ByteView seed);
transport::KeyPair GuestKeysOf(ByteView guest_secret);

}  // namespace kvfs::tools
