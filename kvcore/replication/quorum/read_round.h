// ReadRound: which homes a read asks for values, which only for their state, and when it is
// decided. A state names one content, so homes that tell the same state need not send it too. As
// many are asked as are enough if they agree; the others when these differ, fail or are slow.
// Pure; the caller serialises, and sends what it is told to.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "kvcore/env/message_bus.h"
#include "kvcore/model/epoch.h"
#include "kvcore/proto/replication.pb.h"
#include "kvcore/replication/quorum/level.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::replication {

class ReadRound {
 public:
  struct Ask {
    env::NodeId home = 0;
    bool state_only = false;
    bool operator==(const Ask&) const = default;
  };
  enum class Verdict : uint8_t {
    kOpen,
    kDecided,  // reply() is it
    kDiffer,   // so many homes differ or failed that this round will not tell
  };

  // `electorate`: at this level (ElectorateAt); at least one home.
  ReadRound(Electorate electorate, Level level);

  // What to send first.
  std::vector<Ask> Begin();
  // An answer to one of these; nothing: it failed. What to send then.
  std::vector<Ask> Answer(env::NodeId home, std::optional<pb::ReadReply> reply);
  // An answer is long in coming: who is to be asked too.
  std::vector<Ask> Hedge();

  Verdict verdict() const;
  const pb::ReadReply& reply() const { return *reply_; }  // REQUIRES: kDecided
  // Of those who answered, the homes that were in another state than the decided one.
  std::vector<env::NodeId> Others() const;

 private:
  struct Home {
    int asked = 0;  // requests on the way
    bool was_asked = false;
    bool for_values = false;  // one of them was for values
    bool failed = false;
    std::optional<PkState> state;
  };
  // Whether those for which `holds(node)` are as many as the level asks for.
  template <typename Holds>
  bool IsEnough(const Holds& holds) const;
  std::vector<Ask> Take(env::NodeId home, std::optional<pb::ReadReply> reply);
  std::vector<Ask> AskForValues(env::NodeId home);
  std::vector<Ask> AskNextForValues();
  // The homes that were not asked yet, for their state.
  std::vector<Ask> AskOthers();
  // Whether those asked will not be enough.
  bool NeedsOthers() const;
  // The state that enough homes are in.
  std::optional<PkState> Agreed() const;

  const Electorate electorate_;
  const Level level_;
  std::map<env::NodeId, Home> homes_;
  std::map<PkState, pb::ReadReply> values_;  // of the states they were told in
  std::optional<pb::ReadReply> reply_;
};

}  // namespace kvfs::replication
