// Notes: what a machine stores about one vault, in its node-local keys (doc/formats/vault.md).
// Borrows the store. Thread-safe.
#pragma once

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "kvcore/model/keys.h"
#include "kvcore/model/local_store.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal::vault {

enum class Note : char {
  kChunk = 'c',     // id -> pb::Locations
  kFile = 'f',      // path -> pb::KnownFile
  kKeysFile = 'k',  // path -> a copy
  kMessage = 'm',   // digest -> its plain bytes; only in the store of a recovery
  kKeyring = 'r',
  kUpkeep = 'u',
};

// The key of a pb::Attachment. One without `own_key` was rescued from a damaged store, which may
// have removed the vault. So it only reminds the user, until they add or remove the vault.
inline Bytes AttachmentKey(ByteView vault_id) {
  return replication::NodeLocalKey(Bytes("vaults/").append(vault_id));
}

// A pb::Attachments in the data directory, which outlasts damage to the store. Only a rebuild reads
// it.
inline constexpr char kAttachmentsFileName[] = "kvfs.vaults";

class Notes {
 public:
  Notes(replication::LocalStore* store, ByteView vault_id)
      : store_(store), prefix_(replication::NodeLocalKey(Bytes("vault/").append(vault_id))) {}

  replication::LocalStore* store() const { return store_; }
  const Bytes& prefix() const { return prefix_; }
  Bytes KeyOf(Note note, ByteView name = {}) const {
    return (prefix_ + static_cast<char>(note)).append(name);
  }

  // An absent note is an empty message.
  template <typename Message>
  Result<Message> Get(Note note, ByteView name = {}) const {
    KVFS_ASSIGN_OR_RETURN(const auto stored,
                          replication::StoreItems(store_).Read(KeyOf(note, name)));
    Message message;
    if (stored.has_value() && !message.ParseFromString(*stored)) {
      return Status::Corruption("malformed local record of a vault");
    }
    return message;
  }
  replication::StoreWrite WriteOf(Note note, ByteView name,
                                  const google::protobuf::MessageLite& message) const {
    return replication::WriteOf(KeyOf(note, name), replication::SerializeInOrder(message));
  }
  Status Put(Note note, ByteView name, const google::protobuf::MessageLite& message) const {
    return Apply({WriteOf(note, name, message)});
  }
  Status Apply(std::vector<replication::StoreWrite> writes) const {
    return writes.empty() ? Status::Ok() : store_->Apply(std::move(writes), {}).status();
  }
  std::unique_ptr<replication::StoreIterator> Scan(Note note) const {
    return store_->Scan(KeyOf(note), replication::PrefixEnd(KeyOf(note)));
  }

 private:
  replication::LocalStore* const store_;
  const Bytes prefix_;
};

}  // namespace kvfs::journal::vault
