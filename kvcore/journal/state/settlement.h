// Settlement: finds the *settled* records. A record is settled once every member has it,
// and this node has all that the member had by then. No change that is concurrent with it
// can arrive any more. The members need never be on together, or even meet, because their reports
// are stored and passed on.
// One task uses it.
#pragma once

#include <map>
#include <optional>
#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

class Settlement {
 public:
  explicit Settlement(const Shared& shared) : shared_(shared) {}

  Status Load();
  // Takes in the members' latest reports, and returns the settled records above the floor.
  Counts Update();
  bool has_unsaved() const;
  Status Save();

 private:
  // A snapshot to wait for, since a busy member always has newer records.
  struct Report {
    uint64_t session = 0;
    Frontier durable;
    Frontier floor;
    Frontier held;
    Acknowledgements passed_on{};
  };
  struct Member {
    std::optional<Report> awaited;
    Frontier acknowledged;  // what it had in the reports that count, above the floor
    bool is_saved = true;
  };

  void Acknowledge(env::NodeId node, const Frontier& records);
  void PassOn() const;
  std::optional<Report> ReportOf(env::NodeId node) const;
  // Lets the awaited report count if this node has caught up with it.
  void TryAccept(env::NodeId node, Member* member);
  // Returns false if this node has not caught up with the report.
  bool Accept(env::NodeId node, const Report& report);

  const Shared shared_;
  std::map<env::NodeId, Member> members_;
  Frontier adopted_;  // settled on another member, and above the floor
};

}  // namespace kvfs::journal
