// The text form of an invitation, and the key with which its holder connects
// (doc/design/joining.md). Pure functions.
#pragma once

#include <string>
#include <string_view>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::tools {

std::string EncodeToken(const admin::Invitation& invitation);
// Ignores blanks and line breaks, which mail programs insert. Fails with kInvalidArgument.
Result<admin::Invitation> DecodeToken(std::string_view text);

// Returns the `guest_secret` of a node's invitation; see InvitationAdmin::Parts for `seed`.
Bytes GuestSecretOf(const transport::KeyPair& node, ByteView seed);
transport::KeyPair GuestKeysOf(ByteView guest_secret);

}  // namespace kvfs::tools
