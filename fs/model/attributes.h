// What chmod, chown and utimes do to an inode's record. Pure functions.
#pragma once

#include "fs/model/inode_store.h"

namespace kvfs::fs {

// A change of attributes that goes to the store together with content written before it.
struct HeldAttributes {
  SetAttrRequest request;  // not of the size
  TimeSpec now;            // when it was made
};

// False: nothing has changed. Leaves xattrs alone: an access list follows the mode, a capability
// goes with the owner, and that is up to the caller.
bool ChangeAttributes(const SetAttrRequest& request, TimeSpec now, client::HybridTime set_at,
                      pb::Inode* record);
// Whether the record has such an xattr.
bool HasXattrOfRights(const pb::Inode& record);

// ChangeAttributes for a record that may have been changed since, by a link say: its ctime does not
// go back.
void ApplyHeld(const HeldAttributes& held, client::HybridTime set_at, pb::Inode* record);

}  // namespace kvfs::fs
