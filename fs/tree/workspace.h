// Workspace: the rows and items that one record touches, decoded and changed in memory. It knows
// how they are stored (doc/formats/journal.md), and none of the rules.
//
// A failed read looks like a missing row, and Finish() reports it. Not thread-safe.
#pragma once

#include <map>
#include <optional>
#include <set>

#include "fs/tree/render.h"
#include "kvcore/api/tree_rules.h"

namespace kvfs::fs::derive {

using Seats = std::map<Bytes, pb::Seat>;  // by SeatId

// One inode. Of a file's links it always has the first and the contested ones.
struct Node {
  InodeFacts facts;
  pb::InodeState state;
  Seats seats;
  Seats seats_before;             // as they were loaded
  std::optional<InodeView> view;  // a cache, for the deriver
  std::set<ItemName> link_items;  // those that the loaded seats show
  uint64_t names_before = 0;
  bool has_items = false;  // it had a row, or has been rendered
  bool is_changed = false;

  std::set<uint64_t> known_links;  // that have been looked for
  std::set<uint64_t> far_links;    // those of them that have a row
};

class Workspace {
 public:
  explicit Workspace(client::TreeReader* tree) : tree_(tree) {}

  // The pointers that these return stay valid. What is not stored comes back empty.
  Node* Get(InodeRef ref);
  pb::SlotRow* GetSlot(Ino directory, Slot slot);
  Facts* GetNote(const Bytes& ck);
  pb::DeferredRow* GetDeferred(Ino directory);

  void LoadLink(Node* file, uint64_t link);
  void LoadFirstLink(Node* file);
  void LoadAllLinks(Node* file);
  std::map<Ino, Node>& nodes() { return nodes_; }

  // Returns the slots of a directory that have claims, or at most `limit` of them.
  std::vector<Slot> ClaimedSlots(Ino directory, size_t limit = SIZE_MAX);
  // These two ignore the changes in memory, and return at most `limit` in ascending order.
  std::vector<Slot> StoredSlots(Ino directory, uint64_t first, size_t limit);
  std::vector<Ino> StoredDeferred(size_t limit);
  // Returns the directories that do not have their first place.
  std::set<Ino> Undone();

  const std::optional<Bytes>& ItemBefore(const ItemName& name);
  const std::optional<Bytes>& Item(const ItemName& name);
  void SetItem(const ItemName& name, std::optional<Bytes> value);
  const std::map<ItemName, std::optional<Bytes>>& changed_items() const { return items_; }

  // See client::ContentChange.
  void NoteContents(InodeRef file, const std::vector<client::ChunkDrop>& released);
  // Returns the facts in a row, if it is the first one of an inode.
  static std::optional<InodeFacts> ParseInodeRow(ByteView key, ByteView value);

  void Fail(Status status);
  bool ok() const { return status_.ok(); }
  const Status& status() const { return status_; }
  Result<client::TreeEffects> Finish();

 private:
  template <typename Message>
  bool Read(const Bytes& key, Message* message);
  void AddPart(Node* node, pb::PartRow* part, Facts* facts);
  // Loads the links that have rows, in ascending order, until `is_done` says so.
  void LoadFarLinks(Node* file, const std::function<bool(uint64_t)>& is_done);
  void RestoreFromItem(const pb::Stamp& stamp, Node* file);
  void LeaveToItem(Node* file, pb::InodeRow* row);
  void SaveLinks(Node* node, pb::InodeRow* row);
  void Save(Node* node);
  // An empty value erases the row.
  void Write(const Bytes& key, Bytes value);

  client::TreeReader* const tree_;
  Status status_;
  std::map<Ino, Node> nodes_;
  std::map<Ino, pb::DeferredRow> deferred_;
  std::map<std::pair<Ino, Slot>, pb::SlotRow> slots_;
  std::map<Bytes, pb::PartRow> notes_;
  std::map<Bytes, Bytes> rows_before_;
  std::map<ItemName, std::optional<Bytes>> items_before_;
  std::map<ItemName, std::optional<Bytes>> items_;
  client::TreeEffects effects_;
};

}  // namespace kvfs::fs::derive
