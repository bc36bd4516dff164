// Describes a node's journal for kvfs-admin and the metrics.
#pragma once

#include "kvcore/node/cluster_node.h"
#include "kvcore/ops/metrics.h"

namespace kvfs::ops {

// The mode is empty if the journal is not enabled.
admin::JournalStatus DescribeJournal(node::ClusterNode* node);

void AddJournalMetrics(const admin::JournalStatus& status, int64_t now_millis, MetricList* list);

// Rewords the warnings for a cluster with local-first mounts, where a machine that is off is
// normal.
void AdviseForAbsentMachines(admin::ClusterStatus* cluster, bool has_tree);

}  // namespace kvfs::ops
