#include "fs/files/file_holds.h"

#include "kvcore/api/local_replica.h"

namespace kvfs::fs {

void FileHold::NoteWrite(uint64_t bytes, int64_t now_micros) {
  bytes_since += bytes;
  if (kind != HoldKind::kBuffer && bytes_since >= kEarnestBytes) {
    active_micros = now_micros;
    bytes_since = 0;
  }
}

// The journal comes first. So if End() comes between, no hold remains that only the journal knows.
Task<Errno> FileHolds::Begin(InodeRef file, FileHold hold, std::optional<client::ItemKey> entry) {
  const client::ChunkRef ref{.home = file.home, .ino = file.ino};
  const Status begun = co_await client_->local_replica()->BeginHold(ref, std::move(entry));
  if (begun.ok()) {
    const std::lock_guard lock(mutex_);
    holds_[file.ino] = hold;
    has_any_ = true;
  }
  co_return ToErrno(begun);
}

void FileHolds::End(Ino ino) {
  if (empty()) {
    return;
  }
  const std::lock_guard lock(mutex_);
  if (holds_.erase(ino) > 0) {
    has_any_ = !holds_.empty();
    client_->local_replica()->EndHold(ino);
  }
}

void FileHolds::NoteWrite(Ino ino, uint64_t bytes, int64_t now_micros) {
  if (empty()) {
    return;
  }
  const std::lock_guard lock(mutex_);
  if (const auto found = holds_.find(ino); found != holds_.end()) {
    found->second.NoteWrite(bytes, now_micros);
  }
}

std::optional<HoldKind> FileHolds::KindOf(Ino ino) const {
  if (empty()) {
    return std::nullopt;
  }
  const std::lock_guard lock(mutex_);
  const auto found = holds_.find(ino);
  return found != holds_.end() ? std::optional(found->second.kind) : std::nullopt;
}

std::vector<Ino> FileHolds::RestingSince(int64_t micros) const {
  std::vector<Ino> files;
  const std::lock_guard lock(mutex_);
  for (const auto& [ino, hold] : holds_) {
    if (hold.active_micros <= micros) {
      files.push_back(ino);
    }
  }
  return files;
}

}  // namespace kvfs::fs
