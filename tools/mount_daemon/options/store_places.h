// Which store belongs to a folder, and where a new one goes (doc/design/members.md). All paths are
// resolved.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// Returns the hidden path beside `folder` that has this purpose.
std::string HiddenBeside(const std::string& folder, const std::string& purpose);
bool HoldsStore(const std::string& directory);
// Returns whether a folder's mark has named the store.
bool IsTied(const std::string& store);
// Fails if the folder has no mark yet, but a store was mounted there.
Status CheckIsNotRemembered(const std::string& folder);
// Returns the user's stores whose place kvfs has chosen.
std::vector<std::string> PlacedStores();
// Returns the unmounted folder whose mark names the store, if that is where it was last seen.
std::optional<std::string> FolderOfStore(const std::string& store);

// Returns the store that the folder's mark names, or that was remembered for its path. Fails with
// kNotFound if that is missing, and with kConflict if it belongs to another folder.
Result<std::optional<std::string>> StoreOfFolder(const std::string& folder);
// Returns whether the folder's mark names this store.
bool IsMarkedFor(const std::string& folder, const std::string& store);

struct ChosenStore {
  std::string path;
  std::string default_owner{};  // if not empty, the store is new because this has the default one
};
// Chooses for a mount without --data. A line in fstab names the default store, whoever has it.
Result<ChosenStore> ChooseStore(const std::string& folder, bool is_from_fstab);
// Returns an unused place on the folder's own filesystem.
Result<std::string> PlaceNewStore(const std::string& folder, bool may_be_default);

// Ties the two together, and closes the folder. The store exists, and the folder is not mounted.
Status TieToStore(const std::string& folder, const std::string& store);
// Does the same before a mount, if the two belong together or kvfs has placed a store that is free.
Status TieIfMeant(const std::string& folder, const std::string& store);

// Durably makes `store` the default for the path, without a mark.
Status RememberStore(const std::string& folder, const std::string& store);
// Returns that store, or "" if there is none.
Result<std::string> RememberedStore(const std::string& folder);
Status ForgetStore(const std::string& folder);

}  // namespace kvfs::tools
