#include "fs/model/item_pages.h"

namespace kvfs::fs {

Task<FsResult<std::vector<client::Item>>> ItemPages::Next() {
  auto page = co_await client_->Scan(pk_, begin_, end_, per_page_);
  if (!page.ok()) {
    co_return ToErrno(page.error());
  }
  has_more_ = page->more && !page->items.empty();
  if (has_more_) {
    begin_ = page->items.back().ck;
    begin_.push_back('\0');
  }
  co_return std::move(page->items);
}

}  // namespace kvfs::fs
