#include "kvcore/client/cache/watch_message.h"

#include "kvcore/model/keys.h"

namespace kvfs::client {

namespace pb = replication::pb;

Result<pb::WatchRequest> ParseWatchRequest(ByteView body, uint32_t partition_bits) {
  pb::WatchRequest request;
  if (!request.ParseFromArray(body.data(), static_cast<int>(body.size())) ||
      request.session() == 0 || request.partitions().size() != BitmapBytes(partition_bits)) {
    return Status::InvalidArgument("invalid message from a peer: invalid watch request");
  }
  return request;
}

Result<pb::ChangedNotice> ParseChangedNotice(ByteView body) {
  pb::ChangedNotice notice;
  if (!notice.ParseFromArray(body.data(), static_cast<int>(body.size())) || notice.session() == 0 ||
      notice.sequence() == 0) {
    return Status::InvalidArgument("invalid message from a peer: invalid change notification");
  }
  for (const pb::ChangedItems& items : notice.items()) {
    KVFS_RETURN_IF_ERROR(replication::CheckUserPk(items.pk()));
    for (const Bytes& ck : items.cks()) {
      KVFS_RETURN_IF_ERROR(replication::CheckUserCk(ck));
    }
    if (items.all() != items.cks().empty()) {
      return Status::InvalidArgument("invalid message from a peer: invalid change notification");
    }
  }
  return notice;
}

}  // namespace kvfs::client
