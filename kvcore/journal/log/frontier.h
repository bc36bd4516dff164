// Frontier: a set of journal records, given as the highest counter of each actor. An actor is one
// process that writes records; it numbers them 1, 2, 3, ...
#pragma once

#include <algorithm>

#include "kvcore/model/branch_note.h"
#include "kvcore/model/messages.h"

namespace kvfs::journal {

using Frontier = replication::BranchCounts;
using replication::CountOf;
using replication::CoversAll;
using replication::Has;
using replication::JoinInto;
using versioning::Dot;

// Adds the actor's records up to `counter`. Returns whether the frontier has grown.
inline bool Raise(Frontier* frontier, uint64_t actor, uint64_t counter) {
  if (CountOf(*frontier, actor) >= counter) {
    return false;
  }
  (*frontier)[actor] = counter;
  return true;
}

// Returns the records that are in both.
inline Frontier Meet(const Frontier& a, const Frontier& b) {
  Frontier both;
  for (const auto& [actor, counter] : a) {
    Raise(&both, actor, std::min(counter, CountOf(b, actor)));
  }
  return both;
}

// Returns the entries of `frontier` that are ahead of `base`.
inline Frontier Ahead(const Frontier& frontier, const Frontier& base) {
  Frontier ahead;
  for (const auto& [actor, counter] : frontier) {
    if (counter > CountOf(base, actor)) {
      ahead[actor] = counter;
    }
  }
  return ahead;
}

// Returns how many records of `frontier` are not in `base`.
inline uint64_t Distance(const Frontier& frontier, const Frontier& base) {
  uint64_t records = 0;
  for (const auto& [actor, counter] : frontier) {
    records += counter - std::min(counter, CountOf(base, actor));
  }
  return records;
}

}  // namespace kvfs::journal
