// SyncthingGlob: a pattern in the syntax of Syncthing's ignore lists, matched against whole paths.
// It is a nondeterministic automaton, so a match costs at most the product of the two lengths.
// Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::fs {

class SyncthingGlob {
 public:
  enum class Fit : uint8_t {
    kNever,   // neither the text nor a longer one that begins with it matches
    kPrefix,  // only a longer one may
    kWhole,
  };

  // The error says what is wrong with the pattern.
  static Result<SyncthingGlob> Compile(std::u32string_view pattern);

  Fit Try(std::u32string_view text) const;
  // As Try() == kWhole, but quicker for most texts.
  bool Matches(std::u32string_view text) const {
    return text.find(literal_) != std::u32string_view::npos && Try(text) == Fit::kWhole;
  }

 private:
  class Compiler;

  struct State {
    enum class Kind : uint8_t {
      kOne,   // takes one character of the set
      kMany,  // takes any number of them
      kFork,  // takes nothing, and goes on at each target
    };
    Kind kind = Kind::kOne;
    std::vector<std::pair<char32_t, char32_t>> ranges{};  // the set
    bool is_negated = false;
    std::vector<size_t> targets{};

    bool Takes(char32_t point) const;
  };

  std::vector<State> states_;  // the index after the last one accepts
  std::u32string literal_;     // occurs in every text that matches
};

}  // namespace kvfs::fs
