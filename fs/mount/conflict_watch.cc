#include "fs/mount/conflict_watch.h"

#include <utility>

#include "fs/model/keys.h"
#include "fs/model/records.pb.h"
#include "fs/names/paths.h"

namespace kvfs::fs {
namespace {

constexpr uint32_t kPageItems = 256;
constexpr size_t kMostReportsPerPoll = 20;

Task<std::string> TextOf(client::Client* client, const pb::ConflictNote* note) {
  std::string text;
  for (const auto& version : note->versions()) {
    if (version.place().parent() == 0) {
      continue;
    }
    const auto directory = co_await PathOfDirectory(client, version.place().parent());
    text += (text.empty() ? "" : " and ") + (directory.ok() ? *directory : "...") + "/" +
            version.place().name() + (version.writer().empty() ? "" : " from " + version.writer());
  }
  co_return text.empty() ? "inode " + std::to_string(note->ino()) : text;
}

}  // namespace

Task<void> ConflictWatch::Poll() {
  if (report_ == nullptr) {
    co_return;
  }
  const Bytes prefix = keys::ConflictNotePrefix();
  Bytes from = next_.empty() ? prefix : next_;
  const auto page = co_await client_->Scan(keys::ConflictsPk(client_->info().realm),
                                           std::move(from), keys::PrefixEnd(prefix), kPageItems);
  if (!page.ok()) {
    co_return;
  }
  size_t found = 0;
  for (const client::Item& item : page->items) {
    pb::ConflictNote note;
    if (item.siblings.front().time < since_ || !note.ParseFromString(item.value()) ||
        note.kind() == pb::ConflictNote::DIRECTORIES) {  // which need nobody's attention
      continue;
    }
    seen_.insert(item.ck);
    if (!before_.contains(item.ck) && ++found <= kMostReportsPerPoll) {
      const std::string text = co_await TextOf(client_, &note);
      report_("new conflict: " + text + "; see `kvfs conflicts`");
    }
  }
  count_ += found;
  if (found > kMostReportsPerPoll) {
    report_("and " + std::to_string(found - kMostReportsPerPoll) + " more new conflicts");
  }
  next_ = page->more && !page->items.empty() ? page->items.back().ck + '\0' : Bytes();
  if (next_.empty()) {
    before_ = std::exchange(seen_, {});
  }
}

}  // namespace kvfs::fs
