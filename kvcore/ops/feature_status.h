// Describes a cluster's feature level for `status` and `upgrade`.
#pragma once

#include <optional>

#include "kvcore/proto/admin.pb.h"

namespace kvfs::node {
class ClusterNode;
}  // namespace kvfs::node

namespace kvfs::ops {

admin::FeatureStatus DescribeFeatures(node::ClusterNode* node);

// Returns the note on an upgrade that is possible or under way, if there is one.
std::optional<admin::Warning> UpgradeNote(const admin::FeatureStatus& features);

}  // namespace kvfs::ops
