#include "tools/mount_daemon/options/mount_options.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

MountOptions Parsed(std::string_view list) {
  MountOptions options;
  Status status = ParseMountOptions(list, &options);
  EXPECT_TRUE(status.ok()) << status.ToString();
  return options;
}

std::string Refusal(std::string_view list) {
  MountOptions options;
  Status status = ParseMountOptions(list, &options);
  EXPECT_EQ(status.code(), Code::kInvalidArgument) << list;
  return status.message();
}

TEST(MountOptions, TakesOursAndTheKernels) {
  MountOptions options = Parsed(
      "ro,noexec,data=/d,capacity=10G,memory=1G,writeback,threads=9,"
      "attr_timeout=0.5,cache_readdir,nonempty,allow_other");
  EXPECT_TRUE(options.read_only);
  EXPECT_THAT(options.kernel, testing::ElementsAre("noexec"));
  EXPECT_EQ(options.data, "/d");
  EXPECT_EQ(options.capacity_bytes, uint64_t{10} << 30);
  EXPECT_EQ(options.memory_bytes, uint64_t{1} << 30);
  EXPECT_TRUE(options.fuse.writeback);
  EXPECT_TRUE(options.fuse.cache_readdir);
  EXPECT_EQ(options.fuse.threads, 9u);
  EXPECT_EQ(options.fuse.attr_seconds, 0.5);
  EXPECT_TRUE(options.nonempty);
  EXPECT_TRUE(options.allow_other);
}

TEST(MountOptions, NoctoNeedsTheCacheOfAQuorumMount) {
  EXPECT_TRUE(Parsed("nocto,cto").is_close_to_open);
  MountOptions options = Parsed("nocto");
  EXPECT_FALSE(options.is_close_to_open);
  EXPECT_THAT(IgnoredOptionWarnings(options), ElementsAre(HasSubstr("nocto")));
  UsePeers({}, &options);
  EXPECT_THAT(IgnoredOptionWarnings(options), IsEmpty());
  EXPECT_TRUE(CheckMountOptions(options).ok());
  ASSERT_TRUE(ParseMountOptions("read_level=quorum", &options).ok());
  EXPECT_THAT(CheckMountOptions(options).message(), HasSubstr("nocto"));
}

TEST(MountOptions, NofetchReplacesOrExtendsTheDefault) {
  EXPECT_THAT(Parsed("").nofetch, Contains("tumblerd"));
  EXPECT_THAT(Parsed("nofetch=a:b*").nofetch, ElementsAre("a", "b*"));
  EXPECT_THAT(Parsed("nofetch=\"a,b\"").nofetch, ElementsAre("a", "b"));
  EXPECT_EQ(Parsed("nofetch=default:a").nofetch.size(), DefaultNofetch().size() + 1);
  EXPECT_THAT(Parsed("nofetch=none").nofetch, IsEmpty());
  EXPECT_THAT(Parsed("nofetch=").nofetch, IsEmpty());
  EXPECT_THAT(Refusal("nofetch=/bin/cat"), HasSubstr("leave out the directory"));
}

TEST(MountOptions, ClusterAndKeys) {
  const MountOptions options = Parsed("cluster=home,key=/etc/kvfs/key,allow=/etc/kvfs/allow");
  EXPECT_EQ(options.cluster, "home");
  EXPECT_EQ(options.key_file, "/etc/kvfs/key");
  EXPECT_EQ(options.allow_file, "/etc/kvfs/allow");
  EXPECT_THAT(Refusal("key="), HasSubstr("key="));
}

TEST(MountOptions, LevelsAreForMountsOfAClusterAndKeptByTheKernelToo) {
  MountOptions options;
  EXPECT_FALSE(options.levels.read.has_value());
  UsePeers({}, &options);
  ASSERT_TRUE(ParseMountOptions("read_level=local-quorum,datacentre=east", &options).ok());
  EXPECT_EQ(options.levels.read, replication::Level::kLocalQuorum);
  EXPECT_EQ(options.levels.datacentre, "east");
  EXPECT_EQ(options.fuse.attr_seconds, 1);
  ASSERT_TRUE(ParseMountOptions("read_level=quorum,write_level=all", &options).ok());
  EXPECT_EQ(options.levels.write, replication::Level::kAll);
  EXPECT_EQ(options.fuse.attr_seconds, 0);
  EXPECT_TRUE(CheckMountOptions(options).ok());
  EXPECT_THAT(Refusal("write_level=most"), HasSubstr("'most' is not a consistency level"));
  EXPECT_EQ(CheckMountOptions(Parsed("read_level=one")).code(), Code::kInvalidArgument);
}

TEST(MountOptions, MountIsSoftUnlessHardComesLast) {
  EXPECT_FALSE(MountOptions().is_hard);
  EXPECT_TRUE(Parsed("soft,hard").is_hard);
  EXPECT_FALSE(Parsed("hard,soft").is_hard);
}

// Returns the entry, attribute and negative time-outs of a cluster mount.
std::vector<double> ClusterTimeouts(std::initializer_list<std::string_view> lists) {
  MountOptions options;
  UsePeers({}, &options);
  for (const std::string_view list : lists) {
    EXPECT_TRUE(ParseMountOptions(list, &options).ok()) << list;
  }
  return {options.fuse.entry_seconds, options.fuse.attr_seconds, options.fuse.negative_seconds};
}

TEST(MountOptions, ExplicitTimeoutWinsOverReadLevelInEitherOrder) {
  EXPECT_THAT(ClusterTimeouts({"attr_timeout=5,read_level=quorum"}), ElementsAre(0, 5, 0));
  EXPECT_THAT(ClusterTimeouts({"read_level=quorum,attr_timeout=5"}), ElementsAre(0, 5, 0));
  EXPECT_THAT(ClusterTimeouts({"entry_timeout=2,negative_timeout=3", "read_level=all"}),
              ElementsAre(2, 0, 3));
}

TEST(MountOptions, OnlyTheLastReadLevelSetsTheDefaultTimeouts) {
  EXPECT_THAT(ClusterTimeouts({"read_level=quorum,read_level=one"}), ElementsAre(1, 1, 0));
  EXPECT_THAT(ClusterTimeouts({"read_level=one,read_level=quorum"}), ElementsAre(0, 0, 0));
}

TEST(MountOptions, LocalFirstCachesUntilToldUnlessATimeoutIsGiven) {
  EXPECT_THAT(ClusterTimeouts({"local_first"}), ElementsAre(86'400, 86'400, 86'400));
  EXPECT_THAT(ClusterTimeouts({"local_first,attr_timeout=5"}), ElementsAre(1, 5, 0));
  EXPECT_THAT(ClusterTimeouts({"attr_timeout=5,local_first"}), ElementsAre(1, 5, 0));
  for (const bool is_local_first : {true, false}) {
    MountOptions options = Parsed(is_local_first ? "local_first" : "");
    UseOwnNode("127.0.0.1:7101", &options);
    EXPECT_EQ(options.fuse.keeps_listings(), is_local_first);
  }
  EXPECT_FALSE(Parsed("negative_timeout=0").fuse.keeps_listings());
  EXPECT_TRUE(Parsed("negative_timeout=0,cache_readdir").fuse.keeps_listings());
}

TEST(MountOptions, LocalFirstNeedsAReplicaAndNoLevels) {
  const auto refusal = [](const std::string& list) {
    return CheckMountOptions(Parsed(list)).message();
  };
  const std::string node = "listen=127.0.0.1:7101,";
  const MountOptions options = Parsed(node + "local_first,fsync=majority,locks=local");
  EXPECT_TRUE(CheckMountOptions(options).ok());
  EXPECT_TRUE(options.local_first && options.sync_majority && options.fuse.has_local_locks);
  EXPECT_THAT(refusal("local_first"), HasSubstr("pass --listen"));
  EXPECT_THAT(refusal(node + "local_first,write_level=all"), HasSubstr("use fsync=majority"));
  EXPECT_THAT(refusal(node + "locks=local"), HasSubstr("only with local_first"));
  EXPECT_THAT(Refusal("fsync=all"), HasSubstr("expected disk or majority"));
}

TEST(MountOptions, NonLoopbackHttpGetsAdviceThatWorks) {
  for (const char* list : {"http=0.0.0.0:9101", "insecure,http=0.0.0.0:9101"}) {
    EXPECT_THAT(Refusal(list), HasSubstr("use http=127.0.0.1:PORT"));
    EXPECT_THAT(Refusal(list), Not(HasSubstr("insecure")));
  }
  EXPECT_EQ(Parsed("http=127.0.0.1:9101").http, "127.0.0.1:9101");
  EXPECT_THAT(Refusal("http=9101"), Not(HasSubstr("loopback")));
}

TEST(MountOptions, OptionsWithoutEffectAreAcceptedWithAWarning) {
  EXPECT_THAT(IgnoredOptionWarnings(Parsed("trash=7")), IsEmpty());
  MountOptions options = Parsed("lock_lease=15,gc=1");
  EXPECT_TRUE(CheckMountOptions(options).ok());
  EXPECT_THAT(IgnoredOptionWarnings(options),
              ElementsAre("the option lock_lease= has no effect on a standalone mount",
                          "the option gc= has no effect on a standalone mount"));
  UsePeers({}, &options);
  EXPECT_THAT(IgnoredOptionWarnings(options), IsEmpty());
  ASSERT_TRUE(ParseMountOptions("ro,trash=7", &options).ok());
  EXPECT_THAT(IgnoredOptionWarnings(options),
              ElementsAre("the option gc= has no effect on a read-only mount",
                          "the option trash= has no effect on a read-only mount"));
}

TEST(MountOptions, NoatimeIsForTheKernelAndForUs) {
  MountOptions options = Parsed("noatime");
  EXPECT_TRUE(options.no_atime);
  EXPECT_THAT(options.kernel, testing::ElementsAre("noatime"));
}

TEST(MountOptions, AtimeOverridesAnEarlierNoatime) {
  for (const char* words : {"noatime,atime", "noatime,relatime"}) {
    EXPECT_FALSE(Parsed(words).no_atime) << words;
    EXPECT_TRUE(Parsed(words).kernel.empty()) << words;
  }
  EXPECT_TRUE(Parsed("atime,noatime").no_atime);
}

TEST(MountOptions, ALaterWordWins) {
  MountOptions options = Parsed("ro,rw,memory=1G");
  EXPECT_FALSE(options.read_only);
  EXPECT_TRUE(ParseMountOptions("memory=2G", &options).ok());
  EXPECT_EQ(options.memory_bytes, uint64_t{2} << 30);
}

TEST(MountOptions, IgnoresWhatFstabSaysToOthers) {
  MountOptions options = Parsed("defaults,nofail,_netdev,x-systemd.automount,relatime,,");
  EXPECT_TRUE(options.kernel.empty());
}

TEST(MountOptions, NamesTheWordItDoesNotKnow) {
  EXPECT_THAT(Refusal("ro,frobnicate"), HasSubstr("'frobnicate'"));
  EXPECT_THAT(Refusal("entry_timeout"), HasSubstr("write it as entry_timeout=S"));
  EXPECT_THAT(Refusal("entry-timeout=1"), HasSubstr("did you mean entry_timeout?"));
  EXPECT_THAT(Refusal("speed=9"), HasSubstr("'speed=9'"));
  EXPECT_THAT(Refusal("capacity=lots"), HasSubstr("lots"));
  EXPECT_EQ(Parsed("poll_micros=0").fuse.poll_micros, 0u);
  EXPECT_THAT(Refusal("poll_micros=1001"), HasSubstr("between 0 and 1000"));
  EXPECT_THAT(Refusal("threads=0"), HasSubstr("threads=0"));
  EXPECT_THAT(Refusal("attr_timeout=-1"), HasSubstr("attr_timeout=-1"));
  EXPECT_THAT(Refusal("data="), HasSubstr("data="));
  EXPECT_THAT(Refusal("lock_lease=2"), HasSubstr("lock_lease=2"));
  EXPECT_THAT(Refusal("lock_lease=3601"), HasSubstr("3600"));
}

TEST(MountOptions, HowLongLocksOutliveAMount) {
  EXPECT_EQ(MountOptions().lock_lease_micros, 15'000'000);
  EXPECT_EQ(Parsed("lock_lease=4.5").lock_lease_micros, 4'500'000);
}

TEST(MountOptions, HowOftenReferencesAreSwept) {
  EXPECT_EQ(Parsed("gc=0.5").gc_micros, 43'200'000'000);
  EXPECT_EQ(Parsed("gc=0").gc_micros, 0);
  EXPECT_THAT(Refusal("gc=weekly"), HasSubstr("3650 days"));
}

TEST(MountOptions, WhatTheLogSaysAndHow) {
  EXPECT_EQ(Parsed("log_format=json").log_format, LogFormat::kJson);
  EXPECT_THAT(Refusal("log_format=xml"), HasSubstr("use text or json"));
  EXPECT_EQ(Parsed("slow_log_millis=0").slow_log_millis, 0);
  EXPECT_THAT(Refusal("slow_log_millis=3600001"), HasSubstr("3,600,000"));
}

TEST(MountOptions, Bounds) {
  MountOptions options;
  EXPECT_TRUE(CheckMountOptions(options).ok());
  options.memory_bytes = 1;
  EXPECT_FALSE(CheckMountOptions(options).ok());
  options = {};
  options.capacity_bytes = 1;
  EXPECT_FALSE(CheckMountOptions(options).ok());
}

TEST(MountOptions, RootMountsForEverybody) {
  MountOptions options = Parsed("nosuid");
  EXPECT_THAT(LibfuseOptions(options, true), Contains("allow_other"));
  // The last word counts for the kernel.
  EXPECT_EQ(LibfuseOptions(options, true).back(), "nosuid");
  EXPECT_THAT(LibfuseOptions(options, false), Not(Contains("allow_other")));
  EXPECT_THAT(LibfuseOptions(options, false), Contains("default_permissions"));
  EXPECT_THAT(LibfuseOptions(Parsed("ro"), false), Contains("ro"));
}

TEST(MountOptions, MemoryIsNotGivenOutTwice) {
  for (uint64_t total : {uint64_t{64} << 20, uint64_t{512} << 20, uint64_t{1} << 40}) {
    MemoryPlan plan = DivideMemory(total);
    EXPECT_LE(plan.store + plan.write_buffer + plan.chunk_cache, total);
  }
}

TEST(MountOptions, OfAClusterTheKernelKeepsLittle) {
  MountOptions options;
  UsePeers({{0, "127.0.0.1:7101"}}, &options);
  ASSERT_TRUE(ParseMountOptions("attr_timeout=5", &options).ok());
  EXPECT_EQ(options.fuse.entry_seconds, 1);
  EXPECT_EQ(options.fuse.attr_seconds, 5);
  EXPECT_EQ(options.fuse.negative_seconds, 0);
  EXPECT_TRUE(CheckMountOptions(options).ok());
  for (const char* list : {"writeback", "cache_readdir", "capacity=1G"}) {
    MountOptions wrong = options;
    ASSERT_TRUE(ParseMountOptions(list, &wrong).ok());
    EXPECT_EQ(CheckMountOptions(wrong).code(), Code::kInvalidArgument) << list;
  }
}

}  // namespace
}  // namespace kvfs::tools
