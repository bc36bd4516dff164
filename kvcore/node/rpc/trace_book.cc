#include "kvcore/node/rpc/trace_book.h"

#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/proto/replication.pb.h"

namespace kvfs::node {
namespace {

using replication::Method;

// The number of the field that holds the key; 0: there is none.
uint64_t PkField(Method method) {
  namespace pb = replication::pb;
  switch (method) {
    case Method::kSubmit:
      return pb::SubmitRequest::kPkFieldNumber;
    case Method::kRead:
      return pb::ReadRequest::kPkFieldNumber;
    case Method::kApply:
      return pb::ApplyRequest::kPkFieldNumber;
    case Method::kState:
      return pb::StateRequest::kPkFieldNumber;
    case Method::kInstall:
      return pb::InstallRequest::kPkFieldNumber;
    case Method::kPage:
      return pb::PageRequest::kPkFieldNumber;
    case Method::kRepair:
      return pb::RepairRequest::kPkFieldNumber;
    case Method::kBranchPush:
      return pb::BranchPushRequest::kPkFieldNumber;
    case Method::kBranchInstall:
      return pb::BranchInstallRequest::kPkFieldNumber;
    case Method::kBranchPage:
      return pb::BranchPageRequest::kPkFieldNumber;
    case Method::kMerge:
      return pb::MergeRequest::kPkFieldNumber;
    case Method::kMergeNow:
      return pb::MergeNowRequest::kPkFieldNumber;
    default:
      return 0;
  }
}

}  // namespace

std::optional<Bytes> PkOf(Method method, ByteView body) {
  constexpr uint64_t kVarint = 0;  // wire types of Protocol Buffers; no others stand before a key
  constexpr uint64_t kLengthPrefixed = 2;
  const uint64_t wanted = PkField(method);
  uint64_t tag = 0;
  while (wanted != 0 && GetVarint64(&body, &tag)) {
    uint64_t number = 0;
    ByteView value;
    const bool is_bytes = tag % 8 == kLengthPrefixed;
    if (is_bytes ? !GetLengthPrefixed(&body, &value)
                 : tag % 8 != kVarint || !GetVarint64(&body, &number)) {
      return std::nullopt;
    }
    if (is_bytes && tag / 8 == wanted) {
      return Bytes(value);
    }
  }
  return std::nullopt;
}

Status TraceBook::Begin(const Bytes& pk) {
  std::lock_guard lock(mutex_);
  const int64_t now = clock_->MonotonicMicros();
  std::erase_if(pages_, [&](const auto& page) {
    return page.first == pk || now - page.second.began_micros > kMaxMicros;
  });
  if (pages_.size() >= kMaxKeys) {
    return Status::NoSpace("too many keys are being traced; try again later");
  }
  pages_[pk].began_micros = now;
  is_on_ = true;
  return Status::Ok();
}

std::vector<TracedRequest> TraceBook::End(const Bytes& pk) {
  std::lock_guard lock(mutex_);
  std::vector<TracedRequest> requests;
  if (const auto page = pages_.find(pk); page != pages_.end()) {
    requests = std::move(page->second.requests);
    pages_.erase(page);
  }
  is_on_ = !pages_.empty();
  return requests;
}

bool TraceBook::Look(const Bytes& pk) {
  std::lock_guard lock(mutex_);
  return pages_.contains(pk);
}

void TraceBook::Note(const Bytes& pk, const TracedRequest& request) {
  std::lock_guard lock(mutex_);
  const auto page = pages_.find(pk);
  if (page != pages_.end() && page->second.requests.size() < kMaxRequests) {
    page->second.requests.push_back(request);
  }
}

}  // namespace kvfs::node
