// Frontier: a set of journal records, given as the highest counter of each actor. An actor is one
// process that writes records; it numbers them 1, 2, 3, ...
//
// Every start adds an actor for good. Frontiers therefore share an immutable *base* with the old
// ones, and copying or comparing frontiers of one base costs only their other entries. The base
// never changes a result.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <memory>
#include <utility>
#include "kvcore/model/branch_note.h"

namespace kvfs::journal {

using Counts = replication::BranchCounts;  // a plain table of actors and counters
using replication::CountOf;
using replication::Has;
using versioning::Dot;

class Frontier {
 public:
  Frontier() = default;
  // NOLINTNEXTLINE(google-explicit-constructor): both stand for the same set
  Frontier(Counts counts) : recent_(std::move(counts)) {}
  Frontier(std::initializer_list<Counts::value_type> counts) : recent_(counts) {}

  bool empty() const { return base_ == nullptr && recent_.empty(); }
  // The number of entries that a copy costs.
  size_t unshared_size() const { return recent_.size(); }
  Counts ToCounts() const;
  bool operator==(const Frontier& other) const;

  // Moves all entries into a new base.
  void Compact();
  // Takes the base of `other`, if this frontier has all its records.
  void ShareBaseOf(const Frontier& other);

 private:
  friend uint64_t CountOf(const Frontier& frontier, uint64_t actor);
  friend bool Raise(Frontier* frontier, uint64_t actor, uint64_t counter);
  friend Counts Ahead(const Frontier& frontier, const Frontier& other);
  friend Frontier Meet(const Frontier& a, const Frontier& b);
  friend void JoinInto(Frontier* frontier, const Frontier& other);

  std::shared_ptr<const Counts> base_;  // null or not empty
  Counts recent_;                       // only counters above those of the base
};

uint64_t CountOf(const Frontier& frontier, uint64_t actor);
inline bool Has(const Frontier& frontier, const Dot& dot) {
  return CountOf(frontier, dot.epoch) >= dot.counter;
}
// Adds the actor's records up to `counter`. Returns whether the frontier has grown.
bool Raise(Frontier* frontier, uint64_t actor, uint64_t counter);
// Returns the entries of `frontier` that are ahead of `other`.
Counts Ahead(const Frontier& frontier, const Frontier& other);
// Whether `all` has every record of `part`.
inline bool CoversAll(const Frontier& all, const Frontier& part) {
  return Ahead(part, all).empty();
}
// Returns the records that are in both.
Frontier Meet(const Frontier& a, const Frontier& b);
void JoinInto(Frontier* frontier, const Frontier& other);
// Returns how many records of `frontier` are not in `other`.
uint64_t Distance(const Frontier& frontier, const Frontier& other);

}  // namespace kvfs::journal
