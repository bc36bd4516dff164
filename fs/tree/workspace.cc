#include "fs/tree/workspace.h"

#include <algorithm>

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::derive {
namespace {

enum class Row : char {
  kDeferred = 'd',  // directory -> DeferredRow
  kInode = 'i',     // ino -> InodeRow
  kLink = 'l',      // ino, link -> PartRow
  kNote = 'n',      // ck -> PartRow
  kSlot = 's',      // directory, slot -> SlotRow
  kUndone = 'u',    // ino -> one byte
  kXattrs = 'x',    // ino -> PartRow
};

Bytes RowKey(Row row, std::initializer_list<uint64_t> numbers = {}) {
  Bytes key(1, static_cast<char>(row));
  for (const uint64_t number : numbers) {
    PutBigEndian64(&key, number);
  }
  return key;
}

uint64_t LastNumber(ByteView key) {
  key.remove_prefix(key.size() - std::min(key.size(), sizeof(uint64_t)));
  uint64_t number = 0;
  return GetBigEndian64(&key, &number) ? number : 0;
}

}  // namespace

template <typename Message>
bool Workspace::Read(const Bytes& key, Message* message) {
  Result<std::optional<Bytes>> value = tree_->GetRow(key);
  Fail(value.status());
  if (!value.ok() || !value->has_value()) {
    return false;
  }
  const Bytes& stored = rows_before_[key] = std::move(**value);
  if (!message->ParseFromString(stored)) {
    Fail(Status::Corruption("the row " + ToHex(key) + " of the derived tree is malformed"));
    message->Clear();
  }
  return true;
}

void Workspace::AddPart(Node* node, pb::PartRow* part, Facts* facts) {
  facts->Swap(part->mutable_facts());
  for (pb::Seat& seat : *part->mutable_seats()) {
    if (node->names_before > 1 && IsName(seat)) {
      const InodeRef ref = node->facts.ref;
      node->link_items.insert(
          ItemOf(ref.home, keys::Link(ref.ino, seat.claim().place().link_id())));
    }
    const Bytes id = SeatId(seat.claim());
    node->seats_before[id] = seat;
    node->seats[id] = std::move(seat);
  }
}

Node* Workspace::Get(InodeRef ref) {
  const auto [at, is_new] = nodes_.try_emplace(ref.ino);
  Node* const node = &at->second;
  if (!is_new) {
    if (node->facts.ref != ref) {
      Fail(Status::Corruption("inode " + std::to_string(ref.ino) + " has two birth directories"));
    }
    return node;
  }
  node->facts.ref = ref;
  node->facts.viewer = tree_->Self();
  pb::InodeRow row;
  if (!Read(RowKey(Row::kInode, {ref.ino}), &row)) {
    return node;
  }
  node->facts.ref.home = row.home();
  node->state.Swap(row.mutable_state());
  node->names_before = node->state.names();
  node->has_items = true;
  AddPart(node, row.mutable_own(), &node->facts.own);
  if (row.has_content_in_item()) {
    RestoreFromItem(row.content_in_item(), node);
  }
  if (pb::PartRow xattrs;
      node->state.has_xattrs() && Read(RowKey(Row::kXattrs, {ref.ino}), &xattrs)) {
    node->facts.xattrs.Swap(xattrs.mutable_facts());
  }
  if (const uint64_t link = node->state.near_link(); link != 0) {
    node->known_links.insert(link);
    AddPart(node, row.mutable_near_link(), &node->facts.links[link]);
  }
  for (const uint64_t link : node->state.contested_links()) {
    LoadLink(node, link);
  }
  LoadFirstLink(node);
  return Get(ref);  // which checks the stored birth directory against `ref`
}

void Workspace::LoadLink(Node* file, uint64_t link) {
  pb::PartRow part;
  if (link != 0 && file->known_links.insert(link).second &&
      file->far_links.size() < file->state.far_links() &&
      Read(RowKey(Row::kLink, {file->facts.ref.ino, link}), &part)) {
    file->far_links.insert(link);
    AddPart(file, &part, &file->facts.links[link]);
  }
}

void Workspace::LoadFarLinks(Node* file, const std::function<bool(uint64_t)>& is_done) {
  if (file->far_links.size() < file->state.far_links()) {
    Fail(tree_->ScanRows(RowKey(Row::kLink, {file->facts.ref.ino}), [&](ByteView key, ByteView) {
      LoadLink(file, LastNumber(key));
      return !is_done(LastNumber(key));
    }));
  }
}

void Workspace::LoadFirstLink(Node* file) {
  LoadFarLinks(file, [file](uint64_t link) { return file->facts.links.contains(link); });
}

void Workspace::LoadAllLinks(Node* file) {
  LoadFarLinks(file, [](uint64_t) { return false; });
}

pb::SlotRow* Workspace::GetSlot(Ino directory, Slot slot) {
  const auto [at, is_new] = slots_.try_emplace({directory, slot});
  if (is_new) {
    Read(RowKey(Row::kSlot, {directory, slot}), &at->second);
  }
  return &at->second;
}

Facts* Workspace::GetNote(const Bytes& ck) {
  const auto [at, is_new] = notes_.try_emplace(ck);
  if (is_new) {
    Read(RowKey(Row::kNote) + ck, &at->second);
  }
  return at->second.mutable_facts();
}

pb::DeferredRow* Workspace::GetDeferred(Ino directory) {
  const auto [at, is_new] = deferred_.try_emplace(directory);
  if (is_new) {
    Read(RowKey(Row::kDeferred, {directory}), &at->second);
  }
  return &at->second;
}

std::vector<Slot> Workspace::StoredSlots(Ino directory, uint64_t first, size_t limit) {
  std::vector<Slot> slots;
  Fail(tree_->ScanRowsFrom(RowKey(Row::kSlot, {directory}), RowKey(Row::kSlot, {directory, first}),
                           [&](ByteView key, ByteView) {
                             slots.push_back(static_cast<Slot>(LastNumber(key)));
                             return slots.size() < limit;
                           }));
  return slots;
}

std::vector<Ino> Workspace::StoredDeferred(size_t limit) {
  std::vector<Ino> directories;
  Fail(tree_->ScanRows(RowKey(Row::kDeferred), [&](ByteView key, ByteView) {
    directories.push_back(LastNumber(key));
    return directories.size() < limit;
  }));
  return directories;
}

std::vector<Slot> Workspace::ClaimedSlots(Ino directory, size_t limit) {
  std::vector<Slot> claimed;
  for (auto at = slots_.lower_bound({directory, 0});
       at != slots_.end() && at->first.first == directory && claimed.size() < limit; ++at) {
    if (!at->second.claimants().empty()) {
      claimed.push_back(at->first.second);
    }
  }
  if (claimed.size() < limit) {
    Fail(tree_->ScanRows(RowKey(Row::kSlot, {directory}), [&](ByteView key, ByteView) {
      const auto slot = static_cast<Slot>(LastNumber(key));
      if (!slots_.contains({directory, slot}) && !GetSlot(directory, slot)->claimants().empty()) {
        claimed.push_back(slot);
      }
      return claimed.size() < limit;
    }));
  }
  return claimed;
}

std::set<Ino> Workspace::Undone() {
  std::vector<Ino> stored;
  Fail(tree_->ScanRows(RowKey(Row::kUndone), [&](ByteView key, ByteView value) {
    rows_before_[Bytes(key)] = value;
    stored.push_back(LastNumber(key));
    return true;
  }));
  for (const Ino ino : stored) {
    Get(DirectoryRef(ino));
  }
  std::set<Ino> undone;
  for (const auto& [ino, node] : nodes_) {
    if (node.state.choice() > 0) {
      undone.insert(ino);
    }
  }
  return undone;
}

const std::optional<Bytes>& Workspace::ItemBefore(const ItemName& name) {
  const auto [at, is_new] = items_before_.try_emplace(name);
  if (is_new) {
    Result<std::optional<Bytes>> value = tree_->GetItem(name.first, name.second);
    Fail(value.status());
    at->second = value.ok() ? std::move(*value) : std::nullopt;
  }
  return at->second;
}

const std::optional<Bytes>& Workspace::Item(const ItemName& name) {
  const auto changed = items_.find(name);
  return changed != items_.end() ? changed->second : ItemBefore(name);
}

void Workspace::SetItem(const ItemName& name, std::optional<Bytes> value) {
  if (value == ItemBefore(name)) {
    items_.erase(name);
  } else {
    items_[name] = std::move(value);
  }
}

void Workspace::NoteContents(InodeRef file, const std::vector<client::ChunkDrop>& released) {
  client::ContentChange& change = effects_.contents[file.ino];
  change.home = file.home;
  change.released.insert(change.released.end(), released.begin(), released.end());
}

std::optional<InodeFacts> Workspace::ParseInodeRow(ByteView key, ByteView value) {
  pb::InodeRow row;
  if (!key.starts_with(RowKey(Row::kInode)) ||
      !row.ParseFromArray(value.data(), static_cast<int>(value.size()))) {
    return std::nullopt;
  }
  return InodeFacts{.ref = {.ino = LastNumber(key), .home = row.home()},
                    .own = std::move(*row.mutable_own()->mutable_facts())};
}

void Workspace::Fail(Status status) {
  if (status_.ok()) {
    status_ = std::move(status);
  }
}

// ---- The bytes that a file shows are stored only in its item ----

void Workspace::RestoreFromItem(const pb::Stamp& stamp, Node* file) {
  const InodeRef ref = file->facts.ref;
  const std::optional<Bytes>& item = ItemBefore(ItemOf(ref.home, keys::Inline(ref.ino)));
  for (pb::Fact& content : file->facts.own) {
    if (content.kind() == pb::Fact::CONTENT && IsSameRecord(content.stamp(), stamp)) {
      if (const Bytes mark = ContentMark(content.record()); item && item->starts_with(mark)) {
        content.set_value(item->substr(mark.size()));
        return;
      }
    }
  }
  Fail(Status::Corruption("the content of inode " + std::to_string(ref.ino) + " is missing"));
}

void Workspace::LeaveToItem(Node* file, pb::InodeRow* row) {
  const InodeRef ref = file->facts.ref;
  for (pb::Fact& content : file->facts.own) {
    if (content.kind() == pb::Fact::CONTENT && !content.value().empty() &&
        Item(ItemOf(ref.home, keys::Inline(ref.ino))) ==
            ContentMark(content.record()) + content.value()) {
      content.clear_value();
      *row->mutable_content_in_item() = content.stamp();
      return;
    }
  }
}

// ---- Saving ----

void Workspace::SaveLinks(Node* node, pb::InodeRow* row) {
  std::map<uint64_t, pb::PartRow> parts;
  for (auto& [link, facts] : node->facts.links) {
    parts[link].mutable_facts()->Swap(&facts);
  }
  for (auto& [id, seat] : node->seats) {
    const uint64_t link = seat.claim().link();
    *(link == 0 ? row->mutable_own() : &parts[link])->add_seats() = std::move(seat);
  }
  pb::InodeState& state = node->state;
  state.clear_contested_links();
  state.set_near_link(parts.contains(state.near_link()) ? state.near_link() : 0);
  state.set_far_links(state.far_links() - node->far_links.size());
  for (auto& [link, part] : parts) {
    const auto is_contested = [](const pb::Seat& seat) { return seat.outcome().is_contested(); };
    if (part.seats_size() > 1 || std::ranges::any_of(part.seats(), is_contested)) {
      state.add_contested_links(link);
    }
    if (state.near_link() == 0 || state.near_link() == link) {
      state.set_near_link(link);
      row->mutable_near_link()->Swap(&part);
    } else {
      state.set_far_links(state.far_links() + 1);
      node->far_links.erase(link);
      Write(RowKey(Row::kLink, {node->facts.ref.ino, link}), part.SerializeAsString());
    }
  }
  for (const uint64_t link : node->far_links) {
    Write(RowKey(Row::kLink, {node->facts.ref.ino, link}), {});
  }
}

void Workspace::Save(Node* node) {
  const InodeRef ref = node->facts.ref;
  pb::InodeRow row;
  LeaveToItem(node, &row);
  SaveLinks(node, &row);
  if (!node->facts.own.empty()) {
    row.mutable_own()->mutable_facts()->Swap(&node->facts.own);
  }
  pb::PartRow xattrs;
  xattrs.mutable_facts()->Swap(&node->facts.xattrs);
  node->state.set_has_xattrs(!xattrs.facts().empty());
  Write(RowKey(Row::kXattrs, {ref.ino}), xattrs.SerializeAsString());
  Write(RowKey(Row::kUndone, {ref.ino}), node->state.choice() > 0 ? "u" : "");
  if (node->state.ByteSizeLong() > 0 || row.has_own()) {
    row.mutable_state()->Swap(&node->state);
    row.set_home(ref.home);
  }
  Write(RowKey(Row::kInode, {ref.ino}), row.SerializeAsString());
}

void Workspace::Write(const Bytes& key, Bytes value) {
  const auto before = rows_before_.find(key);
  if (value != (before != rows_before_.end() ? ByteView(before->second) : ByteView())) {
    effects_.rows[key] = value.empty() ? std::nullopt : std::optional(std::move(value));
  }
}

Result<client::TreeEffects> Workspace::Finish() {
  for (auto& [ino, node] : nodes_) {
    if (node.is_changed) {
      Save(&node);
    }
  }
  for (const auto& [name, row] : slots_) {
    Write(RowKey(Row::kSlot, {name.first, name.second}), row.SerializeAsString());
  }
  for (const auto& [directory, row] : deferred_) {
    Write(RowKey(Row::kDeferred, {directory}), row.SerializeAsString());
    effects_.is_unfinished |= !row.groups().empty();
  }
  for (const auto& [ck, row] : notes_) {
    Write(RowKey(Row::kNote) + ck, row.SerializeAsString());
  }
  KVFS_RETURN_IF_ERROR(status_);
  effects_.items = std::move(items_);
  return std::move(effects_);
}

}  // namespace kvfs::fs::derive
