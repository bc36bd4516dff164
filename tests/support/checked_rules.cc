#include "tests/support/checked_rules.h"

#include "fs/tree/workspace.h"
#include "tests/support/whole_tree.h"

namespace kvfs::testing {
namespace {

// The store as it will be once the effects are applied.
class ReaderAfter final : public client::TreeReader {
 public:
  ReaderAfter(const client::TreeEffects& effects, client::TreeReader* before)
      : effects_(effects), before_(before) {}

  uint64_t Self() const override { return before_->Self(); }
  Result<SipHashKey> NameKey() override { return before_->NameKey(); }
  Result<std::optional<Bytes>> GetRow(ByteView key) override {
    const auto changed = effects_.rows.find(Bytes(key));
    return changed != effects_.rows.end() ? changed->second : before_->GetRow(key);
  }
  Status ScanRows(ByteView prefix, const Visit& visit) override {
    std::map<Bytes, std::optional<Bytes>> rows;
    for (const auto& [key, value] : effects_.rows) {
      if (key.starts_with(prefix)) {
        rows[key] = value;
      }
    }
    KVFS_RETURN_IF_ERROR(before_->ScanRows(prefix, [&](ByteView key, ByteView value) {
      rows.try_emplace(Bytes(key), value);
      return true;
    }));
    for (const auto& [key, value] : rows) {
      if (value.has_value() && !visit(key, *value)) {
        break;
      }
    }
    return Status::Ok();
  }
  Result<std::optional<Bytes>> GetItem(ByteView pk, ByteView ck) override {
    const auto changed = effects_.items.find({Bytes(pk), Bytes(ck)});
    return changed != effects_.items.end() ? changed->second : before_->GetItem(pk, ck);
  }

 private:
  const client::TreeEffects& effects_;
  client::TreeReader* const before_;
};

}  // namespace

Result<client::Translation> CheckedRules::Translate(const std::vector<client::Txn>& txns,
                                                    const client::RecordId& record,
                                                    client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(client::Translation translation,
                        FilesystemRules::Translate(txns, record, tree));
  Check(translation.effects, tree);
  return translation;
}

Result<client::TreeEffects> CheckedRules::Apply(ByteView facts, const client::RecordId& record,
                                                client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(client::TreeEffects effects, FilesystemRules::Apply(facts, record, tree));
  Check(effects, tree);
  return effects;
}

Result<client::TreeEffects> CheckedRules::ApplyNextPart(client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(client::TreeEffects effects, FilesystemRules::ApplyNextPart(tree));
  Check(effects, tree);
  return effects;
}

Result<client::TreeEffects> CheckedRules::Import(const std::vector<client::ItemKey>& changed,
                                                 const client::OldItems& before,
                                                 const client::OldItems& after,
                                                 client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(client::TreeEffects effects,
                        FilesystemRules::Import(changed, before, after, tree));
  Check(effects, tree);
  return effects;
}

// A disk that fails to read leaves the record unchecked.
void CheckedRules::Check(const client::TreeEffects& effects, client::TreeReader* before) const {
  if (!findings_->first_difference.empty() || (effects.rows.empty() && effects.items.empty())) {
    return;
  }
  for (const auto& [name, value] : effects.items) {
    findings_->items.insert(name);
  }
  constexpr size_t kItemsPerRecord = 30;
  if (effects.is_unfinished || findings_->skipped++ < findings_->items.size() / kItemsPerRecord) {
    return;
  }
  findings_->skipped = 0;
  ReaderAfter store(effects, before);
  fs::derive::Workspace workspace(&store);
  WholeTree whole(*before->NameKey());  // the rules have just used it
  workspace.Fail(store.ScanRows({}, [&](ByteView key, ByteView value) {
    if (const auto head = fs::derive::Workspace::ParseInodeRow(key, value)) {
      fs::derive::Node* const node = workspace.Get(head->ref);
      workspace.LoadAllLinks(node);
      whole.Set(node->facts);
    }
    return true;
  }));
  fs::derive::Items found;
  for (const fs::derive::ItemName& name : findings_->items) {
    if (const std::optional<Bytes>& value = workspace.ItemBefore(name)) {
      found[name] = *value;
    }
    if (name == fs::derive::NoteItem(name.second)) {
      whole.SetNote(name.second, *workspace.GetNote(name.second));
    }
  }
  if (workspace.ok()) {
    ++findings_->records;
    findings_->first_difference = FirstDifference(whole.Derive(), found);
  }
}

}  // namespace kvfs::testing
