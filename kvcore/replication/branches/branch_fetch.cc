#include "kvcore/replication/branches/branch_fetch.h"

#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/replication/branches/branch_view.h"

namespace kvfs::replication {
namespace {

// Release 8a5aa48 sends whole branches of up to 32 MiB, and a log can begin with such a branch.
constexpr uint64_t kMaxFetchedBranchBytes = 64U << 20;

}  // namespace

Task<Result<FetchedBranch>> FetchBranch(Peers* peers, BranchFetch fetch) {
  FetchedBranch fetched;
  uint64_t bytes = 0;
  pb::BranchPageRequest request;
  request.set_pk(fetch.pk);
  request.set_accepts_slice(true);
  ToProto(fetch.have, request.mutable_have());
  while (true) {
    Bytes body = request.SerializeAsString();
    KVFS_CO_ASSIGN_OR_RETURN(
        const Bytes answer, co_await peers->Call(fetch.source, Method::kBranchPage, std::move(body),
                                                 fetch.page_timeout_micros));
    KVFS_CO_ASSIGN_OR_RETURN(const pb::BranchPageReply page, Parse<pb::BranchPageReply>(answer));
    if (!page.valid()) {
      co_return Status::Unavailable("the branch changed while it was being fetched");
    }
    if (page.held().empty()) {
      co_return Status::NotFound("no branch");
    }
    fetched.branch.held = FromProto(page.held());
    fetched.has_more = !page.cursor().empty();
    for (const pb::Entry& entry : page.entries()) {
      if (!page.is_slice()) {
        if (entry.ck() <= request.after()) {
          co_return Status::InvalidArgument("invalid message from a peer: page out of order");
        }
        request.set_after(entry.ck());
      }
      bytes += BytesOf(entry);
      KVFS_CO_RETURN_IF_ERROR(AddToBranch(entry.ck(), entry.value(), &fetched.branch));
    }
    if (bytes > kMaxFetchedBranchBytes) {
      co_return Status::InvalidArgument("invalid message from a peer: the branch is too large");
    }
    const bool wants_next = page.more() || (fetched.has_more && bytes < fetch.slice_bytes);
    if (!wants_next || page.entries().empty()) {
      co_return fetched;
    }
    request.set_cursor(page.cursor());
    *request.mutable_held() = page.held();
  }
}

}  // namespace kvfs::replication
