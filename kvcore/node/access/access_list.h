// AccessList: whose keys are let into a cluster, and what each may do. Pure; a value.
//
// Every node has two parts of it: its own, from a file it was started with, and the shared one,
// which the cluster changes while it runs and all nodes come to have alike, whatever order the
// changes reach them in: of one key the later change counts. Where the shared part says something
// of a key, the file does not count. Keys that were removed are remembered, for that reason.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/journal/state/roster.h"
#include "kvcore/model/realm.h"

namespace kvfs::node {

using AccessKey = std::array<uint8_t, 32>;  // public, of CURVE

// Clients are told from nodes, which are counted from 1, by the highest bit.
constexpr bool IsClient(env::NodeId node) { return node >> 63 != 0; }

enum class Role : uint8_t {
  kNode = 1,    // speaks for a node, and may do everything unless it is read-only
  kClient = 2,  // reads and writes, through the protocol of the store
  kAdmin = 3,   // the same, and administrates
  kKv = 4,      // uses `kvfs-admin kv` on items that are not the filesystem's, and nothing else
};

struct Grant {
  AccessKey key{};
  Role role = Role::kClient;
  env::NodeId node = 0;       // of a kNode: which one
  std::string name;           // for people
  bool is_read_only = false;  // of all but a kAdmin: changes nothing
  replication::Realm realm;   // of a kClient: what it is limited to
  bool is_removed = false;
  bool is_leaving = false;  // of a removed kNode: the machine is removed, not only its key
  bool is_guest = false;  // of a kClient that is never shared: it may only present an invitation
  int64_t guest_until_millis = 0;  // since 1970; then a guest can no longer connect
  // Of the change, in milliseconds of some clock or later than all that were known; 0: of a file.
  uint64_t stamp = 0;
  env::NodeId added_by = 0;
  // With is_leaving: the latest stamp of the keys that the remover knew this node to have added.
  // Later ones are *suspended*, since a thief may have added them.
  uint64_t trusted_until = 0;
  // Of a kNode. These two merge by themselves, so that a change of them never undoes a removal.
  journal::Storage storage = journal::Storage::kUnlisted;
  uint64_t storage_version = 0;
  // Of a kNode: a number that its machine has in every cluster, or 0. These two also merge by
  // themselves. Only the node sets them, so they are its claim and give it no rights.
  uint64_t machine = 0;
  uint64_t machine_version = 0;
  uint64_t first_stamp = 0;  // of the change that first let this node in; a removal keeps it

  bool operator==(const Grant&) const = default;
};

// Whether `name` has 1 to 64 letters, digits, dots, dashes or underscores, and is not a number,
// which would mean a node id.
bool IsMachineName(std::string_view name);

// Returns `wanted`, with a number after it if one of the keys has that name.
std::string UnusedName(const std::string& wanted, const std::vector<Grant>& taken);

class AccessList {
 public:
  static constexpr size_t kMaxGrants = 4096;  // shared, removed ones included
  static constexpr size_t kMaxNameBytes = 64;

  AccessList() = default;
  // The node `self` never takes itself for locked out, so that it can go on working, and undo removals.
  explicit AccessList(const std::vector<Grant>& own, env::NodeId self = 0);

  // Replaces the guests, which belong to the own part.
  void SetGuests(const std::vector<Grant>& guests);
  // What others know. Whether anything was new.
  bool Merge(const std::vector<Grant>& told);
  // Changes of the shared part. kAlreadyExists: the key, or one of this node, is let in already;
  // kInvalidArgument: a name that is none; kNoSpace.
  Result<Grant> Add(Grant grant, int64_t now_millis);
  // kNotFound: nobody with this key is let in or suspended.
  Result<Grant> Remove(const AccessKey& key, int64_t now_millis, bool is_leaving = false);
  // kNotFound: the node has no key that is let in.
  Status SetStorage(env::NodeId node, journal::Storage storage);
  // Records the machine on which this node runs. Does nothing if `machine` is 0, or while the node
  // is alone: its store may yet join another cluster, which must not get its old key.
  Status SetOwnMachine(uint64_t machine);

  // Everybody who is let in, by key. Of listed machines with one name, the later get a suffix.
  std::vector<Grant> Allowed() const;
  std::vector<Grant> Shared() const;
  std::vector<Grant> Suspended() const;
  // The last key of each removed or suspended machine that has not got a key again.
  std::vector<Grant> Leaving() const;
  // The keys of listed and of removed nodes, from which the roster follows, and of those that have
  // named their machine.
  std::vector<Grant> RosterKeys() const;
  journal::Roster ToRoster() const;
  uint64_t Digest() const;  // of the shared part

 private:
  uint64_t NextStamp(int64_t now_millis) const;
  Status Put(const Grant& grant);

  env::NodeId self_ = 0;
  std::map<AccessKey, Grant> own_;
  std::map<AccessKey, Grant> shared_;
};

// As it is kept, and told to other nodes.
Bytes EncodeGrants(uint64_t digest, const std::vector<Grant>& grants);
struct ToldGrants {
  uint64_t digest = 0;  // of the sender's shared part
  std::vector<Grant> grants;
};
// kInvalidArgument: nothing that a node would say.
Result<ToldGrants> DecodeGrants(ByteView bytes);

}  // namespace kvfs::node
