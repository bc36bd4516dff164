// What adopting a folder would do with each of its files. It only reads.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "kvcore/proto/admin.pb.h"
#include "tools/import/home_survey.h"

namespace kvfs::tools {

// The files of the machine that has invited this one.
struct InviterFiles {
  std::string code;  // of the invitation
  admin::TreePreview preview;
};

// Paths begin at the folder, without a slash.
struct AdoptionPreview {
  uint64_t new_files = 0;  // those of `conflicts`, `undecided` and `brought_back` included
  uint64_t new_bytes = 0;
  uint64_t equal_files = 0;
  std::vector<std::string> at_home;
  std::vector<std::string> conflicts;
  std::vector<std::string> undecided;     // the inviting machine has no digest of its file
  std::vector<std::string> brought_back;  // it has deleted or moved them
  std::vector<std::string> not_kept;      // "PATH: REASON"
  std::vector<std::string> obstacles;     // the same, for what would make the copy fail
  bool adds_to_list = false;              // its .kvfsignore differs from the shared one
  bool lacks_shared_list = false;         // so `at_home` may be incomplete
};

// Without `compares_content`, all files that both sides have are `undecided`.
Result<AdoptionPreview> PreviewAdoption(const std::string& folder, const FolderLists& lists,
                                        const std::optional<InviterFiles>& inviter,
                                        bool compares_content);

// Fails if there are obstacles.
Status CheckIsReadable(const AdoptionPreview& preview);
std::string AdoptionPreviewText(const AdoptionPreview& preview, bool joins);
// Returns "" if there are none.
std::string BroughtBackText(const AdoptionPreview& preview);

}  // namespace kvfs::tools
