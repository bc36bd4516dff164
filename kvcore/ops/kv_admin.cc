#include "kvcore/ops/kv_admin.h"

#include <utility>

#include "kvcore/model/cluster_items.h"
#include "kvcore/model/filesystem_keys.h"
#include "kvcore/model/keys.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::ops {
namespace {

constexpr uint32_t kMaxScanItems = 10'000;
// Of values in one answer; a page ends where it gets longer.
constexpr size_t kMaxScanBytes = kMaxAdminResponseBytes / 2;

// Returns the bytes of the key and the values.
size_t FillKvItem(const client::ItemKey& key, const versioning::VersionedValue& value,
                  admin::KvItem* out) {
  size_t bytes = key.ck.size();
  out->set_ck(key.ck);
  out->set_context(EncodeKvContext(key, DotsOf(value.siblings)));
  for (const versioning::Dot& seen : PastOfSiblings(value)) {
    admin::KvDot* const dot = out->add_clock();
    dot->set_epoch(seen.epoch);
    dot->set_counter(seen.counter);
  }
  for (const client::Sibling& sibling : value.siblings) {
    admin::KvSibling* const line = out->add_siblings();
    line->set_value(sibling.value);
    line->set_tombstone(sibling.tombstone);
    line->set_epoch(sibling.dot.epoch);
    line->set_counter(sibling.dot.counter);
    line->set_time(sibling.time);
    bytes += sibling.value.size();
  }
  return bytes;
}

struct KvPage {
  std::vector<std::pair<Bytes, versioning::VersionedValue>> items;
  bool more = false;
};

// Leaves out deleted items.
Result<KvPage> DecodeKvPage(
    const google::protobuf::RepeatedPtrField<replication::pb::Entry>& entries) {
  KvPage page;
  for (const replication::pb::Entry& entry : entries) {
    KVFS_ASSIGN_OR_RETURN(versioning::VersionedValue value, versioning::Decode(entry.value()));
    if (!versioning::IsAbsent(value)) {
      page.items.emplace_back(entry.ck(), std::move(value));
    }
  }
  return page;
}

// A mount's client does not return the vector clock, so only the dots are shown.
void AddToKvPage(client::Item item, KvPage* page) {
  page->items.emplace_back(std::move(item.ck),
                           versioning::VersionedValue{.siblings = std::move(item.siblings)});
}

Status CheckKvChange(const KvChange& change, bool force) {
  const bool is_of_filesystem = replication::IsFilesystemPk(change.key.pk);
  if (is_of_filesystem && !force) {
    return Status::InvalidArgument(
        "this partition key belongs to the filesystem, and changing it can destroy files; choose "
        "another, such as one in lower case, or pass --force");
  }
  KVFS_RETURN_IF_ERROR(replication::CheckUserPk(change.key.pk));
  KVFS_RETURN_IF_ERROR(replication::CheckUserCk(change.key.ck));
  if (!change.value.has_value()) {
    return Status::Ok();
  }
  // The primary would take the value for an intent, and rewrite it.
  if (!is_of_filesystem && change.key.ck.starts_with(replication::kIntentTag)) {
    return Status::InvalidArgument(
        "a clustering key that begins with the digit 0 is reserved for internal use; put a letter "
        "before it");
  }
  if (change.value->size() > kMaxKvValueBytes) {
    return Status::InvalidArgument("a value cannot exceed 1 MiB; split it, or keep it in a file");
  }
  return Status::Ok();
}

}  // namespace

void KvAdmin::RegisterWith(AdminService* service) {
  for (const AdminCommand command : {AdminCommand::kKvGet, AdminCommand::kKvPut,
                                     AdminCommand::kKvDelete, AdminCommand::kKvScan}) {
    service->Register(command, this);
  }
}

Task<AdminResponse> KvAdmin::Handle(AdminRequest request) {
  Result<AdminResponse> response = co_await Serve(std::move(request));
  if (!response.ok()) {
    co_return ErrorResponse(response.status());
  }
  co_return std::move(*response);
}

Task<Result<AdminResponse>> KvAdmin::Serve(AdminRequest request) {
  const auto common_part = [](const auto& asked) {
    WriteRequest write;
    write.change.key = client::ItemKey(asked.pk(), asked.ck());
    write.change.if_unchanged = asked.if_unchanged();
    if (asked.has_context()) {
      write.context = asked.context();
    }
    write.level = asked.level();
    write.force = asked.force();
    return write;
  };
  switch (request.command_case()) {
    case AdminCommand::kKvGet:
      return Get(request.kv_get());
    case AdminCommand::kKvScan:
      return Scan(request.kv_scan());
    case AdminCommand::kKvPut: {
      WriteRequest write = common_part(request.kv_put());
      write.change.value = request.kv_put().value();
      return Write(std::move(write));
    }
    default:
      return Write(common_part(request.kv_delete()));
  }
}

bool KvAdmin::NeedsMountClient(ByteView pk) const {
  return replication::IsFilesystemPk(pk) || node_->peers()->derives_tree();
}

Task<Result<client::ClusterClient*>> KvAdmin::MountClient(Bytes pk, std::string level,
                                                          KvQuorum quorum) {
  Result<replication::Level> named = replication::ParseLevel(level.empty() ? "quorum" : level);
  if (node_->peers()->derives_tree()) {
    if (!named.ok()) {
      co_return Status::InvalidArgument(
          "R and W as numbers need a quorum cluster, and this one has local-first machines");
    }
    co_return co_await client_(*named);
  }
  // Without this check, the client would go on without a majority.
  const Status reached = co_await store_.Reach(std::move(pk), quorum);
  KVFS_CO_RETURN_IF_ERROR(reached);
  if (!named.ok()) {
    named = quorum.needs_majority() ? replication::Level::kQuorum : replication::Level::kOne;
  }
  co_return co_await client_(*named);
}

Task<Result<AdminResponse>> KvAdmin::Get(admin::KvGetRequest request) {
  const client::ItemKey key(request.pk(), request.ck());
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(key.pk));
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserCk(key.ck));
  KVFS_CO_ASSIGN_OR_RETURN(const KvQuorum quorum,
                           store_.QuorumOf(key.pk, request.level(), KvQuorum::Use::kRead));
  KvPage page;
  if (NeedsMountClient(key.pk)) {
    KVFS_CO_ASSIGN_OR_RETURN(client::ClusterClient* const mount,
                             co_await MountClient(key.pk, request.level(), quorum));
    KVFS_CO_ASSIGN_OR_RETURN(std::optional<client::Item> item, co_await mount->Get(key));
    if (item.has_value()) {
      AddToKvPage(std::move(*item), &page);
    }
  } else {
    replication::pb::ReadRequest read;
    read.set_pk(key.pk);
    read.add_cks(key.ck);
    KVFS_CO_ASSIGN_OR_RETURN(const replication::pb::ReadReply reply,
                             co_await store_.Read(std::move(read), quorum));
    KVFS_CO_ASSIGN_OR_RETURN(page, DecodeKvPage(reply.entries()));
  }
  AdminResponse response;
  admin::KvGetResponse* const out = response.mutable_kv_get();
  if (!page.items.empty()) {
    FillKvItem(key, page.items.front().second, out->mutable_item());
  }
  co_return response;
}

Task<Result<AdminResponse>> KvAdmin::Scan(admin::KvScanRequest request) {
  if (request.limit() < 1 || request.limit() > kMaxScanItems) {
    co_return Status::InvalidArgument("the scan limit must be between 1 and 10,000");
  }
  const Bytes& pk = request.pk();
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  KVFS_CO_ASSIGN_OR_RETURN(const KvQuorum quorum,
                           store_.QuorumOf(pk, request.level(), KvQuorum::Use::kRead));
  KvPage page;
  if (NeedsMountClient(pk)) {
    KVFS_CO_ASSIGN_OR_RETURN(client::ClusterClient* const mount,
                             co_await MountClient(pk, request.level(), quorum));
    KVFS_CO_ASSIGN_OR_RETURN(
        client::ScanPage found,
        co_await mount->Scan(pk, request.begin(), request.end(), request.limit()));
    for (client::Item& item : found.items) {
      AddToKvPage(std::move(item), &page);
    }
    page.more = found.more;
  } else {
    replication::pb::ReadRequest read;
    read.set_pk(pk);
    replication::pb::Range* const range = read.add_ranges();
    range->set_begin(request.begin());
    range->set_end(request.end());
    range->set_limit(request.limit());
    KVFS_CO_ASSIGN_OR_RETURN(const replication::pb::ReadReply reply,
                             co_await store_.Read(std::move(read), quorum));
    if (reply.pages_size() != 1) {
      co_return Status::InvalidArgument("invalid reply from a peer: wrong number of ranges");
    }
    KVFS_CO_ASSIGN_OR_RETURN(page, DecodeKvPage(reply.pages(0).entries()));
    page.more = reply.pages(0).more();
  }
  AdminResponse response;
  admin::KvScanResponse* const out = response.mutable_kv_scan();
  out->set_more(page.more);
  size_t bytes = 0;
  for (const auto& [ck, value] : page.items) {
    if (bytes > kMaxScanBytes) {
      out->set_more(true);
      break;
    }
    bytes += FillKvItem(client::ItemKey(pk, ck), value, out->add_items());
  }
  co_return response;
}

Task<Result<versioning::Dot>> KvAdmin::WriteAsMount(WriteRequest request, KvQuorum quorum) {
  if (request.context.has_value()) {
    co_return Status::InvalidArgument(
        "--context is for the items of a quorum cluster that are not the filesystem's; leave it "
        "out to replace all versions");
  }
  const auto mount = co_await MountClient(request.change.key.pk, request.level, quorum);
  if (!mount.ok()) {
    co_return mount.status().Annotate("nothing was changed");
  }
  KVFS_CO_ASSIGN_OR_RETURN(client::Txn txn,
                           PlanKvChange(request.change, versioning::VersionedValue()));
  client::Commit commit;
  commit.txns.push_back(std::move(txn));
  commit.needs_majority = !node_->peers()->derives_tree();  // so that it makes no branch
  const client::CommitResult result = co_await (*mount)->Submit(std::move(commit));
  KVFS_CO_RETURN_IF_ERROR(result.status);
  if (!node_->peers()->derives_tree()) {
    const Status copied =
        co_await store_.ConfirmCopies(request.change.key.pk, replication::PkState(), quorum);
    KVFS_CO_RETURN_IF_ERROR(copied);
  }
  const versioning::VersionId version =
      result.versions.empty() ? versioning::VersionId() : result.versions.front();
  co_return versioning::Dot{version.high, version.low};
}

Task<Result<AdminResponse>> KvAdmin::Write(WriteRequest request) {
  KVFS_CO_RETURN_IF_ERROR(CheckKvChange(request.change, request.force));
  const client::ItemKey key = request.change.key;
  const bool is_put = request.change.value.has_value();
  if (request.context.has_value()) {
    KVFS_CO_ASSIGN_OR_RETURN(request.change.replaces, DecodeKvContext(key, *request.context));
  } else if (request.change.if_unchanged) {
    co_return Status::InvalidArgument("--if-unchanged needs --context");
  }
  KVFS_CO_ASSIGN_OR_RETURN(const KvQuorum quorum,
                           store_.QuorumOf(key.pk, request.level, KvQuorum::Use::kWrite));
  Task<Result<versioning::Dot>> writing = NeedsMountClient(key.pk)
                                              ? WriteAsMount(std::move(request), quorum)
                                              : store_.Write(std::move(request.change), quorum);
  KVFS_CO_ASSIGN_OR_RETURN(const versioning::Dot written, co_await writing);
  AdminResponse response;
  if (is_put) {
    response.mutable_kv_put()->set_note(quorum.note());
    response.mutable_kv_put()->set_context(EncodeKvContext(key, {written}));
  } else {
    response.mutable_kv_delete()->set_note(quorum.note());
  }
  co_return response;
}

}  // namespace kvfs::ops
