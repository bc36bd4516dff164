#include "tools/mount/tunnel_key_options.h"

#include <algorithm>
#include <set>

#include "tools/admin/connect/locate.h"
#include "tools/kvfsd/ssh_forwarder.h"
#include "tools/mount/folder_keys.h"

namespace kvfs::tools {

Result<std::string> TunnelKeyOptions() {
  std::set<std::string> listened;
  std::set<std::string> opened;  // also the own ones, which the tunnel dials to test that direction
  for (const std::string& folder : OwnMountPoints()) {
    KVFS_ASSIGN_OR_RETURN(const std::string store, StoreOfFile(folder));
    KVFS_ASSIGN_OR_RETURN(const FolderKeys members, AskForKeys(store));
    for (const admin::Key& member : members.keys.keys()) {
      transport::PublicKey key{};
      if (member.node_id() == 0 || member.public_key().size() != key.size()) {
        continue;
      }
      std::ranges::copy(member.public_key(), key.begin());
      const std::vector<std::string> slots = ServerEndpoints(key);
      opened.insert(slots.begin(), slots.end());
      if (member.node_id() == members.own_node) {
        listened.insert(slots.begin(), slots.end());
      }
    }
  }
  // Without any permitlisten, sshd would allow every port.
  if (listened.empty()) {
    return Status::NotFound(
        "no mounted folder syncs with other machines; run `kvfs invite` or `kvfs join` first");
  }
  std::string options = R"(restrict,port-forwarding,command="false")";
  for (const std::string& slot : listened) {
    options += ",permitlisten=\"" + slot + "\"";
  }
  for (const std::string& slot : opened) {
    options += ",permitopen=\"" + slot + "\"";
  }
  return options;
}

}  // namespace kvfs::tools
