// WriterState: what a local-first mount has told the other machines about the programs that are
// writing one file (doc/design/content.md). Pure.
#pragma once

#include <set>
#include <tuple>

#include "fs/model/writers.h"

namespace kvfs::fs {

class WriterState {
 public:
  writers::Stage stage() const { return writer_.stage; }

  // Adds to a commit what takes the writer to `next`. A draft withholds its first drops, because
  // the other machines still show those chunks. The commit that finishes it has them. With
  // `may_drop_former` a later commit withholds them too: it goes on with a large truncation, or the
  // draft began without one.
  void Prepare(const writers::Writer& next, bool may_drop_former, client::Commit* commit);
  // The latest prepared commit has happened.
  void Confirm();

 private:
  using Reference = std::tuple<client::ChunkRef, client::ChunkId>;

  writers::Writer writer_;
  std::set<Reference> withheld_;
  // Of the prepared commit.
  writers::Writer next_;
  std::vector<Reference> dropped_;
  std::vector<Reference> put_;
};

}  // namespace kvfs::fs
