// Security: the keys of a cluster: whose they are, who may speak. From two files: the own key pair,
// which nobody else can read, and the list of those that are let in, the same on every node.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "kvcore/base/secret_key.h"
#include "kvcore/base/status.h"
#include "kvcore/node/access/access_list.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::tools {

// May stand before a line of an allow file.
inline constexpr char kReadOnlyWord[] = "read-only";

struct Security {
  std::shared_ptr<const transport::KeyPair> keys;     // null: nothing is authenticated
  std::vector<node::Grant> allowed;                   // who is let in
  std::map<env::NodeId, transport::PublicKey> nodes;  // the same, of nodes, by number
};

// Makes a key pair in a file that must not exist, with mode 0600. Its public key as text.
Result<std::string> MakeKeyFile(const std::string& path);
Status WriteKeyFile(const std::string& path, const transport::KeyPair& keys);
// kInvalidArgument: others can read it, or it is not as MakeKeyFile leaves it.
// A sealed file needs `owner_key`.
Result<transport::KeyPair> LoadKeyFile(const std::string& path,
                                       const SecretKey* owner_key = nullptr);
// Encrypts the secret of a key file with the key of the store in the same directory, which
// `owner_key` opens. Does nothing if it is sealed already.
Status SealKeyFile(const std::string& path, const SecretKey& owner_key);
// 64 hexadecimal digits. False: something else.
bool ParseKeyText(std::string_view text, std::array<uint8_t, 32>* key);
std::string KeyText(const std::array<uint8_t, 32>& key);
// Lines of "NUMBER KEY" for nodes, "client KEY" for who mounts, and "admin KEY" for who
// administrates too; "kv KEY" is for `kvfs-admin kv` alone. One more word is a name, and any other
// text a comment.
// kInvalidArgument naming the line.
Result<Security> ParseAllowList(std::string_view text);

// Both files or, where both names are empty, nothing. kInvalidArgument: only one is named, or they
// are not what they should be.
Result<Security> LoadSecurity(const std::string& key_file, const std::string& allow_file,
                              const SecretKey* owner_key = nullptr);

}  // namespace kvfs::tools
