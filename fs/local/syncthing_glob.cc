#include "fs/local/syncthing_glob.h"

#include <algorithm>

namespace kvfs::fs {

class SyncthingGlob::Compiler {
 public:
  explicit Compiler(std::u32string_view pattern) : rest_(pattern) {}

  Result<SyncthingGlob> Run() {
    while (!rest_.empty()) {
      KVFS_RETURN_IF_ERROR(AddToken());
    }
    if (!choices_.empty()) {
      return Status::InvalidArgument("its { is not closed");
    }
    return std::move(glob_);
  }

 private:
  using Kind = State::Kind;

  // An open {a,b}.
  struct Choice {
    size_t fork = 0;
    std::vector<size_t> exits{};  // the forks at the ends of its alternatives
  };

  bool Skip(std::u32string_view token) {
    const bool is_next = rest_.starts_with(token);
    rest_.remove_prefix(is_next ? token.size() : 0);
    return is_next;
  }

  char32_t TakeLiteral() {
    if (rest_.size() > 1) {
      Skip(U"\\");
    }
    const char32_t point = rest_.front();
    rest_.remove_prefix(1);
    return point;
  }

  size_t Add(State state) {
    glob_.states_.push_back(std::move(state));
    return glob_.states_.size() - 1;
  }

  void LinkToNext(size_t fork) { glob_.states_[fork].targets.push_back(glob_.states_.size()); }

  Status AddToken() {
    std::u32string run = std::exchange(run_, {});
    if (Skip(U"**")) {
      Add({.kind = Kind::kMany, .is_negated = true});
    } else if (Skip(U"*")) {
      Add({.kind = Kind::kMany, .ranges = {{U'/', U'/'}}, .is_negated = true});
    } else if (Skip(U"?")) {
      Add({.ranges = {{U'/', U'/'}}, .is_negated = true});
    } else if (Skip(U"[")) {
      return AddClass();
    } else if (Skip(U"{")) {
      choices_.push_back({.fork = Add({.kind = Kind::kFork})});
      LinkToNext(choices_.back().fork);
    } else if (!choices_.empty() && Skip(U",")) {
      choices_.back().exits.push_back(Add({.kind = Kind::kFork}));
      LinkToNext(choices_.back().fork);
    } else if (!choices_.empty() && Skip(U"}")) {
      for (const size_t exit : choices_.back().exits) {
        LinkToNext(exit);
      }
      choices_.pop_back();
    } else {
      const char32_t point = TakeLiteral();
      Add({.ranges = {{point, point}}});
      run_ = std::move(run) + point;
      if (choices_.empty() && run_.size() > glob_.literal_.size()) {
        glob_.literal_ = run_;
      }
    }
    return Status::Ok();
  }

  // Syncthing knows one range, or a list in which `-` is a character.
  Status AddClass() {
    State state{.is_negated = Skip(U"!")};
    if (rest_.size() > 2 && rest_[1] == U'-') {
      if (rest_[0] > rest_[2]) {
        return Status::InvalidArgument("its range is reversed");
      }
      state.ranges.emplace_back(rest_[0], rest_[2]);
      rest_.remove_prefix(3);
    } else {
      while (!rest_.empty() && !rest_.starts_with(U']')) {
        const char32_t point = TakeLiteral();
        state.ranges.emplace_back(point, point);
      }
    }
    if (state.ranges.empty() || !Skip(U"]")) {
      return Status::InvalidArgument("its [ must hold one range or some characters, and a ]");
    }
    Add(std::move(state));
    return Status::Ok();
  }

  std::u32string_view rest_;
  SyncthingGlob glob_;
  std::vector<Choice> choices_;
  std::u32string run_;  // the literal characters that came last
};

Result<SyncthingGlob> SyncthingGlob::Compile(std::u32string_view pattern) {
  return Compiler(pattern).Run();
}

bool SyncthingGlob::State::Takes(char32_t point) const {
  return is_negated != std::ranges::any_of(ranges, [point](const auto& range) {
           return range.first <= point && point <= range.second;
         });
}

SyncthingGlob::Fit SyncthingGlob::Try(std::u32string_view text) const {
  const size_t accepting = states_.size();
  std::vector<size_t> entered_at(accepting + 1, SIZE_MAX);
  std::vector<size_t> entering{0};
  std::vector<size_t> live;
  for (size_t at = 0;; ++at) {
    live.clear();
    while (!entering.empty()) {
      const size_t index = entering.back();
      entering.pop_back();
      if (std::exchange(entered_at[index], at) == at || index == accepting) {
        continue;
      }
      const State& state = states_[index];
      entering.insert(entering.end(), state.targets.begin(), state.targets.end());
      if (state.kind == State::Kind::kMany) {
        entering.push_back(index + 1);
      }
      if (state.kind != State::Kind::kFork) {
        live.push_back(index);
      }
    }
    if (at == text.size() && entered_at[accepting] == at) {
      return Fit::kWhole;
    }
    if (at == text.size() || live.empty()) {
      return live.empty() ? Fit::kNever : Fit::kPrefix;
    }
    for (const size_t index : live) {
      if (states_[index].Takes(text[at])) {
        entering.push_back(states_[index].kind == State::Kind::kMany ? index : index + 1);
      }
    }
  }
}

}  // namespace kvfs::fs
