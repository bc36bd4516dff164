// SubmitProgress: what the attempts of one transaction have shown so far, and so whether it has
// happened, has not, or may have (doc/design/replication.md, rule 19). Pure.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "kvcore/model/types.h"
#include "kvcore/proto/replication.pb.h"
#include "kvcore/replication/coordinator/replica_round.h"

namespace kvfs::replication {

// Returns the error of a failed call. `cause` is why a replica last declined the request, if one
// did: that tells the user more than the silence of whichever replica happened to be asked last.
Status WithCause(const Status& failed, const std::string& cause);

class SubmitProgress {
 public:
  // With `is_idempotent`, it does not matter which attempt runs, so every refusal is final.
  SubmitProgress(bool is_first_attempt, bool may_use_branches, bool is_idempotent = false);

  struct Attempt {
    bool is_degraded = false;
    bool is_last_resort = false;  // no replica is left that has not been asked
    int64_t now = 0;
  };
  // Takes the answer to an attempt. Returns nullopt if the result is final.
  std::optional<Setback> Take(const Result<Bytes>& answer, const Attempt& attempt);
  // Records why no attempt could be made.
  void Fail(Status status) { result_.status = std::move(status); }
  // A majority has refused the transaction, but a branch may hold it. Merging the key decides that.
  bool needs_merge() const { return needs_merge_; }
  void NoteMerge(bool has_merged_all) {
    needs_merge_ = false;
    may_be_in_branch_ = !has_merged_all;
  }

  uint32_t attempt() const { return attempt_; }
  // The number to send to a replica without a majority, which may leave a refused retry open.
  uint32_t degraded_attempt() const { return is_idempotent_ ? 1 : attempt_; }
  bool may_have_happened() const { return may_have_happened_; }
  // When a replica without a majority first left the outcome open.
  std::optional<int64_t> blocked_since() const { return blocked_since_; }
  const Status& status() const { return result_.status; }
  // Returns the result for the client, also if no attempt was final.
  CommitResult Finish();

 private:
  std::optional<Setback> TakeFailure(const Status& failure, const Attempt& attempt);
  std::optional<Setback> TakeDecision(const pb::SubmitReply& reply);
  std::optional<Setback> TakeRefusal(const pb::SubmitReply& reply, const Attempt& attempt);

  uint32_t attempt_;  // stays 1 until an attempt may have run
  bool may_have_happened_;
  bool may_be_in_branch_;
  bool is_idempotent_;
  bool needs_merge_ = false;
  bool is_final_ = false;
  std::optional<int64_t> blocked_since_;
  std::string cause_;  // see WithCause()
  CommitResult result_;
};

}  // namespace kvfs::replication
