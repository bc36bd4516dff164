// ItemPages: the items of a partition key in a range, in order, some at a time.
//
// Used by one coroutine, which owns it; borrows the client. What is changed meanwhile is seen or
// not, as each page is read when it is asked for.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "fs/model/types.h"
#include "kvcore/base/task.h"
#include "kvcore/api/client.h"

namespace kvfs::fs {

class ItemPages {
 public:
  // Those with ck in [begin, end); an empty `end` means "to the last". `per_page`: 1 .. 10,000.
  ItemPages(client::Client* client, Bytes pk, Bytes begin, Bytes end, uint32_t per_page)
      : client_(client),
        pk_(std::move(pk)),
        begin_(std::move(begin)),
        end_(std::move(end)),
        per_page_(per_page) {}

  bool HasMore() const { return has_more_; }
  // Perhaps none, if there were no more.
  Task<FsResult<std::vector<client::Item>>> Next();

 private:
  client::Client* const client_;
  const Bytes pk_;
  Bytes begin_;
  const Bytes end_;
  const uint32_t per_page_;
  bool has_more_ = true;
};

}  // namespace kvfs::fs
