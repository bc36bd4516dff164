#include "tools/admin/conflicts/git_plan.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "fs/programs/program_files.h"

namespace kvfs::tools {
namespace {

using fs::WithoutConflictMarks;
using fs::WithoutGitWorktree;

constexpr char kStash[] = "refs/stash";
constexpr const char* kPackedRefs = fs::git::kPackedRefsName.data();
constexpr std::string_view kLogs = "logs/";

bool IsCopy(const std::string& path) { return WithoutConflictMarks(path) != path; }

bool IsBranchOrTag(const std::string& ref) {
  return ref.starts_with("refs/heads/") || ref.starts_with("refs/tags/");
}

// Accepts SHA-1 and SHA-256, but not the zeros that stand for "no object".
bool IsObjectId(const std::string& word) {
  return (word.size() == 40 || word.size() == 64) &&
         word.find_first_not_of("0123456789abcdef") == std::string::npos &&
         word.find_first_not_of('0') != std::string::npos;
}

// Returns the first two words of each line: "ID REF" in packed-refs, "OLD NEW" in a reflog.
std::vector<std::pair<std::string, std::string>> WordPairs(const std::string& text) {
  std::vector<std::pair<std::string, std::string>> pairs;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    auto& [first, second] = pairs.emplace_back();
    std::istringstream(line) >> first >> second;
  }
  return pairs;
}

// One mention of a ref's value.
struct RefValue {
  enum class Origin : uint8_t { kLoose, kPacked, kLogEnd, kLogMiddle };

  std::string ref;
  std::string object;
  std::string source;
  Origin origin = Origin::kLoose;
};

struct RefSurvey {
  GitRefs current;  // as git sees them; a symbolic ref has the value "ref:"
  std::vector<RefValue> values;
  // Pairs of ref and object from which a reflog shows the ref moving on.
  std::set<std::pair<std::string, std::string>> superseded;

  void AddLog(const std::string& ref, const std::string& path, const std::string& text) {
    const auto entries = WordPairs(text);
    for (size_t i = 0; i < entries.size(); ++i) {
      const auto& [before, after] = entries[i];
      if (before != after) {
        superseded.emplace(ref, before);
      }
      // Where the appends of two sides were joined, one side's history ends inside the file.
      const bool is_end = i + 1 == entries.size() || entries[i + 1].first != after;
      if (is_end || ref == kStash) {
        values.push_back(
            {ref, after, path, is_end ? RefValue::Origin::kLogEnd : RefValue::Origin::kLogMiddle});
      }
    }
  }

  void AddPacked(const std::string& path, const std::string& text) {
    for (const auto& [object, ref] : WordPairs(text)) {
      values.push_back({ref, object, path, RefValue::Origin::kPacked});
      if (path == kPackedRefs && IsObjectId(object)) {
        current.emplace(ref, object);
      }
    }
  }

  void AddLoose(const std::string& ref, const std::string& path, const std::string& text) {
    std::string object;
    std::istringstream(text) >> object;
    current[path] = object;
    values.push_back({ref, object, path, RefValue::Origin::kLoose});
  }
};

RefSurvey SurveyRefs(const GitFiles& files) {
  RefSurvey survey;
  for (const auto& [path, text] : files) {
    if (!NamesCommits(path)) {
      continue;
    }
    const std::string name = WithoutConflictMarks(WithoutGitWorktree(path));
    if (name == kPackedRefs) {
      survey.AddPacked(path, text);
    } else if (name.starts_with(kLogs)) {
      survey.AddLog(name.substr(kLogs.size()), path, text);
    } else {
      survey.AddLoose(name, path, text);
    }
  }
  // git leaves the packed value behind when a ref moves on, as in `commit --amend`.
  std::erase_if(survey.values, [&survey](const RefValue& value) {
    return !IsObjectId(value.object) ||
           (value.origin == RefValue::Origin::kPacked && survey.current.contains(value.ref) &&
            survey.superseded.contains({value.ref, value.object}));
  });
  // A branch gives a better name than HEAD.
  std::stable_partition(survey.values.begin(), survey.values.end(),
                        [](const RefValue& value) { return IsBranchOrTag(value.ref); });
  return survey;
}

// Tells whether `git stash list` may lack a stash.
bool IsStashContested(const RefSurvey& survey) {
  const auto stash = survey.current.find(kStash);
  return std::ranges::any_of(survey.values, [&](const RefValue& value) {
    return WithoutConflictMarks(value.ref) == kStash &&
           value.origin != RefValue::Origin::kLogMiddle &&
           (stash == survey.current.end() || stash->second != value.object || IsCopy(value.source));
  });
}

// A ref cannot also be a directory of refs.
bool IsFreeRef(const GitRefs& refs, const std::string& ref) {
  for (size_t slash = ref.find('/'); slash != std::string::npos; slash = ref.find('/', slash + 1)) {
    if (refs.contains(ref.substr(0, slash))) {
      return false;
    }
  }
  const auto below = refs.lower_bound(ref + "/");
  return !refs.contains(ref) && (below == refs.end() || !below->first.starts_with(ref + "/"));
}

// Returns a ref for the value that is free, or that has this value already.
std::string RescueRef(const GitRefs& refs, const RefValue& value) {
  constexpr size_t kIdDigits = 8;
  const std::string name = WithoutConflictMarks(value.ref.substr(value.ref.rfind('/') + 1));
  const std::string stem = (value.ref.starts_with("refs/tags/") ? "refs/tags/" : "refs/heads/") +
                           ("rescued-" + name) + "-" + value.object.substr(0, kIdDigits);
  std::string ref = stem;
  for (int number = 2; refs.contains(ref) && refs.at(ref) != value.object; ++number) {
    ref = stem + "-" + std::to_string(number);
  }
  return ref;
}

bool HasValue(const GitRefs& refs, const std::string& ref, const std::string& object) {
  const auto found = refs.find(ref);
  return found != refs.end() && found->second == object;
}

std::vector<GitTip> FindTips(const RefSurvey& survey) {
  const bool is_stash_contested = IsStashContested(survey);
  GitRefs refs = survey.current;
  std::vector<GitTip> tips;
  for (const RefValue& value : survey.values) {
    const bool is_stash = WithoutConflictMarks(value.ref) == kStash;
    // The conflict copy of a branch or tag is a branch or tag.
    const bool has_name = IsBranchOrTag(value.source) ||
                          (value.ref != "HEAD" && HasValue(refs, value.ref, value.object));
    if (is_stash ? !is_stash_contested : has_name) {
      continue;
    }
    const bool is_packed = value.origin == RefValue::Origin::kPacked;
    const bool gets_own_name = is_packed && !is_stash && IsFreeRef(refs, value.ref);
    GitTip tip{.object = value.object,
               .ref = gets_own_name ? value.ref : RescueRef(refs, value),
               .source = value.source,
               .restores_name = gets_own_name || (is_packed && value.ref.starts_with("refs/tags/")),
               .may_be_pruned =
                   is_packed ? !IsCopy(value.source) : value.origin != RefValue::Origin::kLoose};
    if (refs.emplace(tip.ref, tip.object).second) {
      tips.push_back(std::move(tip));
    }
  }
  return tips;
}

bool IsDispensable(const std::string& path, const GitFiles& files, const GitRefs& refs) {
  if (!IsCopy(path) || !fs::IsGitState(path)) {
    return false;
  }
  if (path.starts_with("objects/")) {
    return files.contains(WithoutConflictMarks(path));
  }
  const std::string ref = path.starts_with(kLogs) ? path.substr(kLogs.size()) : path;
  return !IsBranchOrTag(ref) || !refs.contains(ref);
}

}  // namespace

bool NamesCommits(const std::string& path) {
  const std::string name = WithoutConflictMarks(WithoutGitWorktree(path));
  return !name.ends_with(".lock") && (name == fs::git::kHeadName || name == kPackedRefs ||
                                      name.starts_with("refs/") || name.starts_with(kLogs));
}

GitPlan PlanGitRepair(const GitFiles& files) {
  const RefSurvey survey = SurveyRefs(files);
  GitPlan plan{.tips = FindTips(survey)};
  for (const auto& [path, text] : files) {
    if (IsDispensable(path, files, survey.current)) {
      plan.copies.push_back(path);
    }
  }
  return plan;
}

GitRefs ChooseGitRefs(const std::vector<GitTip>& tips, std::set<std::string> unreachable) {
  GitRefs refs;
  for (const GitTip& tip : tips) {
    if (tip.restores_name) {
      refs[tip.ref] = tip.object;
    }
    if (tip.restores_name && tip.ref.starts_with("refs/heads/")) {
      unreachable.erase(tip.object);
    }
  }
  for (const GitTip& tip : tips) {
    if (!tip.restores_name && unreachable.erase(tip.object) > 0) {
      refs[tip.ref] = tip.object;
    }
  }
  return refs;
}

}  // namespace kvfs::tools
