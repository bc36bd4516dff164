#include "kvcore/ops/kv_context.h"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <format>
#include <ranges>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"

namespace kvfs::ops {
namespace {

constexpr std::string_view kNoVersions = "none";
constexpr size_t kContextCheckBytes = 4;
constexpr int kContextBase = 16;

}  // namespace

// CHECK-EPOCH-COUNTER[-EPOCH-COUNTER]..., in hexadecimal. The check catches a mistyped context and
// that of another item, either of which would silently make a sibling.
std::string EncodeKvContext(const replication::ItemKey& key,
                            const std::vector<versioning::Dot>& versions) {
  if (versions.empty()) {
    return std::string(kNoVersions);
  }
  std::string dots;
  for (const versioning::Dot& dot : versions) {
    dots += std::format("-{:x}-{:x}", dot.epoch, dot.counter);
  }
  Bytes checked;
  PutLengthPrefixed(&checked, key.pk);
  PutLengthPrefixed(&checked, key.ck);
  checked += dots;
  const Sha256Digest digest = Sha256(checked);
  return ToHex(AsBytes(digest).substr(0, kContextCheckBytes)) + dots;
}

Result<std::vector<versioning::Dot>> DecodeKvContext(const replication::ItemKey& key,
                                                     std::string_view context) {
  std::vector<uint64_t> numbers;
  for (const auto word : std::views::split(context, '-')) {
    const std::string_view digits(word.begin(), word.end());
    uint64_t number = 0;  // a bad word fails the comparison below
    std::from_chars(digits.data(), digits.data() + digits.size(), number, kContextBase);
    numbers.push_back(number);
  }
  std::vector<versioning::Dot> versions;
  for (size_t i = 1; i + 1 < numbers.size(); i += 2) {
    versions.push_back({numbers[i], numbers[i + 1]});
  }
  if (EncodeKvContext(key, versions) != context) {
    return Status::InvalidArgument(
        "the context is not one of this item; pass the one that `kvfs-admin kv get --versions` "
        "prints, or `none`");
  }
  return versions;
}

std::vector<versioning::Dot> DotsOf(const std::vector<versioning::Sibling>& siblings) {
  std::vector<versioning::Dot> dots;
  dots.reserve(siblings.size());
  for (const versioning::Sibling& sibling : siblings) {
    dots.push_back(sibling.dot);
  }
  return dots;
}

versioning::Context PastOfSiblings(const versioning::VersionedValue& value) {
  versioning::Context past = value.context;
  for (versioning::Dot& seen : past) {
    for (const versioning::Sibling& sibling : value.siblings) {
      if (sibling.dot.epoch == seen.epoch) {
        seen.counter = std::min(seen.counter, sibling.dot.counter - 1);
      }
    }
  }
  std::erase_if(past, [](const versioning::Dot& seen) { return seen.counter == 0; });
  return past;
}

Result<replication::Txn> PlanKvChange(const KvChange& change,
                                      const versioning::VersionedValue& current) {
  using replication::Write;
  replication::Txn txn;
  txn.pk = change.key.pk;
  Write& write = txn.writes.emplace_back();
  write.kind = change.value.has_value() ? Write::Kind::kPut : Write::Kind::kErase;
  write.ck = change.key.ck;
  write.value = change.value.value_or(Bytes());
  if (!change.replaces.has_value()) {
    return txn;
  }
  if (change.if_unchanged &&
      !std::ranges::is_permutation(*change.replaces, DotsOf(current.siblings))) {
    return Status::Conflict(
        "the item no longer has the versions of this context; get it again for a new one");
  }
  size_t bytes = write.value.size();
  for (const versioning::Sibling& sibling : current.siblings) {
    if (!std::ranges::contains(*change.replaces, sibling.dot)) {
      write.kept.push_back(sibling.dot);
      bytes += sibling.value.size();
    }
  }
  const bool is_too_large = write.kept.size() >= kMaxKvSiblings || bytes > kMaxKvItemBytes;
  if (change.value.has_value() && is_too_large) {
    return Status::InvalidArgument(
        std::format("an item can have {} siblings, of {} MiB together; get the item, and put one "
                    "value with its context to merge them",
                    kMaxKvSiblings, kMaxKvItemBytes >> 20));
  }
  // A sibling that came meanwhile is not in `kept`, and would be lost.
  txn.asserts.push_back(
      {.kind = replication::Assert::Kind::kVersion,
       .ck = change.key.ck,
       .version = current.siblings.empty() ? versioning::VersionId() : versioning::IdOf(current)});
  return txn;
}

}  // namespace kvfs::ops
