// MomentStore: the history of one node, as moments (doc/design/history.md). It answers the requests
// of moments.proto. Thread-safe.
#pragma once

#include "fs/history/moments/collector.h"

namespace kvfs::fs::moments {

class MomentStore final : public replication::TreeHistory {
 public:
  explicit MomentStore(Host host) : host_(std::move(host)) {}

  Status Start() override;
  Task<void> Close() override;
  bool is_on() const override { return log_.is_on(); }
  Result<replication::Position> Apply(Writes writes, const replication::ApplyOptions& options,
                                      const replication::TreeChange& change) override;
  Status Reload() override;
  Status Reset() override;
  Task<Status> Forget(std::set<uint64_t> files) override {
    return collector_.Forget(std::move(files));
  }
  void NoteFullDisk() override { collector_.NoteFullDisk(); }
  Task<Result<Bytes>> Serve(Bytes request, int64_t joined_wall_micros) override;
  bool IsChange(ByteView request) const override;

 private:
  // `joined` is as in Serve().
  Status AnswerAboutChanges(const pb::MomentRequest& request, pb::MomentReply* reply);
  Task<Status> Answer(const pb::MomentRequest* request, int64_t joined, pb::MomentReply* reply);
  Status Describe(int64_t joined, pb::MomentReply* reply) const;
  bool WasShownSince(int64_t tag, int64_t joined) const;
  Status Read(const pb::MomentRequest::Read& request, pb::MomentReply* reply) const;

  const Host host_;
  const Rows rows_{&host_};
  MomentLog log_{&host_, &rows_};
  Collector collector_{&host_, &rows_, &log_};
};

}  // namespace kvfs::fs::moments
