#include "kvcore/replication/coordinator/submit_progress.h"

#include "kvcore/model/messages.h"

namespace kvfs::replication {

Status WithCause(const Status& failed, const std::string& cause) {
  const bool is_unanswered =
      failed.code() == Code::kUnavailable || failed.code() == Code::kOutcomeUnknown;
  return is_unanswered && !cause.empty() ? Status(failed.code(), cause, failed.reason()) : failed;
}

SubmitProgress::SubmitProgress(bool is_first_attempt, bool may_use_branches, bool is_idempotent)
    : attempt_(is_first_attempt ? 1 : 2),
      may_have_happened_(!is_first_attempt),
      may_be_in_branch_(!is_first_attempt && may_use_branches),
      is_idempotent_(is_idempotent) {
  result_.status = Status::Unavailable("no replica of the partition was contacted");
}

std::optional<Setback> SubmitProgress::Take(const Result<Bytes>& answer, const Attempt& attempt) {
  const auto reply =
      answer.ok() ? Parse<pb::SubmitReply>(*answer) : Result<pb::SubmitReply>(answer.status());
  const std::optional<Setback> setback = !reply.ok()        ? TakeFailure(reply.status(), attempt)
                                         : reply->decided() ? TakeDecision(*reply)
                                                            : TakeRefusal(*reply, attempt);
  is_final_ = !setback.has_value();
  return setback;
}

std::optional<Setback> SubmitProgress::TakeFailure(const Status& failure, const Attempt& attempt) {
  const Code code = failure.code();
  // kBusy: the client or the replica has an older layout.
  result_.status =
      code == Code::kBusy ? Status::Unavailable(failure.message()) : WithCause(failure, cause_);
  if ((code == Code::kInvalidArgument || code == Code::kReadOnly) && !may_have_happened_) {
    return std::nullopt;  // every replica would refuse it
  }
  if (code != Code::kUnavailable && code != Code::kBusy) {
    may_have_happened_ = true;
    may_be_in_branch_ |= attempt.is_degraded;
    ++attempt_;
  }
  return Setback::kNoAnswer;
}

std::optional<Setback> SubmitProgress::TakeDecision(const pb::SubmitReply& reply) {
  const pb::Outcome& outcome = reply.outcome();
  if (outcome.conflict() && may_be_in_branch_ && !is_idempotent_) {
    result_.status =
        Status(Code::kOutcomeUnknown,
               "the write was refused, but another replica may have accepted it without a quorum");
    needs_merge_ = true;
    return Setback::kDeclined;
  }
  if (outcome.conflict()) {
    result_.status = Status::Conflict("a precondition of the transaction failed");
    result_.failed_assert = outcome.failed_assert();
  } else {
    result_.status = Status::Ok();
    result_.versions.push_back({outcome.version_high(), outcome.version_low()});
    result_.states.push_back(FromProto(reply.state()));
    result_.time = reply.time();
  }
  result_.degraded = reply.degraded();
  return std::nullopt;
}

std::optional<Setback> SubmitProgress::TakeRefusal(const pb::SubmitReply& reply,
                                                   const Attempt& attempt) {
  result_.status = ErrorOf(reply);
  cause_ = result_.status.message();
  if (reply.unknown()) {
    if (attempt.is_degraded && !blocked_since_.has_value()) {
      blocked_since_ = attempt.now;
    }
    may_have_happened_ = true;
    ++attempt_;
  }
  const Code code = result_.status.code();
  if (!may_have_happened_ && attempt.is_last_resort &&
      (code == Code::kNoSpace || code == Code::kReadOnly)) {
    return std::nullopt;  // waiting does not help
  }
  return reply.no_majority() ? Setback::kNoMajority : Setback::kDeclined;
}

CommitResult SubmitProgress::Finish() {
  if (!is_final_ && may_have_happened_) {
    result_.status = Status(Code::kOutcomeUnknown, result_.status.message());
  }
  return std::move(result_);
}

}  // namespace kvfs::replication
