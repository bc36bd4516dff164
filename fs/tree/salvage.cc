#include "fs/tree/salvage.h"

#include <algorithm>
#include <set>

namespace kvfs::fs::derive {
namespace {

bool IsInUse(const Node& node) {
  return node.facts.is_directory() ? !node.seats.empty() : WantsName(node.facts);
}

bool WasForgotten(const InodeFacts& inode) {
  if (!inode.is_directory()) {
    return Latest(inode.own, pb::Fact::CONTENT) == nullptr;
  }
  return Latest(inode.own, pb::Fact::PLACE) == nullptr;
}

pb::Fact* AddFact(pb::Fact name, pb::FactChanges::OfInode* inode) {
  pb::Fact* const added = inode->add_changes()->mutable_fact();
  *added = std::move(name);
  return added;
}

void AddContent(const Subject& file, pb::FactChanges::OfInode* inode) {
  pb::Fact* const content = AddFact(Register(pb::Fact::CONTENT), inode);
  *content->mutable_record() = ContentPart(file.record);
  content->set_value(file.bytes);
  content->set_withheld(file.withheld);
  // Replacing a value that is gone makes each machine look for the chunks (IsPlainWrite).
  *inode->mutable_changes()->rbegin()->add_replaces() = ToProto(file.stamp);
}

// The directory stays removed, so it shows only for the entries that were saved.
void AddPlace(const pb::Place& shown, pb::FactChanges::OfInode* inode) {
  pb::Place* const place = AddFact(Register(pb::Fact::PLACE), inode)->mutable_place();
  place->set_parent(shown.parent());
  place->set_name(shown.name());
  place->set_link_id(shown.link_id());
  place->set_is_removed(true);
}

}  // namespace

pb::FactChanges SalvageOf(Node* node, Workspace* workspace, Deriver* deriver) {
  pb::FactChanges salvage;
  std::set<Ino> seen{kRootIno, kLostAndFoundIno};
  // The directories above it may be forgotten too, so it saves the whole path.
  while (seen.insert(node->facts.ref.ino).second && !node->seats.empty()) {
    const std::optional<Subject>& shown = deriver->ViewOf(node).self;
    if (!shown.has_value() || WasForgotten(node->facts)) {  // then it has a salvage already
      break;
    }
    const pb::Place& place = node->seats.begin()->second.claim().place();
    pb::FactChanges::OfInode* const inode = salvage.add_inodes();
    inode->set_ino(node->facts.ref.ino);
    inode->set_home(node->facts.ref.home);
    if (node->facts.is_directory()) {
      AddPlace(place, inode);
    } else {
      AddContent(*shown, inode);
    }
    *AddFact(Register(pb::Fact::ATTRIBUTES), inode)->mutable_record() =
        AttributesPart(shown->record);
    for (const auto& [name, value] : shown->xattrs) {
      AddFact(Register(pb::Fact::XATTR, 0, name), inode)->set_value(value);
    }
    node = workspace->Get(DirectoryRef(place.parent()));
  }
  return salvage;
}

bool ForgetsInodeInUse(const pb::FactChanges::OfInode& changes, Workspace* workspace) {
  const auto forgets = [](const pb::FactChange& change) {
    return change.only_removes() && change.fact().kind() == pb::Fact::ATTRIBUTES;
  };
  return std::ranges::any_of(changes.changes(), forgets) &&
         IsInUse(*workspace->Get({.ino = changes.ino(), .home = changes.home()}));
}

void Restate(const pb::FactChanges& salvage, RecordDraft* draft) {
  for (const pb::FactChanges::OfInode& inode : salvage.inodes()) {
    Node* const node = draft->workspace().Get({.ino = inode.ino(), .home = inode.home()});
    // A directory may be out of use only until the salvage of a file in it has its turn.
    if (!node->facts.is_directory() && !IsInUse(*node)) {
      return;
    }
    if (!WasForgotten(node->facts)) {
      continue;
    }
    for (const pb::FactChange& change : inode.changes()) {
      const pb::Fact& fact = change.fact();
      if (Latest(*PartFor(fact, &node->facts), fact.kind(), fact.key()) != nullptr) {
        continue;  // the change that keeps the inode has written it
      }
      std::vector<VersionStamp> replaced;
      std::ranges::transform(change.replaces(), std::back_inserter(replaced),
                             [](const pb::Stamp& stamp) { return FromProto(stamp); });
      draft->Replace(node, fact, replaced);
    }
    draft->Spare(node, FromProto(draft->stamp()));  // it yields to a concurrent write
  }
}

}  // namespace kvfs::fs::derive
