#include "fs/files/content_description.h"

#include "fs/model/appended_lines.h"
#include "fs/model/conflict.h"
#include "fs/model/lineage.h"
#include "fs/model/lmdb_format.h"
#include "fs/model/sqlite_format.h"

namespace kvfs::fs {
namespace {

Bytes InlineBytesOfPlan(const ContentPlan& plan) {
  return plan.inline_bytes != nullptr ? *plan.inline_bytes : Bytes();
}

// Returns the digest that the content would have with its patch compacted.
Task<Bytes> DigestOfPlan(DescribingParts parts, InodeRef ref, const ContentPlan* plan,
                         const pb::Inode* record) {
  // Two databases with equal bytes are rare, and their commits are many.
  if (plan->content.patch != 0 && !record->has_family()) {
    FileState patched(ref, nullptr);
    patched.content = std::make_shared<const Content>(plan->content);
    patched.inline_bytes = plan->inline_bytes;
    const Snapshot base = patched.TakeSnapshot();
    const ContentChange nothing;
    const auto compacted = co_await parts.planner->Plan(&patched, base, &nothing);
    if (compacted.ok()) {
      pb::Inode plain;
      StoreContent(compacted->content, parts.geometry, &plain);
      co_return ContentDigest(plain, {});
    }
  }
  co_return ContentDigest(*record, InlineBytesOfPlan(*plan));
}

Task<bool> IsSharedMemoryPlan(DescribingParts parts, const ContentPlan* plan,
                              const pb::Inode* record) {
  const Bytes& name = record->sole_link().name();
  const bool is_index = HasRole(name, FileRole::kWalIndex);
  if (!is_index && !HasRole(name, FileRole::kLmdbLock)) {
    co_return false;
  }
  Bytes head;
  const auto first = std::ranges::find_if(plan->puts, [](const client::ChunkPut& put) {
    return put.ref.level == 0 && put.ref.position == 0;
  });
  if (first != plan->puts.end()) {  // it is not stored yet
    head = first->data.value_or("?").substr(0, sqlite::kMagicBytes);
    head.resize(sqlite::kMagicBytes);
  } else {
    const FileBytes file{*record, InlineBytesOfPlan(*plan)};
    const FsResult<Bytes> read = co_await parts.contents->Read(&file, 0, sqlite::kMagicBytes);
    if (!read.ok()) {
      co_return record->is_shared_memory();
    }
    head = *read;
  }
  co_return is_index ? sqlite::MayBeWalIndex(head) : lmdb::MayBeLockFile(head);
}

// Two locks of one document mean the same, so either can stand for both. The size keeps a person's
// own file of such a name out.
void DescribeOfficeLock(pb::Inode* record) {
  constexpr uint64_t kMaxLockBytes = 512;
  const Bytes& name = record->sole_link().name();
  if (record->size() <= kMaxLockBytes && HasRole(name, FileRole::kOfficeLock)) {
    record->mutable_edition()->set_digest(name);
    record->mutable_edition()->set_time(record->mtime().set_at());
  }
}

}  // namespace

void DescribeAppend(uint64_t machine, const WriteBuffer& buffer, pb::Inode* record) {
  // Once a version of this machine has lost, it appends to another one, as another writer.
  const uint64_t losses = uint64_t{record->content_conflicts()} << 32;
  const uint32_t writer =
      appended_lines::Count(machine ^ losses, buffer.end() - record->size(), record);
  buffer.ForEach(record->size(), buffer.end(), [&](uint64_t, ByteView text) {
    appended_lines::Describe(writer, text, record->mutable_appends());
  });
}

Task<void> DescribeContent(DescribingParts parts, const FileState* state, const ContentPlan* plan,
                           pb::Inode* record) {
  const pb::Inode& before = state->inode.record;
  // A rewrite starts by cutting the file or by overwriting it. Its further commits only add.
  if (record->size() <= before.size() && !before.has_family()) {
    RememberEarlier(before, record);
  }
  Bytes digest = co_await DigestOfPlan(parts, state->ref, plan, record);
  record->set_digest(std::move(digest));
  const bool is_shared_memory = co_await IsSharedMemoryPlan(parts, plan, record);
  record->set_is_shared_memory(is_shared_memory);
  DescribeOfficeLock(record);
}

}  // namespace kvfs::fs
