#include "tools/admin/render/overview.h"

#include <gtest/gtest.h>

#include "kvcore/model/job_messages.h"

namespace kvfs::tools {
namespace {

constexpr int64_t kDayMillis = 86'400'000;

admin::StatusResponse LaptopWithServer(const admin::JournalPeer& server) {
  admin::StatusResponse status;
  status.mutable_filesystem()->set_is_local_first(true);
  status.mutable_filesystem()->set_mountpoint("/my files");
  status.mutable_cluster()->add_warnings()->set_kind("no-majority");
  admin::NodeStatus* const node = status.add_nodes();
  node->set_in_layout(true);
  node->set_node_id(2);
  *status.mutable_journal()->add_peers() = server;
  status.mutable_journal()->mutable_peers(0)->set_node_id(2);
  return status;
}

TEST(Overview, AbsenceIsNotedOnlyAfterThirtyDays) {
  admin::JournalPeer server;
  server.set_last_seen_millis(kDayMillis);
  const Overview early = OverviewOf(LaptopWithServer(server), 30 * kDayMillis);
  EXPECT_EQ(early.machines.at(0).state, "offline, last seen 29 days ago");
  EXPECT_TRUE(early.problems.empty());
  server.set_behind_changes(1);
  server.set_behind_since_millis(kDayMillis);
  const Overview late = OverviewOf(LaptopWithServer(server), 31 * kDayMillis);
  EXPECT_EQ(late.problems.at(0).advice(),
            "If it is gone for good, run `kvfs remove 2 '/my files'`.");
  EXPECT_FALSE(HasProblems(late));
  server.set_behind_since_millis(30 * kDayMillis);
  EXPECT_TRUE(OverviewOf(LaptopWithServer(server), 31 * kDayMillis).problems.empty())
      << "it syncs through another machine";
}

TEST(Overview, TimeLeftFollowsFromTheRate) {
  admin::JournalPeer server;
  server.set_is_reachable(true);
  server.set_behind_changes(2);
  server.set_behind_bytes(900);
  server.set_bytes_per_second(3);
  EXPECT_EQ(OverviewOf(LaptopWithServer(server), 0).machines.at(0).state,
            "lacks 2 changes (900 B), 3 B/s, 5 min left");
}

TEST(Overview, NoMachineIsUpToDateWhileWritesCannotBeStored) {
  admin::JournalPeer server;
  server.set_is_reachable(true);
  admin::StatusResponse status = LaptopWithServer(server);
  env::JobState job;
  job.name = "write-back";
  *status.mutable_jobs() = replication::EncodeJobs({job});
  EXPECT_EQ(OverviewOf(status, 0).machines.at(0).state, "up to date");
  job.health = env::JobHealth::kFailing;
  *status.mutable_jobs() = replication::EncodeJobs({job});
  EXPECT_EQ(OverviewOf(status, 0).machines.at(0).state,
            "lacks the writes that this machine cannot store");
}

TEST(Overview, NamesTheFileInTransit) {
  admin::JournalPeer server;
  server.mutable_transfer()->set_path("/film");
  server.mutable_transfer()->set_size(900);
  server.mutable_transfer()->set_done_bytes(300);
  server.mutable_transfer()->set_bytes_per_second(20);
  EXPECT_TRUE(ToText(OverviewOf(LaptopWithServer(server), 0))
                  .contains("sending /my files/film (900 B), 20 B/s, 30 s left\n"));
}

TEST(Overview, WarningsSpeakOfMachines) {
  admin::StatusResponse status = LaptopWithServer({});
  status.mutable_nodes(0)->set_name("server");
  admin::Warning* const warning = status.mutable_cluster()->add_warnings();
  warning->set_message("Node 2 (server) cannot write.");
  warning->set_advice("Check the node, and run `kvfs-admin fsck`.");
  const admin::Warning shown = OverviewOf(status, 0).problems.at(0);
  EXPECT_EQ(shown.message(), "server cannot write.");
  EXPECT_EQ(shown.advice(), "Check the machine, and run `kvfs scrub`.");
}

TEST(Overview, ShowsHowFarTheStoreIsConverted) {
  admin::StatusResponse status = LaptopWithServer({});
  status.set_jobs_node(2);
  status.mutable_journal()->set_converted_percent(0);
  EXPECT_EQ(OverviewOf(status).machines.at(0).state,
            "this machine; converting its store (0%), so changes wait");
}

TEST(Overview, FullDiskIsAProblemAndLostQuorumOnlyForAQuorumMount) {
  admin::StatusResponse full = LaptopWithServer({});
  full.mutable_cluster()->add_warnings()->set_kind("disk-full");
  EXPECT_TRUE(HasProblems(OverviewOf(full)));
  admin::StatusResponse quorum = LaptopWithServer({});
  quorum.mutable_filesystem()->set_is_local_first(false);
  EXPECT_TRUE(HasProblems(OverviewOf(quorum)));
}

}  // namespace
}  // namespace kvfs::tools
