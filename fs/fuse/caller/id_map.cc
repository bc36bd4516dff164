#include "fs/fuse/caller/id_map.h"

#include <charconv>

#include "fs/model/posix_acl.h"
#include "fs/model/xattr_names.h"

namespace kvfs::fs {
namespace {

// Removes an id and then `separator` from the front of `text`.
bool TakeId(std::string_view* text, std::string_view separator, uint32_t* id) {
  const auto [end, error] = std::from_chars(text->data(), text->data() + text->size(), *id);
  text->remove_prefix(static_cast<size_t>(end - text->data()));
  if (error != std::errc() || *id >= kUnusedId || !text->starts_with(separator)) {
    return false;
  }
  text->remove_prefix(separator.size());
  return true;
}

}  // namespace

uint32_t IdPair::ToStored(uint32_t id) const {
  if (local == stored) {
    return id;
  }
  if (id == local) {
    return stored;
  }
  if (id == stored) {
    return kUnusedId;
  }
  return id == kUnusedId ? local : id;
}

Bytes IdMap::XattrToStored(ByteView name, Bytes value) const {
  if (is_identity() || (name != kAclAccessName && name != kAclDefaultName)) {
    return value;
  }
  std::optional<PosixAcl> acl = PosixAcl::Parse(value);
  if (!acl.has_value() || acl->empty()) {
    return value;
  }
  acl->MapIds([this](PosixAcl::Tag tag, uint32_t id) {
    return (tag == PosixAcl::Tag::kUser ? user : group).ToStored(id);
  });
  return acl->Encode();
}

Bytes IdMap::XattrToLocal(ByteView name, Bytes value) const {
  const IdMap inverse{{user.stored, user.local}, {group.stored, group.local}};
  return inverse.XattrToStored(name, std::move(value));
}

std::optional<IdMap> ParseIdMap(std::string_view text) {
  IdMap map;
  const bool is_valid = text == "none" || (TakeId(&text, ":", &map.user.local) &&
                                           TakeId(&text, "/", &map.group.local) &&
                                           TakeId(&text, ":", &map.user.stored) &&
                                           TakeId(&text, "", &map.group.stored) && text.empty());
  return is_valid ? std::optional(map) : std::nullopt;
}

std::string FormatIdMap(const IdMap& map) {
  if (map.is_identity()) {
    return "none";
  }
  return std::to_string(map.user.local) + ":" + std::to_string(map.group.local) + "/" +
         std::to_string(map.user.stored) + ":" + std::to_string(map.group.stored);
}

}  // namespace kvfs::fs
