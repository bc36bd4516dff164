#include "kvcore/chunks/repair/service.h"

#include "kvcore/model/messages.h"
#include "kvcore/chunks/replica/chunk_home.h"

namespace kvfs::antientropy {
namespace {

using replication::Method;

// Adds what the place holds.
Status AddKeys(MerkleStore* store, uint16_t place, pb::PlacesReply* reply) {
  return ForEachKey(store, place, [&](ByteView pk, const replication::PkState& state) {
    auto* const one = reply->add_pks();
    one->set_pk(Bytes(pk));
    *one->mutable_state() = replication::ToProto(state);
    return Status::Ok();
  });
}

template <typename Filter>
Status AddReferences(MerkleStore* store, uint16_t place, const Filter& is_hidden,
                     pb::PlacesReply* reply) {
  return ForEachReference(store, place, [&](const auto& id, const auto& ref, const auto& stamp) {
    const Result<bool> hidden = is_hidden ? is_hidden(id, ref) : false;
    if (!hidden.ok() || *hidden) {
      return Status(hidden.status());
    }
    const Bytes bytes(AsBytes(id));
    const int count = reply->chunks_size();
    auto* const chunk = count > 0 && reply->chunks(count - 1).id() == bytes
                            ? reply->mutable_chunks(count - 1)
                            : reply->add_chunks();
    chunk->set_id(bytes);
    auto* const listed = chunk->add_refs();
    *listed->mutable_ref() = replication::ToProto(ref);
    *listed->mutable_stamp() = replication::ToProto(stamp);
    return Status::Ok();
  });
}

}  // namespace

Result<pb::PlacesReply> Service::List(const pb::PlacesRequest& request,
                                      const Filter& is_hidden) const {
  KVFS_ASSIGN_OR_RETURN(const Tree tree, TreeOf(request.tree()));
  pb::PlacesReply reply;
  size_t bytes = 0;
  for (const uint32_t place : request.places()) {
    if (place > 0xffff) {
      return Status::InvalidArgument("invalid message from a peer: invalid ring position");
    }
    const auto at = static_cast<uint16_t>(place);
    pb::PlacesReply one;
    KVFS_RETURN_IF_ERROR(tree == Tree::kKeys ? AddKeys(store_, at, &one)
                                             : AddReferences(store_, at, is_hidden, &one));
    bytes += one.ByteSizeLong();
    reply.MergeFrom(one);
    reply.set_places(reply.places() + 1);
    if (bytes >= options_.page_bytes) {
      break;
    }
  }
  return reply;
}

Result<Bytes> Service::Handle(Method method, ByteView body) const {
  if (method == Method::kSums) {
    KVFS_ASSIGN_OR_RETURN(const auto request, Parse<pb::SumsRequest>(body));
    KVFS_ASSIGN_OR_RETURN(const Tree tree, TreeOf(request.tree()));
    KVFS_ASSIGN_OR_RETURN(const auto ranges, RangesOf(request));
    KVFS_ASSIGN_OR_RETURN(const auto sums, store_->Sums(tree, ranges));
    pb::SumsReply reply;
    reply.set_sums(SumsBytes(sums));
    return reply.SerializeAsString();
  }
  KVFS_ASSIGN_OR_RETURN(const auto request, Parse<pb::PlacesRequest>(body));
  KVFS_ASSIGN_OR_RETURN(const auto reply, List(request, options_.is_being_dropped));
  return reply.SerializeAsString();
}

}  // namespace kvfs::antientropy
