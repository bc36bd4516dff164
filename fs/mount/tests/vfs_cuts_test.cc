// Two mounts in two datacentres that work at the same time on the same directories, while links
// between them are cut one way, then the other, and healed. Nothing fails, and nothing is lost.
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <string>

#include "fs/model/posix.h"
#include "fs/mount/vfs.h"
#include "kvcore/env/task_set.h"
#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/units.h"

namespace kvfs::fs {
namespace {

// One side: creates, rewrites, renames and deletes, and remembers what must be there afterwards.
struct Side {
  std::string name;
  std::unique_ptr<Vfs> vfs;
  std::set<Bytes> must_be;      // contents
  std::set<Bytes> must_not_be;  // names in `sides`
  std::vector<std::string> failures;
  int turns = 0;
};

class VfsCutsTest : public ::testing::Test {
 protected:
  VfsCutsTest() : nodes_(1, 5, true, false, 0, 2) {
    client::ClusterClientOptions options = nodes_.ClientOptions();
    options.inode_block = 1 << 20;  // more than a side uses up while it is alone
    for (size_t i = 0; i < 2; ++i) {
      VfsOptions vfs_options;
      vfs_options.is_shared = true;
      sides_[i].name = i == 0 ? "left" : "right";
      sides_[i].vfs = Vfs::Create(vfs_options, nodes_.AnotherClient(i, options),
                                  nodes_.world().machine(nodes_.nodes() + i).env());
      EXPECT_TRUE(nodes_.Run(sides_[i].vfs->Start(who_)).ok());
    }
    for (const char* name : {"sides", "moved", "shared"}) {
      const auto made = nodes_.Run(sides_[0].vfs->MakeDirectory(kRootIno, name, 0755, who_));
      EXPECT_TRUE(made.ok());
      directories_[name] = made.ok() ? made->attr.ino : 0;
    }
    Sleep(2 * kSecond);
    for (const auto& [name, ino] : directories_) {
      EXPECT_TRUE(nodes_.Run(sides_[1].vfs->Lookup(kRootIno, name)).ok());
    }
  }
  ~VfsCutsTest() override {
    for (Side& side : sides_) {
      (void)nodes_.Run(side.vfs->Stop());
    }
  }

  env::Scheduler* scheduler() { return &nodes_.world().scheduler(); }
  int64_t Now() { return nodes_.world().scheduler().NowMicros(); }
  void Sleep(int64_t micros) { nodes_.Run(env::SleepFor(scheduler(), micros)); }
  // Nothing passes from one datacentre to the other; back it does.
  void Cut(bool outwards) {
    const std::set<env::NodeId> left = {1, 3, 5, nodes_.ClientId(0)};
    const std::set<env::NodeId> right = {2, 4, nodes_.ClientId(1)};
    for (const env::NodeId from : outwards ? left : right) {
      for (const env::NodeId to : outwards ? right : left) {
        nodes_.world().bus().Cut(from, to);
      }
    }
  }

  void Note(Side* side, Errno done, const Bytes& what, int64_t began) {
    if (!done.ok()) {
      side->failures.push_back(what + ": errno " + std::to_string(done.value()) + " after " +
                               std::to_string((Now() - began) / 1000) + " ms");
    }
  }

  Task<void> WriteFile(Side* side, Ino parent, Bytes name, Bytes content, int flags = O_TRUNC) {
    const int64_t began = Now();
    const auto created = co_await side->vfs->CreateFile(parent, name, 0644, O_WRONLY | flags, who_);
    if (!created.ok() && created.error() == Errno(EEXIST)) {
      co_return;  // the other side's, and known here by now
    }
    Errno done = created.ok() ? Errno() : created.error();
    if (created.ok()) {
      const Ino ino = created->attr.ino;
      const uint64_t handle = created->open.handle;
      const auto written = co_await side->vfs->Write(ino, handle, 0, content);
      if (written.ok()) {
        done = co_await side->vfs->Flush(ino, handle);
      } else {
        done = written.error();
      }
      (void)co_await side->vfs->Release(ino, handle);
    }
    if (done.ok()) {
      side->must_be.insert(content);
    }
    Note(side, done, "write " + name, began);
  }

  Task<void> Turn(Side* side, int turn) {
    const std::string number = std::to_string(turn);
    const Bytes mine = side->name + "-" + number;
    const Ino sides = directories_["sides"];
    const Bytes first = side->name + " " + number + " first";
    co_await WriteFile(side, sides, mine, first);
    const int64_t began = Now();
    if (turn % 3 == 0) {
      co_await WriteFile(side, sides, mine, side->name + " " + number + " second");
      side->must_be.erase(first);
    } else if (turn % 3 == 1) {
      const Errno moved = co_await side->vfs->Rename(sides, mine, directories_["moved"], mine,
                                                     RenameMode::kReplace);
      Note(side, moved, "rename " + mine, began);
    } else {
      const Errno removed = co_await side->vfs->Unlink(sides, mine);
      Note(side, removed, "unlink " + mine, began);
      side->must_be.erase(first);
      side->must_not_be.insert(mine);
    }
    co_await WriteFile(side, directories_["shared"], "new-" + number,
                       side->name + " " + number + " shared", O_EXCL);
    if (turn % 5 == 0) {
      const Bytes name = "dir-" + side->name + "-" + number;
      const int64_t start = Now();
      const auto made = co_await side->vfs->MakeDirectory(sides, name, 0755, who_);
      Note(side, made.ok() ? Errno() : made.error(), "mkdir " + name, start);
      if (made.ok()) {
        co_await WriteFile(side, made->attr.ino, "large",
                           side->name + " " + number + " large " + Bytes(200'000, 'x'));
      }
    }
  }

  Task<void> Work(Side* side, const bool* stop) {
    while (!*stop) {
      co_await Turn(side, side->turns++);
      co_await env::SleepFor(scheduler(), 50'000);
    }
  }

  // {path: content}
  void Walk(Side* side, Ino directory, const Bytes& path, std::map<Bytes, Bytes>* found) {
    const auto handle = nodes_.Run(side->vfs->OpenDirectory(directory));
    if (!handle.ok()) {
      return;
    }
    std::vector<Bytes> names;
    (void)nodes_.Run(side->vfs->ReadDirectory(directory, *handle, 0, false,
                                              [&](const DirEntry& entry, const Attr*) {
                                                if (entry.name != "." && entry.name != "..") {
                                                  names.push_back(entry.name);
                                                }
                                                return true;
                                              }));
    (void)nodes_.Run(side->vfs->ReleaseDirectory(directory, *handle));
    for (const Bytes& name : names) {
      const auto entry = nodes_.Run(side->vfs->Lookup(directory, name));
      if (!entry.ok()) {
        (*found)[path + name] = "lookup: errno " + std::to_string(entry.error().value());
      } else if (S_ISDIR(entry->attr.mode)) {
        Walk(side, entry->attr.ino, path + name + "/", found);
      } else {
        (*found)[path + name] = Read(side, entry->attr.ino);
      }
    }
  }

  Bytes Read(Side* side, Ino ino) {
    const auto open = nodes_.Run(side->vfs->Open(ino, O_RDONLY));
    if (!open.ok()) {
      return "open: errno " + std::to_string(open.error().value());
    }
    const auto pieces = nodes_.Run(side->vfs->Read(ino, open->handle, 0, 1 << 20));
    Bytes bytes;
    if (pieces.ok()) {
      for (const ReadPiece& piece : *pieces) {
        bytes += piece.buffer == nullptr ? Bytes(piece.size, '\0')
                                         : piece.buffer->substr(piece.offset, piece.size);
      }
    } else {
      bytes = "read: errno " + std::to_string(pieces.error().value());
    }
    (void)nodes_.Run(side->vfs->Release(ino, open->handle));
    return bytes;
  }

  // What is not yet as it must be, as one mount shows it.
  std::vector<Bytes> Missing(Side* at) {
    std::map<Bytes, Bytes> tree;
    Walk(at, kRootIno, "", &tree);
    std::set<Bytes> contents;
    for (const auto& [path, content] : tree) {
      contents.insert(content);
    }
    std::vector<Bytes> missing;
    for (const Side& side : sides_) {
      for (const Bytes& content : side.must_be) {
        if (!contents.contains(content)) {
          missing.push_back(content.substr(0, 40));
        }
      }
      for (const Bytes& name : side.must_not_be) {
        if (tree.contains("sides/" + name)) {
          missing.push_back("removed, and there: " + name);
        }
      }
    }
    return missing;
  }

  node::test::SimNodes nodes_;
  Credentials who_{.uid = 1000, .gid = 1000, .umask = 022, .pid = 1};
  Side sides_[2];
  std::map<Bytes, Ino> directories_;
};

TEST_F(VfsCutsTest, NothingFailsAndNothingIsLost) {
  bool stop = false;
  env::TaskSet work(scheduler());
  Cut(true);
  for (Side& side : sides_) {
    work.Start(Work(&side, &stop));
  }
  Sleep(10 * kSecond);
  nodes_.world().bus().MendAll();
  Cut(false);
  Sleep(10 * kSecond);
  stop = true;
  nodes_.Run(work.Drain());
  nodes_.world().bus().MendAll();
  const int64_t healed = Now();
  for (const Side& side : sides_) {
    for (const std::string& failure : side.failures) {
      ADD_FAILURE() << side.name << ": " << failure;
    }
    EXPECT_GT(side.turns, 10);
  }
  std::vector<Bytes> missing;
  do {
    Sleep(kSecond);
    missing.clear();
    for (Side& side : sides_) {
      for (Bytes& one : Missing(&side)) {
        missing.push_back(side.name + " shows no " + one);
      }
    }
  } while (!missing.empty() && Now() - healed < 60 * kSecond);
  for (const Bytes& one : missing) {
    ADD_FAILURE() << one;
  }
}

}  // namespace
}  // namespace kvfs::fs
