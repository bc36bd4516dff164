// The roster as vaults see it: that of a node, and that which a recovery collects.
#pragma once

#include <memory>
#include <string>

#include "kvcore/base/bytes.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/journal/vault/options.h"

namespace kvfs::node {

class AccessKeeper;

// Borrows the keeper.
std::shared_ptr<journal::vault::Membership> NodeMembership(AccessKeeper* access);

// Begins with the founder alone. The machine with the name or id `distrusted` is no member, once
// the founder has admitted another.
std::unique_ptr<journal::vault::Membership> RecoveryMembership(env::NodeId founder, ByteView key,
                                                               std::string distrusted = {});

}  // namespace kvfs::node
