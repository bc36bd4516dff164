// CheckedRules: the filesystem's rules, which after a record also derive the whole tree from the
// facts in the store, and compare it with the items. That takes time in proportion to the tree, so
// a larger tree is checked less often. Not thread-safe.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "fs/tree/filesystem_rules.h"

namespace kvfs::testing {

class CheckedRules final : public fs::FilesystemRules {
 public:
  // What the nodes of one cluster have found.
  struct Findings {
    std::string first_difference;
    size_t records = 0;                       // that were checked
    size_t skipped = 0;                       // since the last of them
    std::set<std::pair<Bytes, Bytes>> items;  // that any record has written
  };

  explicit CheckedRules(std::shared_ptr<Findings> findings) : findings_(std::move(findings)) {}

  Result<client::Translation> Translate(const std::vector<client::Txn>& txns,
                                        const client::RecordId& record,
                                        client::TreeReader* tree) const override;
  Result<client::TreeEffects> Apply(ByteView facts, const client::RecordId& record,
                                    client::TreeReader* tree) const override;
  Result<client::TreeEffects> ApplyNextPart(client::TreeReader* tree) const override;
  Result<client::TreeEffects> Import(const std::vector<client::ItemKey>& changed,
                                     const client::OldItems& before, const client::OldItems& after,
                                     client::TreeReader* tree) const override;

 private:
  void Check(const client::TreeEffects& effects, client::TreeReader* before) const;

  const std::shared_ptr<Findings> findings_;
};

}  // namespace kvfs::testing
