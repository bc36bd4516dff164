#include "fs/history/restore/moment_client.h"

#include "fs/history/restore/past_tree.h"
#include "fs/model/keys.h"

namespace kvfs::fs::history {
namespace {

Task<Result<pb::MomentReply>> AskNode(client::Client* client, uint64_t node,
                                      const pb::MomentRequest* request) {
  Bytes question = request->SerializeAsString();
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes answer,
                           co_await client->AskHistory(node, std::move(question)));
  pb::MomentReply reply;
  if (!reply.ParseFromString(answer)) {
    co_return Status::Corruption("malformed reply about history");
  }
  co_return reply;
}

// The version follows the value, which can change only if the moment is the present.
client::Item ItemOfMoment(pb::MomentReply::Item* read) {
  const client::VersionId version{.high = 1, .low = SipHash24({}, read->value())};
  client::Item item{.ck = read->ck(), .version = version, .siblings = {}};
  item.siblings.emplace_back().value = std::move(*read->mutable_value());
  return item;
}

}  // namespace

Task<FsResult<pb::MomentReply>> AskMoments(client::Client* client, uint64_t node,
                                           const pb::MomentRequest* request) {
  Result<pb::MomentReply> reply = co_await AskNode(client, node, request);
  KVFS_CO_RETURN_IF_ERROR(ToErrno(reply.status()));
  co_return std::move(*reply);
}

Task<FsResult<bool>> DropMoments(client::Client* client, uint64_t bytes) {
  pb::MomentRequest request;
  request.set_make_room(bytes);
  KVFS_CO_ASSIGN_OR_RETURN(const auto reply, co_await AskMoments(client, 0, &request));
  co_return reply.is_freeing();
}

pb::MomentPath MomentPathOf(const client::Client& client, ByteView path,
                            const Credentials& reader) {
  pb::MomentPath message;
  for (const Bytes& name : SplitPath(path)) {
    pb::MomentPath::Name* const added = message.add_names();
    added->set_name(name);
    added->set_hash(keys::NameHash(client.info().name_hash_key, name));
  }
  message.set_uid(reader.uid);
  message.set_gid(reader.gid);
  return message;
}

MomentClient::MomentClient(client::Client* base, uint64_t node, const pb::MomentView& view)
    : ForwardingClient(base), node_(node), inode_tags_(view.inodes().begin(), view.inodes().end()) {
  view_.set_tag(view.tag());
  view_.set_sweep(view.sweep());
  for (const pb::MomentView::Entry& entry : view.entries()) {
    entry_tags_[{entry.directory(), entry.name()}] = entry.tag();
  }
}

// A scan of entries stays at the view's own moment, whichever name it begins with.
void MomentClient::AddKey(ByteView pk, Bytes ck, pb::MomentRequest::Read* read) const {
  pb::MomentRequest::Read::Key* const key = read->add_keys();
  const Ino home = keys::HomeOfPk(pk).value_or(0);
  const keys::Tag tag = ck.empty() ? keys::Tag::kDentry : static_cast<keys::Tag>(ck.front());
  if (tag != keys::Tag::kDentry) {
    const Ino owner = tag < keys::Tag::kDentry ? home : keys::ParseOwner(ck).value_or(0);
    const auto own = inode_tags_.find(owner);
    key->set_tag(own != inode_tags_.end() ? own->second : 0);
  } else if (read->limit() == 0 && !entry_tags_.empty()) {
    const Bytes name(keys::ParseDentry(ck).value_or(keys::DentryParts()).name);
    const auto own = entry_tags_.find({home, name});
    key->set_tag(own != entry_tags_.end() ? own->second : 0);
  }
  key->set_home(home);
  key->set_ck(std::move(ck));
}

Task<client::CommitResult> MomentClient::Submit(client::Commit /*commit*/) {
  client::CommitResult result;
  result.status = Status::ReadOnly("the past cannot be changed");
  co_return result;
}

Task<Result<pb::MomentReply>> MomentClient::Read(pb::MomentRequest::Read read) {
  pb::MomentRequest request;
  *read.mutable_view() = view_;
  *request.mutable_read() = std::move(read);
  co_return co_await AskNode(base(), node_, &request);
}

Task<Result<std::optional<client::Item>>> MomentClient::Get(client::ItemKey key) {
  std::vector<client::ItemKey> keys;
  keys.push_back(std::move(key));
  KVFS_CO_ASSIGN_OR_RETURN(auto items, co_await GetMany(std::move(keys)));
  co_return std::move(items[0]);
}

Task<Result<std::vector<std::optional<client::Item>>>> MomentClient::GetMany(
    std::vector<client::ItemKey> keys) {
  pb::MomentRequest::Read read;
  for (client::ItemKey& key : keys) {
    AddKey(key.pk, std::move(key.ck), &read);
  }
  KVFS_CO_ASSIGN_OR_RETURN(pb::MomentReply reply, co_await Read(std::move(read)));
  if (static_cast<size_t>(reply.items_size()) != keys.size()) {
    co_return Status::Corruption("malformed reply about history");
  }
  std::vector<std::optional<client::Item>> items;
  for (pb::MomentReply::Item& item : *reply.mutable_items()) {
    items.push_back(item.has_value() ? std::optional(ItemOfMoment(&item)) : std::nullopt);
  }
  co_return items;
}

Task<Result<client::ScanPage>> MomentClient::Scan(Bytes pk, Bytes begin, Bytes end,
                                                  uint32_t limit) {
  pb::MomentRequest::Read read;
  read.set_end(end.empty() ? Bytes(1, '\xff') : std::move(end));
  read.set_limit(std::max(limit, 1U));
  AddKey(pk, std::move(begin), &read);
  KVFS_CO_ASSIGN_OR_RETURN(pb::MomentReply reply, co_await Read(std::move(read)));
  client::ScanPage page{.items = {}, .more = reply.more()};
  for (pb::MomentReply::Item& item : *reply.mutable_items()) {
    page.items.push_back(ItemOfMoment(&item));
  }
  co_return page;
}

}  // namespace kvfs::fs::history
