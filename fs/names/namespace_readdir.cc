// Namespace: reading directories.

#include <utility>

#include "fs/model/keys.h"
#include "fs/names/moved_directories.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {
namespace {

void PointAt(const pb::Dentry& dentry, DirEntry* entry) {
  entry->ref = {.ino = dentry.ino(), .home = dentry.home()};
  entry->type = dentry.type();
  entry->is_provisional = dentry.is_provisional();
}

FsResult<DirEntry> ToEntry(const client::Item& item) {
  auto parts = keys::ParseDentry(item.ck);
  auto dentry = DecodeDentry(item.value());
  if (!parts || !dentry.ok()) {
    return Errno(EIO);
  }
  DirEntry entry;
  entry.name = Bytes(parts->name);
  entry.cookie = parts->hash;
  PointAt(*dentry, &entry);
  return entry;
}

}  // namespace

Task<FsResult<DirPage>> Namespace::ReadDirectory(InodeRef dir, uint64_t cookie, uint32_t limit,
                                                 bool with_attrs, Freshness freshness) {
  constexpr uint32_t kMaxScanItems = 10'000;
  if (limit == 0) {
    co_return Errno(EINVAL);
  }
  const Bytes pk = keys::DirectoryPk(dir.ino);
  DirPage page;
  const uint32_t wanted = std::min(limit, kMaxScanItems);
  const auto scan =
      freshness == Freshness::kRecent ? &client::Client::ScanRecent : &client::Client::Scan;
  auto scanned =
      co_await (client_->*scan)(pk, keys::DentryFrom(cookie + 1), keys::DentryEnd(), wanted);
  if (!scanned.ok()) {
    co_return ToErrno(scanned.error());
  }
  page.more = scanned->more;
  for (const client::Item& item : scanned->items) {
    auto entry = ToEntry(item);
    if (!entry.ok()) {
      co_return entry.error();
    }
    if (item.siblings.size() > 1) {
      KVFS_CO_ASSIGN_OR_RETURN(const auto shown, co_await hidden_.Choose(dir, entry->name, &item));
      PointAt(shown, &*entry);
    }
    page.entries.push_back(std::move(*entry));
  }
  if (page.more && !page.entries.empty()) {
    // Names that share the last cookie may lie beyond: reading goes on behind the cookie, so all
    // of them belong into this page.
    const uint64_t last = page.entries.back().cookie;
    Bytes begin = scanned->items.back().ck;
    begin.push_back('\0');
    auto rest = co_await (client_->*scan)(pk, begin, keys::DentryFrom(last + 1), kMaxScanItems);
    if (!rest.ok()) {
      co_return ToErrno(rest.error());
    }
    for (const client::Item& item : rest->items) {
      auto entry = ToEntry(item);
      if (!entry.ok()) {
        co_return entry.error();
      }
      page.entries.push_back(std::move(*entry));
    }
  }
  page.next_cookie = page.entries.empty() ? cookie : page.entries.back().cookie;
  if (!with_attrs) {
    co_return page;
  }
  co_return co_await AddAttributes(dir, std::move(page), freshness);
}

Task<FsResult<DirPage>> Namespace::AddAttributes(InodeRef dir, DirPage page, Freshness freshness) {
  std::vector<InodeRef> refs;
  refs.reserve(page.entries.size());
  for (const DirEntry& entry : page.entries) {
    refs.push_back(entry.ref);
  }
  auto inodes = co_await LoadInodes(client_, refs, freshness);
  const auto is_missing = [&](size_t i) {
    const DirEntry& entry = page.entries[i];
    return !(*inodes)[i].has_value() ||
           (options_.policy.prepares_merges &&
            IsOutdatedName(*(*inodes)[i], dir, entry.name, entry.is_provisional));
  };
  bool is_any_missing = false;
  for (size_t i = 0; inodes.ok() && i < refs.size(); ++i) {
    is_any_missing |= is_missing(i);
  }
  if (freshness == Freshness::kRecent && is_any_missing) {
    // The cached copy of a file's birth directory may be older than the file.
    inodes = co_await LoadInodes(client_, refs);
  }
  if (!inodes.ok()) {
    co_return inodes.error();
  }
  std::vector<DirEntry> kept;
  for (size_t i = 0; i < page.entries.size(); ++i) {
    if (const auto& inode = (*inodes)[i]; !is_missing(i)) {  // else it went since the scan
      if (options_.policy.prepares_merges && inode->ref.ino == inode->ref.home) {
        const bool is_second_name =
            co_await IsReachableElsewhere(client_, &*inode, dir.ino, page.entries[i].name);
        if (is_second_name) {
          continue;
        }
      }
      // Of what may lie across a border only a lookup tells (LoadNamed).
      const bool is_sure =
          !options_.policy.has_restricted_subtrees ||
          (inode->record.has_sole_link() && inode->record.sole_link().parent() == dir.ino);
      kept.push_back(std::move(page.entries[i]));
      page.attrs.push_back(is_sure ? AttrOf(inode->record) : Attr());
    }
  }
  page.entries = std::move(kept);
  co_return page;
}

}  // namespace kvfs::fs
