// Compresses the replies of one journal stream against the earlier ones. Successive records repeat
// a file's inode and inline bytes, and a database's pages. Pure.
#pragma once

#include <cstdint>
#include "kvcore/journal/log/record.h"

namespace kvfs::journal {

// The end of the replies that have been packed. Each side of the stream keeps one.
class ReplyHistory {
 public:
  uint64_t digest() const { return digest_; }

  // Puts `part` into `reply`, for an asker whose history has that digest.
  void Pack(const pb::FetchReply& part, uint64_t digest, pb::FetchReply* reply);
  // Restores the packed fields, and checks the records. Fails with kCorruption.
  Status Unpack(pb::FetchReply* reply);

 private:
  void Append(ByteView plain, ByteView frame);

  Bytes bytes_;
  uint64_t digest_ = 0;  // chained over the frames; 0 if there is none
};

}  // namespace kvfs::journal
