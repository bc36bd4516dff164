// MomentClient: a Client that reads the items as a node's history has them at one moment, and
// commits nothing. Borrows the other. Thread-safe.
#pragma once

#include <map>
#include <utility>

#include "fs/history/moments/moments.pb.h"
#include "fs/model/types.h"
#include "kvcore/api/forwarding_client.h"

namespace kvfs::fs::history {

// As Client::AskHistory().
Task<FsResult<pb::MomentReply>> AskMoments(client::Client* client, uint64_t node,
                                           const pb::MomentRequest* request);
// As Collector::MakeRoom(), on the node whose items the client reads.
Task<FsResult<bool>> DropMoments(client::Client* client, uint64_t bytes);
pb::MomentPath MomentPathOf(const client::Client& client, ByteView path, const Credentials& reader);

class MomentClient final : public client::ForwardingClient {
 public:
  MomentClient(client::Client* base, uint64_t node, const pb::MomentView& view);

  Task<client::CommitResult> Submit(client::Commit commit) override;
  Task<Result<std::optional<client::Item>>> Get(client::ItemKey key) override;
  Task<Result<std::vector<std::optional<client::Item>>>> GetMany(
      std::vector<client::ItemKey> keys) override;
  Task<Result<std::vector<std::optional<client::Item>>>> GetRecent(
      std::vector<client::ItemKey> keys) override {
    return GetMany(std::move(keys));
  }
  Task<Result<client::ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override;
  Task<Result<client::ScanPage>> ScanRecent(Bytes pk, Bytes begin, Bytes end,
                                            uint32_t limit) override {
    return Scan(std::move(pk), std::move(begin), std::move(end), limit);
  }
  // The cache behind the hints has the present items.
  client::Capabilities capabilities() override {
    client::Capabilities offered = ForwardingClient::capabilities();
    offered.remote_hints = nullptr;
    return offered;
  }

 private:
  Task<Result<pb::MomentReply>> Read(pb::MomentRequest::Read read);
  void AddKey(ByteView pk, Bytes ck, pb::MomentRequest::Read* read) const;

  const uint64_t node_;
  pb::MomentView view_;  // without the next two
  std::map<std::pair<Ino, Bytes>, int64_t> entry_tags_;
  std::map<Ino, int64_t> inode_tags_;
};

}  // namespace kvfs::fs::history
