// The filesystem's TreeRules: the tree as a function of the facts (doc/design/derived-tree.md).
#pragma once

#include "kvcore/client/api/tree_rules.h"

namespace kvfs::fs {

class FilesystemRules final : public client::TreeRules {
 public:
  // `name_key` is the cluster's key of the name hash.
  explicit FilesystemRules(const SipHashKey& name_key) : name_key_(name_key) {}

  bool IsDerived(ByteView pk, ByteView ck) const override;
  Result<client::Translation> Translate(const std::vector<client::Txn>& txns,
                                        const client::RecordId& record,
                                        client::TreeReader* tree) const override;
  Result<client::TreeEffects> Apply(ByteView facts, const client::RecordId& record,
                                    client::TreeReader* tree) const override;

 private:
  const SipHashKey name_key_;
};

}  // namespace kvfs::fs
