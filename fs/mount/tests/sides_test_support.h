// SidesTest: two mounts of simulated nodes, on machines of their own, between which the network can
// be broken.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <set>
#include <string>

#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/admin/conflict_list.h"
#include "fs/mount/vfs.h"
#include "kvcore/model/keys.h"
#include "kvcore/node/sim_nodes_test_support.h"
#include "tests/support/units.h"

namespace kvfs::fs {

class SidesTest : public ::testing::Test {
 protected:
  enum Side : size_t { kNear, kFar };  // far: with one node, and without a majority

  explicit SidesTest(size_t nodes = 3, bool gossip = false,
                     std::function<void(node::ClusterNodeOptions*)> adjust = {},
                     const VfsOptions& mount = {})
      : nodes_(7, nodes, /*shuffle=*/true, gossip, /*members=*/0, /*sites=*/1, std::move(adjust)) {
    client::ClusterClientOptions client_options = nodes_.ClientOptions();
    client_options.inode_block = 1 << 20;  // more than one side uses up alone
    client::ClusterClient* const clients[] = {nodes_.AnotherClient(0, client_options),
                                              nodes_.AnotherClient(1, client_options)};
    client_ = clients[kNear];
    for (const Side side : {kNear, kFar}) {
      VfsOptions options = mount;
      options.is_shared = true;
      options.orphan_grace_micros = 60 * kSecond;
      vfs_[side] =
          Vfs::Create(options, clients[side], nodes_.world().machine(nodes_.nodes() + side).env());
      EXPECT_TRUE(nodes_.Run(vfs_[side]->Start(who_)).ok());
    }
    Sleep(2 * kSecond);
  }
  ~SidesTest() override {
    for (auto& vfs : vfs_) {
      (void)nodes_.Run(vfs->Stop());
    }
  }

  void Sleep(int64_t micros) { nodes_.Run(env::SleepFor(&nodes_.world().scheduler(), micros)); }
  void Cut() { (void)nodes_.world().bus().Partition({3, nodes_.ClientId(1)}); }
  void Mend() { nodes_.world().bus().MendAll(); }
  int64_t Now() { return nodes_.world().scheduler().NowMicros(); }

  Ino Walk(Side side, const std::string& path) {
    Ino ino = kRootIno;
    for (size_t begin = 1; begin < path.size();) {
      const size_t end = std::min(path.find('/', begin), path.size());
      const auto found = nodes_.Run(vfs_[side]->Lookup(ino, path.substr(begin, end - begin)));
      if (!found.ok()) {
        return 0;
      }
      ino = found->attr.ino;
      begin = end + 1;
    }
    return ino;
  }
  std::set<std::string> Names(Side side) { return NamesIn(side, kRootIno); }
  std::set<std::string> NamesIn(Side side, Ino directory, bool with_attrs = false) {
    std::set<std::string> names;
    const auto handle = nodes_.Run(vfs_[side]->OpenDirectory(directory));
    EXPECT_TRUE(handle.ok());
    const Errno listed = nodes_.Run(vfs_[side]->ReadDirectory(
        directory, *handle, 0, with_attrs, [&](const DirEntry& entry, const Attr*) {
          if (!entry.name.starts_with(".") && entry.name != "lost+found") {
            names.insert(entry.name);
          }
          return true;
        }));
    EXPECT_TRUE(listed.ok());
    (void)nodes_.Run(vfs_[side]->ReleaseDirectory(directory, *handle));
    return names;
  }
  struct Open {
    Ino ino = 0;
    uint64_t handle = 0;
  };
  int Create(Side side, Ino parent, const std::string& name, Open* open) {
    const auto created =
        nodes_.Run(vfs_[side]->CreateFile(parent, name, 0644, O_RDWR | O_TRUNC, who_));
    if (!created.ok()) {
      return created.error().value();
    }
    *open = {created->attr.ino, created->open.handle};
    return 0;
  }
  void Write(Side side, const Open& open, uint64_t offset, const Bytes& data,
             WriteOptions options = {}) {
    const auto written = nodes_.Run(vfs_[side]->Write(open.ino, open.handle, offset, data, options));
    EXPECT_TRUE(written.ok()) << "errno " << written.error().value();
  }
  void Publish(Side side, const Open& open) {
    EXPECT_TRUE(nodes_.Run(vfs_[side]->Flush(open.ino, open.handle)).ok());
  }
  void Close(Side side, const Open& open) {
    Publish(side, open);
    EXPECT_TRUE(nodes_.Run(vfs_[side]->Release(open.ino, open.handle)).ok());
  }
  int WriteFile(Side side, Ino parent, const std::string& name, const Bytes& content) {
    Open open;
    const int error = Create(side, parent, name, &open);
    if (error == 0) {
      Write(side, open, 0, content);
      Close(side, open);
    }
    return error;
  }
  Bytes ReadFile(Side side, const std::string& path) {
    const Ino ino = Walk(side, path);
    const auto open = nodes_.Run(vfs_[side]->Open(ino, O_RDONLY));
    if (!open.ok()) {
      return "E" + std::to_string(open.error().value());
    }
    const auto pieces = nodes_.Run(vfs_[side]->Read(ino, open->handle, 0, 16 << 20));
    Bytes bytes;
    for (const ReadPiece& piece : pieces.ok() ? *pieces : ReadPieces()) {
      bytes += piece.buffer == nullptr ? Bytes(piece.size, '\0')
                                       : piece.buffer->substr(piece.offset, piece.size);
    }
    (void)nodes_.Run(vfs_[side]->Release(ino, open->handle));
    return bytes;
  }
  // Long enough for all that is due to be done.
  void Heal() {
    Mend();
    Sleep(30 * kSecond);
  }
  env::Env Env() { return nodes_.world().machine(nodes_.nodes()).env(); }
  std::vector<ListedConflict> Conflicts() {
    return *nodes_.Run(ListConflicts(client_, Env(), "/file", 10));
  }
  Open OpenFile(Side side, const std::string& path) {
    const Ino ino = Walk(side, path);
    return {ino, nodes_.Run(vfs_[side]->Open(ino, O_RDWR))->handle};
  }
  // Whole chunks, one for each letter.
  Bytes Chunks(std::string_view letters) const {
    Bytes bytes;
    for (const char letter : letters) {
      bytes.append(client_->info().chunk_bytes, letter);
    }
    return bytes;
  }
  std::set<env::NodeId> HomesAt(uint16_t place) const {
    const auto homes = nodes_.placement().HomesOf(
        replication::PartitionOf(place, node::test::SimNodes::kPartitionBits));
    return {homes.begin(), homes.end()};
  }
  std::set<env::NodeId> HomesOf(char letter) const {
    return HomesAt(replication::PlaceOf(Sha256(Chunks({&letter, 1}))));
  }
  // The nodes that have the chunk of a letter.
  std::set<env::NodeId> Holders(char letter) {
    const Bytes key = replication::ChunkDataKey(Sha256(Chunks({&letter, 1})));
    std::set<env::NodeId> holders;
    for (size_t node = 0; node < nodes_.nodes(); ++node) {
      if (nodes_.node(node) != nullptr && *nodes_.node(node)->store()->Contains(key)) {
        holders.insert(node + 1);
      }
    }
    return holders;
  }

  node::test::SimNodes nodes_;
  client::Client* client_ = nullptr;  // of the near side
  Credentials who_{.uid = 1000, .gid = 1000, .umask = 022, .pid = 1};
  std::unique_ptr<Vfs> vfs_[2];
};

}  // namespace kvfs::fs
