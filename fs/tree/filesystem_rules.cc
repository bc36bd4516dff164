#include "fs/tree/filesystem_rules.h"

#include <algorithm>
#include <ranges>

#include "fs/history/moments/moment_store.h"
#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "fs/model/lineage.h"
#include "fs/model/names.h"
#include "fs/model/writers.h"
#include "fs/tree/arrival_times.h"
#include "fs/tree/burst_rule.h"
#include "fs/tree/file_chunks.h"
#include "fs/tree/old_facts.h"
#include "fs/tree/retraction.h"
#include "fs/tree/salvage.h"
#include "fs/tree/translator.h"
#include "fs/tree/withheld.h"

namespace kvfs::fs {
namespace {

// Whether the content was deleted, and concurrent work has taken its place. No machine shows it
// then, and all may have freed it, although the file lives.
bool IsDisplacedSpare(const derive::InodeFacts& file, const pb::Fact& content) {
  const auto has = [&](pb::Fact::Kind kind, const pb::Fact& target) {
    return derive::FindAnnotation(file.own, kind, target) != nullptr;
  };
  const auto is_finished_work = [&](const pb::Fact* other) {
    return !has(pb::Fact::SPARE, *other) && !has(pb::Fact::PIN, *other) &&
           derive::DraftWriterOf(file, *other) == 0;
  };
  return has(pb::Fact::SPARE, content) && !has(pb::Fact::PIN, content) &&
         std::ranges::any_of(derive::ValuesOf(file.own, pb::Fact::CONTENT), is_finished_work);
}

Result<pb::FactChanges> ParseFacts(ByteView facts) {
  pb::FactChanges changes;
  if (!changes.ParseFromArray(facts.data(), static_cast<int>(facts.size()))) {
    return Status::Corruption("the facts of a record are malformed");
  }
  KVFS_RETURN_IF_ERROR(derive::CheckChanges(changes));
  return changes;
}

void AddSalvage(const pb::FactChanges::OfInode& inode, derive::Workspace* workspace,
                derive::Deriver* deriver, client::Salvage* salvage) {
  derive::Node* const node = workspace->Get({.ino = inode.ino(), .home = inode.home()});
  const pb::FactChanges facts = derive::SalvageOf(node, workspace, deriver);
  if (!facts.inodes().empty()) {
    (*salvage)[inode.ino()] = facts.SerializeAsString();
  }
}

// For a record that no program has caused, and whose changes thus arrive as another machine's do.
Result<client::Translation> FinishFollowUp(env::Clock* clock, derive::RecordDraft* draft) {
  if (clock != nullptr) {
    draft->deriver().Render();
    derive::ShowArrivalTimes(WallTime(clock), &draft->workspace());
  }
  return draft->Finish();
}

}  // namespace

bool FilesystemRules::IsDerived(ByteView pk, ByteView ck) const {
  return derive::IsDerivedItem(pk, ck);
}

bool FilesystemRules::IsExact(ByteView pk, ByteView ck) const {
  return ck.starts_with(static_cast<char>(keys::Tag::kLock)) && keys::HomeOfPk(pk).has_value();
}

Result<client::Translation> FilesystemRules::Translate(const std::vector<client::Txn>& txns,
                                                       const client::RecordId& record,
                                                       client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(const derive::CommitItems commit, derive::SortWrites(txns));
  KVFS_ASSIGN_OR_RETURN(const SipHashKey name_key, tree->NameKey());
  derive::RecordDraft draft(tree, name_key, derive::ToProto({record.time, record.dot}));
  derive::Translate(commit, &draft);
  if (clock_ != nullptr) {
    draft.deriver().Render();
    derive::ShowArrivalTimes(std::nullopt, &draft.workspace());
  }
  return draft.Finish();
}

std::unique_ptr<client::BurstRule> FilesystemRules::NewBurstRule() const {
  return std::make_unique<derive::BurstRule>();
}

// A change of a name also writes the record of the inode that has it.
std::vector<uint64_t> FilesystemRules::InodesChangedBy(const std::vector<client::Txn>& txns) const {
  const auto has_tag = [](const client::Write& write, keys::Tag tag) {
    return !write.ck.empty() && static_cast<keys::Tag>(write.ck.front()) == tag;
  };
  const auto is_entry = [&](const client::Write& write) {
    return has_tag(write, keys::Tag::kDentry);
  };
  std::vector<uint64_t> inodes;
  for (const client::Txn& txn : txns) {
    const std::optional<Ino> home = keys::HomeOfPk(txn.pk);
    if (!home.has_value()) {
      continue;
    }
    for (const client::Write& write : txn.writes) {
      if (has_tag(write, keys::Tag::kInode)) {
        inodes.push_back(keys::ParseOwner(write.ck).value_or(0));
      } else if (has_tag(write, keys::Tag::kSelf) && std::ranges::none_of(txn.writes, is_entry)) {
        inodes.push_back(*home);
      }
    }
  }
  return inodes;
}

client::Hold FilesystemRules::HoldOf(const client::ChunkRef& file) const {
  const Bytes pk = keys::DirectoryPk(file.home);
  return {.file = file,
          .items = {{pk, keys::Inode(file.ino)},
                    {pk, keys::Inline(file.ino)},
                    {pk, keys::XattrPrefix(file.ino)},
                    {writers::Pk(), writers::Prefix(file.ino)}},
          .guards = {{pk, keys::Alive()}, {pk, Bytes(1, static_cast<char>(keys::Tag::kHeir))}}};
}

bool FilesystemRules::IsNoticeable(ByteView ck, ByteView before, ByteView after) const {
  const auto essence = [ck](ByteView value) {
    Result<pb::Inode> record = DecodeInode(value);
    if (!keys::ParseInode(ck).has_value() || !record.ok()) {
      return Bytes(value);
    }
    record->clear_atime();
    record->clear_gc_gen();
    return record->SerializeAsString();
  };
  return essence(before) != essence(after);
}

Result<client::TreeEffects> FilesystemRules::Apply(ByteView facts, const client::RecordId& record,
                                                   client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(const pb::FactChanges changes, ParseFacts(facts));
  const pb::Stamp stamp = derive::ToProto({record.time, record.dot});
  derive::Workspace workspace(tree);
  KVFS_ASSIGN_OR_RETURN(const SipHashKey name_key, tree->NameKey());
  derive::Deriver deriver(&workspace, name_key, slots_per_part_);
  client::Salvage salvage;
  // A store from a backup may have renamed a file that the others have forgotten. Its facts are
  // saved before the record takes them away, to be stated again.
  for (const pb::FactChanges::OfInode& inode : changes.inodes()) {
    if (derive::ForgetsInodeInUse(inode, &workspace)) {
      AddSalvage(inode, &workspace, &deriver, &salvage);
    }
  }
  for (const pb::FactChanges::OfInode& inode : changes.inodes()) {
    for (const pb::FactChange& change : inode.changes()) {
      deriver.Apply({.ino = inode.ino(), .home = inode.home()}, change, stamp);
    }
  }
  deriver.Render();
  if (clock_ != nullptr) {
    derive::ShowArrivalTimes(WallTime(clock_), &workspace);
  }
  KVFS_ASSIGN_OR_RETURN(client::TreeEffects effects, workspace.Finish());
  effects.salvage = std::move(salvage);
  return effects;
}

Result<client::TreeEffects> FilesystemRules::ApplyNextPart(client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(const SipHashKey name_key, tree->NameKey());
  derive::Workspace workspace(tree);
  derive::Deriver deriver(&workspace, name_key, slots_per_part_);
  const bool has_work = deriver.Resume();
  deriver.Render();
  if (clock_ != nullptr) {
    derive::ShowArrivalTimes(WallTime(clock_), &workspace);
  }
  KVFS_ASSIGN_OR_RETURN(client::TreeEffects effects, workspace.Finish());
  effects.is_unfinished = has_work;  // so the last part is empty
  return effects;
}

Result<client::Salvage> FilesystemRules::SalvageFor(ByteView facts,
                                                    client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(const pb::FactChanges changes, ParseFacts(facts));
  KVFS_ASSIGN_OR_RETURN(const SipHashKey name_key, tree->NameKey());
  derive::Workspace workspace(tree);
  derive::Deriver deriver(&workspace, name_key);
  client::Salvage salvage;
  for (const pb::FactChanges::OfInode& inode : changes.inodes()) {
    AddSalvage(inode, &workspace, &deriver, &salvage);
  }
  KVFS_RETURN_IF_ERROR(workspace.Finish().status());
  return salvage;
}

Result<client::Translation> FilesystemRules::Restate(ByteView salvage,
                                                     const client::RecordId& record,
                                                     client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(const pb::FactChanges changes, ParseFacts(salvage));
  KVFS_ASSIGN_OR_RETURN(const SipHashKey name_key, tree->NameKey());
  derive::RecordDraft draft(tree, name_key, derive::ToProto({record.time, record.dot}));
  derive::Restate(changes, &draft);
  return FinishFollowUp(clock_, &draft);
}

Result<client::Translation> FilesystemRules::Retract(ByteView facts, const client::Dot& repeat,
                                                     const client::RecordId& record,
                                                     client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(const pb::FactChanges changes, ParseFacts(facts));
  KVFS_ASSIGN_OR_RETURN(const SipHashKey name_key, tree->NameKey());
  derive::RecordDraft draft(tree, name_key, derive::ToProto({record.time, record.dot}));
  derive::Retract(changes, derive::ToProto({.time = 0, .dot = repeat}), &draft);
  return FinishFollowUp(clock_, &draft);
}

std::unique_ptr<replication::TreeHistory> FilesystemRules::NewHistory(
    replication::TreeHistory::Host host) const {
  return std::make_unique<moments::MomentStore>(std::move(host));
}

std::unique_ptr<client::CopyFilter> FilesystemRules::NewCopyFilter() const {
  return std::make_unique<derive::WithholdingFilter>();
}

Result<std::optional<Bytes>> FilesystemRules::Withhold(ByteView facts,
                                                       client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(pb::FactChanges changes, ParseFacts(facts));
  derive::Workspace workspace(tree);
  const bool has_withheld = derive::WithholdAbsent(&changes, &workspace);
  KVFS_RETURN_IF_ERROR(workspace.Finish().status());
  return has_withheld ? std::optional(changes.SerializeAsString()) : std::nullopt;
}

std::optional<client::ChunkRef> FilesystemRules::FileOfBytes(ByteView pk, ByteView ck) const {
  if (!ck.starts_with(static_cast<char>(keys::Tag::kInline))) {
    return std::nullopt;
  }
  const std::optional<Ino> home = keys::HomeOfPk(pk);
  const std::optional<Ino> ino = keys::ParseOwner(ck);
  if (!home.has_value() || !ino.has_value()) {
    return std::nullopt;
  }
  return client::ChunkRef{.home = *home, .ino = *ino};
}

Result<bool> FilesystemRules::LacksBytes(const client::ChunkRef& file,
                                         client::TreeReader* tree) const {
  derive::Workspace workspace(tree);
  const bool lacks = derive::LacksBytes(workspace.Get({.ino = file.ino, .home = file.home})->facts);
  KVFS_RETURN_IF_ERROR(workspace.Finish().status());
  return lacks;
}

Result<Bytes> FilesystemRules::InlineBytes(const client::ChunkRef& file,
                                           client::TreeReader* tree) const {
  derive::Workspace workspace(tree);
  const pb::PartRow contents =
      derive::ContentsWithBytes(workspace.Get({.ino = file.ino, .home = file.home})->facts);
  KVFS_RETURN_IF_ERROR(workspace.Finish().status());
  return contents.SerializeAsString();
}

Result<client::TreeEffects> FilesystemRules::RestoreBytes(const client::ChunkRef& file,
                                                          ByteView supplied,
                                                          client::TreeReader* tree) const {
  pb::PartRow contents;
  if (!contents.ParseFromArray(supplied.data(), static_cast<int>(supplied.size()))) {
    return Status::InvalidArgument("invalid message from a peer: malformed bytes of a file");
  }
  KVFS_ASSIGN_OR_RETURN(const SipHashKey name_key, tree->NameKey());
  derive::Workspace workspace(tree);
  derive::Deriver deriver(&workspace, name_key);
  derive::RestoreBytes(contents, workspace.Get({.ino = file.ino, .home = file.home}), &deriver);
  deriver.Render();
  if (clock_ != nullptr) {
    derive::ShowArrivalTimes(std::nullopt, &workspace);
  }
  return workspace.Finish();
}

Result<std::vector<client::ChunkRef>> FilesystemRules::FilesChangedBy(ByteView facts) const {
  KVFS_ASSIGN_OR_RETURN(const pb::FactChanges changes, ParseFacts(facts));
  std::vector<client::ChunkRef> files;
  for (const pb::FactChanges::OfInode& inode : changes.inodes()) {
    if (inode.ino() != inode.home()) {
      files.push_back({.home = inode.home(), .ino = inode.ino()});
    }
  }
  return files;
}

Result<std::vector<client::ChunkRef>> FilesystemRules::FilesUnlinkedBy(ByteView facts) const {
  KVFS_ASSIGN_OR_RETURN(const pb::FactChanges changes, ParseFacts(facts));
  const auto is_place = [](const pb::FactChange& change) {
    return change.fact().kind() == pb::Fact::PLACE;
  };
  std::vector<client::ChunkRef> files;
  for (const pb::FactChanges::OfInode& inode : changes.inodes()) {
    auto places = inode.changes() | std::views::filter(is_place);
    if (inode.ino() != inode.home() && !places.empty() &&
        std::ranges::all_of(places, &pb::FactChange::only_removes)) {
      files.push_back({.home = inode.home(), .ino = inode.ino()});
    }
  }
  return files;
}

Result<std::optional<client::HybridTime>> FilesystemRules::DeletionTime(
    const client::ChunkRef& file, client::TreeReader* tree) const {
  derive::Workspace workspace(tree);
  const std::optional<client::HybridTime> time =
      derive::DeletionTime({.ino = file.ino, .home = file.home}, &workspace);
  KVFS_RETURN_IF_ERROR(workspace.Finish().status());
  return time;
}

Result<client::Withholding> FilesystemRules::WithholdDeleted(const client::ChunkRef& file,
                                                             client::TreeReader* tree) const {
  KVFS_ASSIGN_OR_RETURN(const SipHashKey name_key, tree->NameKey());
  derive::Workspace workspace(tree);
  derive::Deriver deriver(&workspace, name_key);
  derive::Node* const node = workspace.Get({.ino = file.ino, .home = file.home});
  client::Withholding withholding{.effects = {},
                                  .plain_prefixes = derive::KeptVersionsOf(node->facts)};
  derive::WithholdDeleted(node, &deriver);
  deriver.Render();
  if (clock_ != nullptr) {
    derive::ShowArrivalTimes(std::nullopt, &workspace);
  }
  KVFS_ASSIGN_OR_RETURN(withholding.effects, workspace.Finish());
  return withholding;
}

bool FilesystemRules::IsObsoleteItem(ByteView pk, ByteView ck) const {
  return keys::HomeOfPk(pk).has_value() && ck == keys::Moves();
}

bool FilesystemRules::IsObsoleteJob(const client::WorkKey& job) const {
  using enum keys::WorkKind;
  constexpr keys::WorkKind kOfResolver[] = {kSettle, kUnite, kMoved, kCompare, kRecount};
  return job.kind >= client::kMergedWork ||
         std::ranges::contains(kOfResolver, static_cast<keys::WorkKind>(job.kind));
}

Result<client::TreeEffects> FilesystemRules::Import(const std::vector<client::ItemKey>& changed,
                                                    const client::OldItems& before,
                                                    const client::OldItems& after,
                                                    client::TreeReader* tree) const {
  derive::Workspace workspace(tree);
  KVFS_ASSIGN_OR_RETURN(const SipHashKey name_key, tree->NameKey());
  derive::Deriver deriver(&workspace, name_key);
  KVFS_RETURN_IF_ERROR(derive::ImportOldItems(changed, before, after, &workspace, &deriver));
  deriver.Render();
  return workspace.Finish();
}

Result<std::vector<client::ChunkDrop>> FilesystemRules::TopChunks(uint64_t ino, uint64_t home,
                                                                  Kept kept,
                                                                  client::TreeReader* tree) const {
  derive::Workspace workspace(tree);
  const derive::InodeFacts& file = workspace.Get({.ino = ino, .home = home})->facts;
  const bool is_alive = derive::WantsName(file);
  std::vector<client::ChunkDrop> chunks;
  for (const pb::Fact* content : derive::ValuesOf(file.own, pb::Fact::CONTENT)) {
    if (kept != Kept::kUnlessDeleted ||
        (!derive::IsDeletedContent(file, *content) && !IsDisplacedSpare(file, *content))) {
      derive::AddTopChunks(file.ref, content->record(), &chunks);
    }
  }
  // The version from which concurrent contents have parted stays readable, for a three-way merge.
  const auto contents = derive::ValuesOf(file.own, pb::Fact::CONTENT);
  for (size_t i = 1; kept == Kept::kWithAncestor && is_alive && i < contents.size(); ++i) {
    const pb::Inode& latest = contents.front()->record();
    const Ino origin = latest.has_ancestry() ? latest.ancestry().origin() : ino;
    const auto parting = CommonRevision(AncestryOf(latest), AncestryOf(contents[i]->record()));
    const auto& item =
        workspace.ItemBefore(derive::ItemOf(home, keys::Ancestor(origin, parting.value_or(0))));
    if (pb::Ancestor ancestor; item.has_value() && ancestor.ParseFromString(*item)) {
      pb::Inode version;
      *version.mutable_content() = ancestor.content();
      derive::AddTopChunks(file.ref, version, &chunks);
    }
  }
  if (file.own.empty() && ino > kCopyInoBit) {  // a conflict copy has only its items
    const auto& item = workspace.ItemBefore(derive::ItemOf(home, keys::Inode(ino)));
    KVFS_ASSIGN_OR_RETURN(const pb::Inode copy, DecodeInode(item.value_or(Bytes())));
    derive::AddTopChunks(file.ref, copy, &chunks);
  }
  KVFS_RETURN_IF_ERROR(workspace.Finish().status());
  return chunks;
}

std::vector<client::ChunkDrop> FilesystemRules::ChunksBelow(const client::ChunkDrop& node,
                                                            ByteView bytes) const {
  return derive::ChunksBelow(node, bytes);
}

bool FilesystemRules::IsAbove(const client::ChunkRef& upper, const client::ChunkRef& lower) const {
  uint64_t position = lower.position;
  for (uint8_t level = lower.level; level < upper.level; ++level) {
    position /= kTreeFanOut;
  }
  return upper.level > lower.level && upper.position == position;
}

std::vector<client::ChunkRef> FilesystemRules::FilesWithChunks(ByteView key, ByteView value) const {
  const std::optional<derive::InodeFacts> file = derive::Workspace::ParseInodeRow(key, value);
  std::vector<client::ChunkRef> files;
  const auto contents = file.has_value() ? derive::ValuesOf(file->own, pb::Fact::CONTENT)
                                         : std::vector<const pb::Fact*>();
  for (const pb::Fact* content : contents) {
    if (HasChunks(content->record()) || !content->withheld().empty()) {
      files.push_back({.home = file->ref.home, .ino = file->ref.ino});
      // It may show as a conflict copy, which has references of its own.
      if (contents.size() > 1 ||
          derive::FindAnnotation(file->own, pb::Fact::PIN, *content) != nullptr) {
        files.push_back(
            {.home = file->ref.home, .ino = CopyIno(file->ref.ino, derive::StampOf(*content).dot)});
      }
    }
  }
  return files;
}

}  // namespace kvfs::fs
