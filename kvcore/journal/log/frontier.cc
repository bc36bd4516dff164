#include "kvcore/journal/log/frontier.h"

#include <algorithm>

namespace kvfs::journal {

Counts Frontier::ToCounts() const {
  Counts counts = recent_;
  if (base_ != nullptr) {
    counts.insert(base_->begin(), base_->end());
  }
  return counts;
}

bool Frontier::operator==(const Frontier& other) const {
  return CoversAll(*this, other) && CoversAll(other, *this);
}

void Frontier::Compact() {
  if (!recent_.empty()) {
    base_ = std::make_shared<const Counts>(ToCounts());
    recent_.clear();
  }
}

void Frontier::ShareBaseOf(const Frontier& other) {
  const auto is_here = [this](const auto& entry) {
    return CountOf(*this, entry.first) >= entry.second;
  };
  if (other.base_ != nullptr && other.base_ != base_ &&
      std::ranges::all_of(*other.base_, is_here)) {
    Frontier shared;
    shared.base_ = other.base_;
    shared.recent_ = Ahead(*this, shared);
    *this = std::move(shared);
  }
}

uint64_t CountOf(const Frontier& frontier, uint64_t actor) {
  const uint64_t recent = CountOf(frontier.recent_, actor);
  return recent != 0 || frontier.base_ == nullptr ? recent : CountOf(*frontier.base_, actor);
}

bool Raise(Frontier* frontier, uint64_t actor, uint64_t counter) {
  if (CountOf(*frontier, actor) >= counter) {
    return false;
  }
  frontier->recent_[actor] = counter;
  return true;
}

Counts Ahead(const Frontier& frontier, const Frontier& other) {
  Counts ahead;
  const auto add = [&](const Counts& counts) {
    for (const auto& [actor, counter] : counts) {
      if (counter > CountOf(other, actor)) {
        ahead[actor] = counter;
      }
    }
  };
  if (frontier.base_ != nullptr && frontier.base_ != other.base_) {
    add(*frontier.base_);
  }
  add(frontier.recent_);
  return ahead;
}

Frontier Meet(const Frontier& a, const Frontier& b) {
  Frontier both;
  // A base that both share is part of the result, so only the actors above it are compared.
  both.base_ = a.base_ == b.base_ ? a.base_ : nullptr;
  for (const auto& [actor, counter] : Ahead(a.base_ == nullptr ? a : b, both)) {
    Raise(&both, actor, std::min(CountOf(a, actor), CountOf(b, actor)));
  }
  return both;
}

void JoinInto(Frontier* frontier, const Frontier& other) {
  const bool takes_base = other.base_ != nullptr && other.base_ != frontier->base_;
  const Counts added = takes_base ? Ahead(*frontier, other) : Ahead(other, *frontier);
  if (takes_base) {
    *frontier = other;
  }
  for (const auto& [actor, counter] : added) {
    frontier->recent_[actor] = counter;
  }
}

uint64_t Distance(const Frontier& frontier, const Frontier& other) {
  uint64_t records = 0;
  for (const auto& [actor, counter] : Ahead(frontier, other)) {
    records += counter - CountOf(other, actor);
  }
  return records;
}

}  // namespace kvfs::journal
