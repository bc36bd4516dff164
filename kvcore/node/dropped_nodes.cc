#include "kvcore/node/dropped_nodes.h"

#include "kvcore/base/coding.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::node {
namespace {

constexpr int64_t kAskDroppedMicros = 1'000'000;

Result<std::optional<Bytes>> ReadDroppedNote(replication::LocalStore* store) {
  return replication::StoreItems(store).Read(MayHaveLostContentKey());
}

Status WriteDroppedNote(replication::LocalStore* store, std::optional<Bytes> ids) {
  std::vector<replication::StoreWrite> writes(
      1, replication::WriteOf(MayHaveLostContentKey(), std::move(ids)));
  return store->Apply(std::move(writes), {}).status();
}

}  // namespace

Status NoteDropped(const ring::RingView& layouts, replication::LocalStore* store) {
  Bytes ids;
  for (const ring::Member& member : layouts.current().members()) {
    if (member.weight > 0 && !member.is_thin &&
        layouts.newest().FindMember(member.node) == nullptr) {
      PutFixed64(&ids, member.node);
    }
  }
  if (ids.empty()) {
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(const std::optional<Bytes> note, ReadDroppedNote(store));
  if (note.has_value() && note->empty()) {
    return Status::Ok();
  }
  return WriteDroppedNote(store, note.value_or(Bytes()) + ids);
}

Task<Result<bool>> IsContentCheckDue(ClusterNode* node) {
  KVFS_CO_ASSIGN_OR_RETURN(const std::optional<Bytes> note, ReadDroppedNote(node->store()));
  if (!note.has_value() || note->empty()) {
    co_return note.has_value();
  }
  bool have_answered = true;
  for (size_t at = 0; have_answered && at + sizeof(env::NodeId) <= note->size();
       at += sizeof(env::NodeId)) {
    const Result<Bytes> answer = co_await node->peers()->Call(
        DecodeFixed64(note->data() + at), replication::Method::kSpace, Bytes(), kAskDroppedMicros);
    have_answered = answer.ok();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::optional<Bytes> now, ReadDroppedNote(node->store()));
  if (now != note) {
    co_return now.has_value();
  }
  const std::optional<Bytes> next = have_answered ? std::nullopt : std::optional(Bytes());
  KVFS_CO_RETURN_IF_ERROR(WriteDroppedNote(node->store(), next));
  co_return !have_answered;
}

}  // namespace kvfs::node
