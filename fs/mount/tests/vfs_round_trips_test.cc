// Counts the round trips and transactions of a mount that is far from three simulated nodes.
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "fs/model/posix.h"
#include "fs/mount/vfs.h"
#include "kvcore/node/sim_nodes_test_support.h"

namespace kvfs::fs {
namespace {

class RoundTripTest : public ::testing::Test {
 protected:
  using Method = replication::Method;
  static constexpr int64_t kRoundTripMicros = 20'000;
  static constexpr env::sim::LinkOptions kFarLink{.min_delay_micros = kRoundTripMicros / 2,
                                                  .max_delay_micros = kRoundTripMicros / 2};

  RoundTripTest()
      : nodes_(1, 3, true, false, 0, 1, [this](node::ClusterNodeOptions* options) {
          options->engine = {};
          options->engine.reserve_bytes = 0;
          options->home.page_bytes = replication::HomeOptions().page_bytes;
          options->on_request = [this](const node::ServedRequest& request) {
            ++served_[request.method];
          };
        }) {
    nodes_.world().bus().SetDefaultLink({.min_delay_micros = 1, .max_delay_micros = 1});
    for (env::NodeId node = 1; node <= 3; ++node) {
      nodes_.world().bus().SetLink(node, nodes_.ClientId(0), kFarLink);
      nodes_.world().bus().SetLink(nodes_.ClientId(0), node, kFarLink);
    }
    Mount();
    dir_ = Get(vfs_->MakeDirectory(kRootIno, "dir", 0755, who_)).attr.ino;
  }
  ~RoundTripTest() override { Do(vfs_->Stop()); }

  // Starts a mount with empty caches, which already watches every partition.
  void Mount(Freshness open_freshness = Freshness::kNow) {
    if (vfs_ != nullptr) {
      Do(vfs_->Stop());
    }
    VfsOptions options;
    options.is_shared = true;
    options.work_interval_micros = 3'600'000'000;
    options.open_freshness = open_freshness;
    client::ClusterClientOptions client_options = node::test::SimNodes::ClientOptions();
    client_options.inode_block = 1 << 20;
    client_options.watcher.forget_micros = 3'600'000'000;
    if (open_freshness == Freshness::kRecent) {
      client_options.recent.max_value_bytes = kMaxInlineBytes;
    }
    client::Client* const client = nodes_.AnotherClient(0, client_options);
    vfs_ = Vfs::Create(options, client, nodes_.world().machine(3).env());
    Do(vfs_->Start(who_));
    for (int i = 0; i < 100; ++i) {
      client->capabilities().remote_hints->KeepWatching(std::to_string(i));
    }
    nodes_.world().RunFor(10 * kRoundTripMicros);
    if (dir_ != 0) {
      Do(vfs_->Lookup(kRootIno, "dir"));
    }
  }

  template <typename T>
  void Do(Task<T> task) {
    EXPECT_TRUE(nodes_.Run(std::move(task)).ok());
  }
  template <typename T>
  T Get(Task<FsResult<T>> task) {
    FsResult<T> result = nodes_.Run(std::move(task));
    EXPECT_TRUE(result.ok());
    return result.ok() ? std::move(*result) : T();
  }
  // Returns the round trips that `operation` waits for, and leaves its requests in served_.
  int64_t RoundTrips(const std::function<void()>& operation) {
    served_.clear();
    const int64_t began = nodes_.world().scheduler().NowMicros();
    operation();
    return (nodes_.world().scheduler().NowMicros() - began) / kRoundTripMicros;
  }

  static Bytes ContentOf(const Bytes& name, size_t size) {
    Bytes content(size, 'x');
    for (size_t at = 0; at + 32 <= size; at += 4096) {
      const Bytes stamp = name + "@" + std::to_string(at);
      stamp.copy(&content[at], stamp.size());
    }
    return content;
  }
  CreateReply CreateAndWrite(const Bytes& name, size_t size) {
    constexpr size_t kWriteBytes = 1U << 20;
    EXPECT_FALSE(nodes_.Run(vfs_->Lookup(dir_, name)).ok());
    const CreateReply file = Get(vfs_->CreateFile(dir_, name, 0600, O_RDWR, who_));
    const Bytes content = ContentOf(name, size);
    for (size_t at = 0; at < size; at += kWriteBytes) {
      Do(vfs_->Write(file.attr.ino, file.open.handle, at, content.substr(at, kWriteBytes)));
    }
    return file;
  }
  void Close(Ino ino, uint64_t handle) {
    Do(vfs_->Flush(ino, handle));
    Do(vfs_->Release(ino, handle));
  }
  // Makes the calls of tar.
  Ino Unpack(const Bytes& name, size_t size) {
    const CreateReply file = CreateAndWrite(name, size);
    for (const auto field :
         {&SetAttrRequest::set_mtime, &SetAttrRequest::set_uid, &SetAttrRequest::set_mode}) {
      SetAttrRequest request;
      request.*field = true;
      Do(vfs_->SetAttr(file.attr.ino, request, who_));
      Do(vfs_->GetAttr(file.attr.ino));
    }
    Close(file.attr.ino, file.open.handle);
    return file.attr.ino;
  }
  void ReadBack(const Bytes& name, size_t size) {
    const Ino ino = Get(vfs_->Lookup(dir_, name)).attr.ino;
    const uint64_t handle = Get(vfs_->Open(ino, O_RDONLY)).handle;
    Bytes content;
    for (size_t at = 0; at < size; at += 1U << 20) {
      for (const ReadPiece& piece : Get(vfs_->Read(ino, handle, at, 1U << 20))) {
        content.append(*piece.buffer, piece.offset, piece.size);
      }
    }
    EXPECT_TRUE(content == ContentOf(name, size)) << name;
    Do(vfs_->Release(ino, handle));
  }
  void MakeEmptyFiles(int count) {
    for (int i = 0; i < count; ++i) {
      Do(vfs_->MakeNode(dir_, std::to_string(i), S_IFREG | 0644, 0, who_));
    }
  }
  // Makes the calls of `ls -l`, with the kernel's small buffer. Returns the names.
  std::vector<Bytes> ListLong() {
    std::vector<Bytes> names;
    uint64_t cookie = 0;
    for (int room = 0; room == 0;) {
      room = 25;
      Do(vfs_->ReadDirectory(dir_, 0, cookie, true, [&](const DirEntry& entry, const Attr* attr) {
        if (room == 0) {
          return false;
        }
        --room;
        cookie = entry.cookie;
        if (attr != nullptr) {
          names.push_back(entry.name);
        }
        return true;
      }));
    }
    for (const Bytes& name : names) {
      const Ino ino = Get(vfs_->Lookup(dir_, name)).attr.ino;
      for (const char* xattr : {"security.selinux", "system.posix_acl_access"}) {
        EXPECT_EQ(nodes_.Run(vfs_->GetXattr(ino, xattr)).error(), Errno(ENODATA));
      }
    }
    return names;
  }

  std::map<Method, int> served_;
  node::test::SimNodes nodes_;
  std::unique_ptr<Vfs> vfs_;
  const Credentials who_{.uid = 1000, .gid = 1000, .umask = 022, .pid = 1};
  Ino dir_ = 0;
};

TEST_F(RoundTripTest, ListingTakesThreeAndThenOne) {
  MakeEmptyFiles(50);
  Mount();
  EXPECT_EQ(RoundTrips([&] { EXPECT_EQ(ListLong().size(), 50U); }), 3);
  EXPECT_EQ(RoundTrips([&] { EXPECT_EQ(ListLong().size(), 50U); }), 1);
}

TEST_F(RoundTripTest, LargeDirectoryIsListedAndSearchedInPages) {
  MakeEmptyFiles(3000);
  Mount();
  EXPECT_LE(RoundTrips([&] { EXPECT_EQ(ListLong().size(), 3000U); }), 8);
  Mount();
  const auto stat_all = [&] {
    for (int i = 0; i < 3000; ++i) {
      Do(vfs_->Lookup(dir_, std::to_string(i)));
    }
  };
  EXPECT_LE(RoundTrips(stat_all), 12);
}

TEST_F(RoundTripTest, SmallFileIsReadInOne) {
  Unpack("inline", 3000);
  Unpack("chunk", 50'000);
  Mount();
  ListLong();
  for (int pass = 0; pass < 2; ++pass) {
    EXPECT_EQ(RoundTrips([&] { ReadBack("inline", 3000); }), 1);
    EXPECT_EQ(RoundTrips([&] { ReadBack("chunk", 50'000); }), 1);
  }
}

TEST_F(RoundTripTest, SmallFileIsReadAgainInNoneWithNocto) {
  Unpack("inline", 3000);
  Unpack("chunk", 50'000);
  Mount(Freshness::kRecent);
  const auto read_all = [&] {
    ListLong();
    ReadBack("inline", 3000);
    ReadBack("chunk", 50'000);
  };
  read_all();
  EXPECT_EQ(RoundTrips(read_all), 0);
  nodes_.world().RunFor(1'000'000);
  EXPECT_EQ(RoundTrips(read_all), 1) << "one check per directory and second";
}

TEST_F(RoundTripTest, UnpackedFileTakesTwoTransactionsAndNoRead) {
  Unpack("first", 100);  // asks for the free space, as a writing mount does once a second
  dir_ = Get(vfs_->MakeDirectory(dir_, "new", 0755, who_)).attr.ino;
  for (const auto& [size, round_trips] : std::map<size_t, int>{{3000, 2}, {50'000, 3}}) {
    EXPECT_EQ(RoundTrips([&, bytes = size] { Unpack(std::to_string(bytes), bytes); }), round_trips);
    EXPECT_EQ(served_[Method::kSubmit], 2);
    EXPECT_EQ(served_[Method::kRead], 0);
  }
}

TEST_F(RoundTripTest, ChangeInOneDirectoryTakesOneTransaction) {
  const Ino ino = Unpack("a", 100);
  const std::vector<std::function<void()>> operations = {
      [&] { Do(vfs_->SetAttr(ino, {.set_mode = true}, who_)); },
      [&] { Do(vfs_->Rename(dir_, "a", dir_, "b", RenameMode())); },
      [&] { Do(vfs_->Link(ino, dir_, "c")); }, [&] { Do(vfs_->Unlink(dir_, "c")); },
      [&] { Do(vfs_->Unlink(dir_, "b")); }};
  for (const auto& operation : operations) {
    EXPECT_EQ(RoundTrips(operation), 1);
    EXPECT_EQ(served_[Method::kSubmit], 1);
  }
}

TEST_F(RoundTripTest, MoveToAnotherDirectoryTakesNoRead) {
  const Ino other = Get(vfs_->MakeDirectory(kRootIno, "other", 0755, who_)).attr.ino;
  MakeEmptyFiles(10);
  const auto move_file = [&](int number) {
    const Bytes name = std::to_string(number);
    EXPECT_FALSE(nodes_.Run(vfs_->Lookup(other, name)).ok());
    Do(vfs_->Rename(dir_, name, other, name, RenameMode()));
    EXPECT_TRUE(nodes_.Run(vfs_->Lookup(other, name)).ok());
    EXPECT_FALSE(nodes_.Run(vfs_->Lookup(dir_, name)).ok());
  };
  move_file(0);  // fills the caches
  for (int number = 1; number < 10; ++number) {
    RoundTrips([&] { move_file(number); });
    EXPECT_EQ(served_[Method::kRead], 0);
  }
}

TEST_F(RoundTripTest, MkdirAndRmdirTakeOneForTheirTwoTransactions) {
  for (int i = 0; i < 10; ++i) {
    EXPECT_EQ(RoundTrips([&] { Do(vfs_->MakeDirectory(dir_, "sub", 0755, who_)); }), 1);
    EXPECT_EQ(served_[Method::kSubmit], 2);
    EXPECT_EQ(RoundTrips([&] { Do(vfs_->RemoveDirectory(dir_, "sub")); }), 1);
    EXPECT_EQ(served_[Method::kSubmit], 2);
    nodes_.world().RunFor(2 * kRoundTripMicros);  // for the step after the reply
  }
}

TEST_F(RoundTripTest, DistantNodesAddOneRoundTripPerTransaction) {
  Unpack("first", 100);
  nodes_.world().bus().SetDefaultLink(kFarLink);
  EXPECT_EQ(RoundTrips([&] { Unpack("a", 100); }), 4);
  EXPECT_EQ(RoundTrips([&] { ReadBack("a", 100); }), 1);
  EXPECT_EQ(RoundTrips([&] { Do(vfs_->Rename(dir_, "a", dir_, "b", RenameMode())); }), 2);
  EXPECT_EQ(RoundTrips([&] { Do(vfs_->Unlink(dir_, "b")); }), 2);
}

// The fourth is from one primary to the other, unless one node is both.
TEST_F(RoundTripTest, MkdirAndRmdirTakeAtMostFourWithDistantNodes) {
  nodes_.world().bus().SetDefaultLink(kFarLink);
  Do(vfs_->MakeDirectory(dir_, "first", 0755, who_));
  for (int i = 0; i < 20; ++i) {
    EXPECT_LE(RoundTrips([&] { Do(vfs_->MakeDirectory(dir_, "sub", 0755, who_)); }), 4);
    EXPECT_LE(RoundTrips([&] { Do(vfs_->RemoveDirectory(dir_, "sub")); }), 4);
  }
}

TEST_F(RoundTripTest, DeletingFromALargeDirectoryTakesNoReadPerFile) {
  constexpr int kFiles = 20'000;
  MakeEmptyFiles(kFiles);
  Mount();
  const auto remove_all = [&] {
    for (const Bytes& name : ListLong()) {
      Do(vfs_->Unlink(dir_, name));
    }
  };
  EXPECT_LE(RoundTrips(remove_all), kFiles + kFiles / 200);
  EXPECT_EQ(served_[Method::kSubmit], kFiles);
}

TEST_F(RoundTripTest, ConcurrentSyncsInOneDirectoryShareATransaction) {
  std::vector<CreateReply> files;
  for (int i = 0; i < 8; ++i) {
    files.push_back(CreateAndWrite(std::to_string(i), 100));
  }
  const auto sync_all = [&] {
    std::vector<Task<Errno>> syncs;
    for (const CreateReply& file : files) {
      syncs.push_back(vfs_->Fsync(file.attr.ino, file.open.handle, false));
    }
    for (Task<Errno>& sync : syncs) {
      Do(std::move(sync));
    }
  };
  EXPECT_EQ(RoundTrips(sync_all), 1);
  EXPECT_EQ(served_[Method::kSubmit], 2) << "the first, and all the others";
  for (const CreateReply& file : files) {
    Close(file.attr.ino, file.open.handle);
  }
  Mount();
  for (int i = 0; i < 8; ++i) {
    ReadBack(std::to_string(i), 100);
  }
}

TEST_F(RoundTripTest, AccessTimesAndDeletedFilesShareTransactions) {
  for (int i = 0; i < 40; ++i) {
    Unpack(std::to_string(i), 100);
    ReadBack(std::to_string(i), 100);
  }
  RoundTrips([&] { Mount(); });
  EXPECT_LE(served_[Method::kSubmit], 5);
  std::vector<Ino> deleted;
  for (int i = 0; i < 40; ++i) {
    const Attr attr = Get(vfs_->Lookup(dir_, std::to_string(i))).attr;
    EXPECT_GT(attr.atime, attr.ctime);
    Do(vfs_->Unlink(dir_, std::to_string(i)));
    vfs_->Forget(attr.ino, 1);
    deleted.push_back(attr.ino);
  }
  RoundTrips([&] { Do(vfs_->RunWorkNow()); });
  EXPECT_LE(served_[Method::kSubmit], 5);
  for (const Ino ino : deleted) {
    EXPECT_FALSE(nodes_.Run(LoadInode(nodes_.client(), {.ino = ino, .home = dir_})).ok());
  }
}

TEST_F(RoundTripTest, OverwrittenChunksAreNeitherReadAgainNorKept) {
  const Ino ino = Unpack("database", 1U << 20);
  const uint64_t handle = Get(vfs_->Open(ino, O_RDWR)).handle;
  for (char fill = 'a'; fill < 'u'; ++fill) {
    Do(vfs_->Write(ino, handle, 4096, Bytes(40'000, fill)));
    EXPECT_EQ(RoundTrips([&] { Do(vfs_->Fsync(ino, handle, false)); }), fill == 'a' ? 3 : 2);
  }
  EXPECT_LT(vfs_->GetStats().files.cached_bytes, 256U << 10) << "only the latest version";
  Close(ino, handle);
}

TEST_F(RoundTripTest, ChunksOfALargeFileArePipelined) {
  constexpr size_t kBytes = 64U << 20;
  Ino ino = 0;
  EXPECT_LE(RoundTrips([&] { ino = Unpack("large", kBytes); }), 18);
  EXPECT_LE(served_[Method::kPutChunk], 3 * 80) << "512 chunks, in batches";
  Mount();
  EXPECT_LE(RoundTrips([&] { ReadBack("large", kBytes); }), 18);

  Mount();
  Do(vfs_->Lookup(dir_, "large"));
  const uint64_t handle = Get(vfs_->Open(ino, O_RDWR)).handle;
  int64_t round_trips = 0;
  for (uint64_t pass = 0; pass < 3; ++pass) {  // the windows open during the first
    for (uint64_t i = 0; i < 32; ++i) {
      Do(vfs_->Write(ino, handle, (i << 21) + (pass << 17) + 4096, Bytes(4096, 'y')));
    }
    round_trips = RoundTrips([&] { Do(vfs_->Fsync(ino, handle, false)); });
  }
  EXPECT_EQ(round_trips, 3) << "32 scattered writes: old chunks, new chunks, record";
  Close(ino, handle);
}

}  // namespace
}  // namespace kvfs::fs
