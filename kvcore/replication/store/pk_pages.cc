#include "kvcore/replication/store/pk_pages.h"

#include <algorithm>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::replication {
namespace {

// Of a page of 1 MiB that is 4 KiB each, and their digests come to a hundredth of it.
constexpr uint64_t kSpansPerPage = 256;
constexpr uint64_t kLeastSpanBytes = 100;
constexpr size_t kDigestBytes = 16;

void AppendEntry(const Entries& at, Bytes* span) {
  PutLengthPrefixed(span, at.ck());
  PutLengthPrefixed(span, at.value());
}

Bytes DigestOf(ByteView span) { return Bytes(AsBytes(Sha256(span)).substr(0, kDigestBytes)); }

// Up to which ck the reply says everything.
ByteView EndOf(const pb::PageRequest& request, const pb::PageReply& reply) {
  if (!reply.more()) {
    return kBehindAllCks;
  }
  const ByteView sent = reply.entries().empty() ? ByteView() : reply.entries().rbegin()->ck();
  return reply.same().empty()
             ? sent
             : std::max<ByteView>(sent, request.spans(reply.same_size() - 1).last());
}

}  // namespace

// The state's ck is the least, and the least behind any other has a NUL more.
Entries::Entries(LocalStore* store, ByteView prefix, ByteView after)
    : prefix_size_(prefix.size()),
      stored_(
          store->Scan(Bytes(prefix) + (after.empty() ? Bytes(1, kStateCk) : Bytes(after)) + '\0',
                      PrefixEnd(prefix))) {}

Status DescribePage(Entries own, uint64_t page_bytes, pb::PageRequest* request) {
  const uint64_t span_bytes = std::max(page_bytes / kSpansPerPage, kLeastSpanBytes);
  Bytes entries;
  for (uint64_t bytes = 0; own.HasUpTo() && bytes < page_bytes; bytes += entries.size()) {
    pb::Span* const span = request->add_spans();
    for (entries.clear(); own.HasUpTo() && entries.size() < span_bytes; own.Next()) {
      AppendEntry(own, &entries);
      span->mutable_last()->assign(own.ck());
    }
    span->set_digest(DigestOf(entries));
  }
  request->set_holds_more(own.HasUpTo());
  return own.status();
}

Status AnswerPage(Entries here, const pb::PageRequest& request, uint64_t page_bytes,
                  pb::PageReply* reply) {
  uint64_t sent = 0;
  Bytes entries;
  // False: there are more than a page takes.
  const auto read = [&](ByteView last, uint64_t most_bytes) {
    for (entries.clear(); here.HasUpTo(last) && entries.size() < most_bytes; here.Next()) {
      AppendEntry(here, &entries);
    }
    return !here.HasUpTo(last);
  };
  const auto send = [&] {
    sent += entries.size();
    for (ByteView rest = entries, ck, value;
         GetLengthPrefixed(&rest, &ck) && GetLengthPrefixed(&rest, &value);) {
      pb::Entry* const entry = reply->add_entries();
      entry->set_ck(Bytes(ck));
      entry->set_value(Bytes(value));
    }
  };
  reply->set_more(true);
  for (const pb::Span& span : request.spans()) {
    const bool is_whole = read(span.last(), page_bytes - sent);
    const bool is_same = is_whole && DigestOf(entries) == span.digest();
    if (is_whole) {
      reply->add_same(is_same);
    }
    if (!is_same) {
      send();
    }
    if (sent >= page_bytes) {
      return here.status();
    }
  }
  if (!request.holds_more()) {
    reply->set_more(!read(kBehindAllCks, page_bytes - sent));
    send();
  }
  return here.status();
}

Result<Bytes> ComparePage(Entries own, const pb::PageRequest& request, const pb::PageReply& reply,
                          Changes* changes) {
  if (reply.same_size() > request.spans_size() ||
      (reply.more() && EndOf(request, reply) <= request.after())) {
    return Status::InvalidArgument("invalid message from a peer: unrequested page");
  }
  for (const pb::Entry& entry : reply.entries()) {
    (*changes)[entry.ck()] = entry.erase() ? std::nullopt : std::make_optional(entry.value());
  }
  const ByteView end = EndOf(request, reply);
  for (int span = 0; own.HasUpTo(end); own.Next()) {
    while (span < reply.same_size() && request.spans(span).last() < own.ck()) {
      ++span;
    }
    if (span < reply.same_size() && reply.same(span)) {
      continue;
    }
    const auto change = changes->try_emplace(Bytes(own.ck())).first;  // what was not sent goes
    if (change->second == own.value()) {
      changes->erase(change);
    }
  }
  KVFS_RETURN_IF_ERROR(own.status());
  return Bytes(end);
}

}  // namespace kvfs::replication
