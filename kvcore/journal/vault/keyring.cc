#include "kvcore/journal/vault/keyring.h"

#include <algorithm>
#include <cassert>
#include <ranges>
#include <utility>

#include "kvcore/journal/vault/crypto.h"

namespace kvfs::journal::vault {
namespace {

constexpr uint64_t kMaxUnreadBytes = 128U << 20;

std::string SecondCopyOf(const std::string& path) { return path + std::string(kCopySuffix); }

std::string WithoutCopySuffix(const std::string& name) {
  return name.substr(0, name.size() - (name.ends_with(kCopySuffix) ? kCopySuffix.size() : 0));
}

template <typename List, typename Value>
void AddOnce(List* list, Value value) {
  if (!std::ranges::contains(*list, value)) {
    list->Add(std::move(value));
  }
}

std::optional<env::NodeId> MemberWithKey(const Machines& machines, ByteView key) {
  for (const auto& [node, machine] : machines.members) {
    if (machine.key == key) {
      return node;
    }
  }
  return std::nullopt;
}

std::string LabelOf(const Machines& machines, env::NodeId node) {
  const std::string& name = machines.members.at(node).name;
  return name.empty() ? std::to_string(node) : name;
}

// The id ties a key to its writer's public key, so it stops counting when a node gets another.
Bytes KeyIdFor(ByteView secret, ByteView writer_key) {
  return Derive(secret, "key id", writer_key).substr(0, kKeyIdBytes);
}

bool IsByMember(const pb::Key& key, const Machines& machines) {
  const auto writer = machines.members.find(key.writer());
  return writer != machines.members.end() && key.id() == KeyIdFor(key.secret(), writer->second.key);
}

// A removed machine may have passed on a key that it had made up in another's name.
bool IsTrusted(const pb::Key& key, const Machines& machines) {
  const auto is_member = [&](env::NodeId node) { return machines.members.contains(node); };
  return IsByMember(key, machines) && std::ranges::all_of(key.relays(), is_member);
}

bool IsExpelled(const Bytes& public_key, const Machines& machines) {
  return std::ranges::contains(machines.removed_keys, public_key) ||
         std::ranges::contains(machines.read_only_keys | std::views::values, public_key);
}

void MergeKey(pb::Key key, env::NodeId sender, pb::Keyring* ring) {
  if (sender == key.writer()) {
    key.clear_relays();
  } else {
    AddOnce(key.mutable_relays(), sender);
  }
  const auto known = std::ranges::find(*ring->mutable_keys(), key.id(), &pb::Key::id);
  if (known == ring->mutable_keys()->end()) {
    *ring->add_keys() = std::move(key);
    return;
  }
  if (known->writer() == key.writer() && key.relays_size() < known->relays_size()) {
    known->Swap(&key);
  }
  for (const env::NodeId reader : key.readers()) {
    AddOnce(known->mutable_readers(), reader);
  }
}

}  // namespace

Status Keyring::Load() {
  KVFS_ASSIGN_OR_RETURN(state_, parts_.notes->Get<pb::Keyring>(Note::kKeyring));
  accepted_ = {state_.accepted().begin(), state_.accepted().end()};
  return Status::Ok();
}

Status Keyring::Found(Bytes phrase_key) {
  state_.set_phrase_key(std::move(phrase_key));
  return Save();
}

// ---- Reading ----

Task<Status> Keyring::Fetch(std::string path, uint64_t size) {
  uint64_t held = size;
  for (const Fetched& file : unread_ | std::views::values) {
    held += file.content.size();
  }
  if (held > kMaxUnreadBytes) {
    co_return Status::Corruption("the vault's directory keys/ is full of foreign files");
  }
  KVFS_CO_ASSIGN_OR_RETURN(std::optional<Bytes> content, co_await ReadCopy(path, path));
  if (!content.has_value()) {
    KVFS_CO_ASSIGN_OR_RETURN(content, co_await ReadCopy(path, SecondCopyOf(path)));
  }
  Fetched& file = unread_[path] = {.content = {}, .size = size, .opened = {}};
  if (content.has_value()) {
    file.opened = OpenKeysFile(*content, parts_.secret);
    file.content = std::move(*content);
  }
  co_return Status::Ok();
}

Task<Result<std::optional<Bytes>>> Keyring::ReadCopy(std::string path, std::string place) {
  const auto file = listed_.find(place);
  if (file == listed_.end()) {
    co_return std::optional<Bytes>();
  }
  Result<Bytes> content = co_await parts_.storage->Read(place, 0, file->second);
  if (content.status().code() == Code::kNotFound) {  // another machine is writing it again
    co_return std::optional<Bytes>();
  }
  KVFS_CO_RETURN_IF_ERROR(content.status());
  co_return PathOf(kKeysDirectory, *content) == path ? std::optional(std::move(*content))
                                                     : std::nullopt;
}

Task<Status> Keyring::ListFiles() {
  Result<std::vector<Listed>> listing = co_await parts_.storage->List(kKeysDirectory);
  if (listing.status().code() == Code::kNotFound) {
    listing = std::vector<Listed>();
  }
  KVFS_CO_RETURN_IF_ERROR(listing.status());
  listed_.clear();
  for (const Listed& file : *listing) {
    if (IsFileName(WithoutCopySuffix(file.name)) && file.size <= kMaxKeysBytes) {
      listed_[std::string(kKeysDirectory) + "/" + file.name] = file.size;
    }
  }
  co_return Status::Ok();
}

Task<Status> Keyring::Read() {
  const Status listed = co_await ListFiles();
  KVFS_CO_RETURN_IF_ERROR(listed);
  std::map<std::string, uint64_t> sizes;  // of the larger copy
  for (const auto& [place, size] : listed_) {
    uint64_t& larger = sizes[WithoutCopySuffix(place)];
    larger = std::max(larger, size);
  }
  std::erase_if(unread_, [&sizes](const auto& file) {
    const auto found = sizes.find(file.first);
    return found == sizes.end() || found->second != file.second.size || file.second.content.empty();
  });
  for (const auto& [path, size] : sizes) {
    if (!unread_.contains(path) && !std::ranges::contains(state_.read(), path)) {
      const Status fetched = co_await Fetch(path, size);
      KVFS_CO_RETURN_IF_ERROR(fetched);
    }
  }
  // One at a time, since each roster may admit or remove the sender of another file.
  while (true) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<Candidate> candidates, Candidates());
    if (candidates.empty()) {
      outsiders_ = FindOutsiders();
      const Status standing = CheckIsNotRemoved();
      is_excluded_ = !standing.ok();
      co_return standing;
    }
    KVFS_CO_ASSIGN_OR_RETURN(Candidate next, Choose(candidates));
    const Status taken = co_await Take(std::move(next));
    KVFS_CO_RETURN_IF_ERROR(taken);
  }
}

Result<std::vector<Keyring::Candidate>> Keyring::Candidates() const {
  KVFS_ASSIGN_OR_RETURN(const Machines now, machines());
  std::vector<Candidate> candidates;
  for (const auto& [path, file] : unread_) {
    if (!file.opened.has_value() || file.opened->keys.root_digest() != DigestOf(parts_.root)) {
      continue;
    }
    if (const auto sender = MemberWithKey(now, file.opened->sender); sender.has_value()) {
      candidates.push_back({path, *sender, &file.opened->keys});
    }
  }
  std::ranges::stable_sort(candidates, {}, [](const Candidate& one) { return one.keys->millis(); });
  return candidates;
}

// Neither the order of a listing nor a date, which a thief can choose, decides a removal.
Result<Keyring::Candidate> Keyring::Choose(const std::vector<Candidate>& candidates) const {
  KVFS_ASSIGN_OR_RETURN(const Machines now, machines());
  std::set<env::NodeId> contested;
  for (const Candidate& candidate : candidates) {
    std::vector<const pb::Roster*> rosters;
    for (const Candidate& other : candidates) {
      if (other.sender != candidate.sender) {
        rosters.push_back(&other.keys->roster());
      }
    }
    KVFS_ASSIGN_OR_RETURN(const Machines by_others, parts_.membership->With(rosters));
    if (MemberWithKey(by_others, now.members.at(candidate.sender).key).has_value()) {
      return candidate;
    }
    contested.insert(candidate.sender);
  }
  std::string names;
  for (const env::NodeId node : contested) {
    names += (names.empty() ? "" : " and ") + LabelOf(now, node);
  }
  return Status::Conflict(names + " have removed each other; name the one that is not yours " +
                          (parts_.self == 0 ? "with --distrust" : "to `kvfs remove`"));
}

Task<Status> Keyring::Take(Candidate file) {
  const pb::Keys& keys = *file.keys;
  const Status merged = co_await parts_.membership->Merge(keys.roster());
  KVFS_CO_RETURN_IF_ERROR(merged);
  if (!is_founded()) {  // never later, or a thief could have the keys wrapped for his own phrase
    state_.set_phrase_key(keys.phrase_key());
  }
  for (const pb::Key& key : keys.keys()) {
    MergeKey(key, file.sender, &state_);
  }
  for (const auto& [node, user] : keys.users()) {
    if (pb::User& known = (*state_.mutable_users())[node]; user.millis() > known.millis()) {
      known = user;
    }
  }
  for (const std::string& path : keys.accepted()) {
    if (accepted_.insert(path).second) {
      state_.add_accepted(path);
    }
  }
  for (const std::string& path : keys.earlier()) {
    AddOnce(state_.mutable_kept(), path);
  }
  for (const std::string& path : keys.ignored()) {
    AddOnce(state_.mutable_ignored(), path);
  }
  AddOnce(state_.mutable_kept(), file.path);
  ++version_;
  pb::Keyring next = state_;
  next.add_read(file.path);
  KVFS_CO_RETURN_IF_ERROR(
      parts_.notes->Apply({replication::WriteOf(parts_.notes->KeyOf(Note::kKeysFile, file.path),
                                                unread_.at(file.path).content),
                           parts_.notes->WriteOf(Note::kKeyring, {}, next)}));
  state_ = std::move(next);
  unread_.erase(file.path);
  co_return Status::Ok();
}

// Its later files would not count, so it must not report them as safe.
Status Keyring::CheckIsNotRemoved() const {
  KVFS_ASSIGN_OR_RETURN(const Machines now, machines());
  for (const auto& [path, file] : unread_) {
    if (!file.opened.has_value() || !file.opened->is_removal_notice) {
      continue;
    }
    const auto sender = MemberWithKey(now, file.opened->sender);
    // A member that knew this file has since addressed keys to this machine. Dates would not do,
    // because clocks differ.
    const bool is_undone = std::ranges::contains(state_.kept(), path);
    if (sender.has_value() && !is_undone) {
      return Status::Conflict(
          LabelOf(now, *sender) +
          " has removed this machine, its key or the machine that invited it, so its changes are "
          "not safe in the vault; `kvfs remove --undo` or `kvfs invite` there lets it in");
    }
  }
  return Status::Ok();
}

// A machine may have invited others before it heard of its removal. Only its files tell of them.
std::set<Bytes> Keyring::FindOutsiders() const {
  std::set<Bytes> outsiders;
  for (const Fetched& file : unread_ | std::views::values) {
    if (!file.opened.has_value() || file.opened->keys.root_digest() != DigestOf(parts_.root)) {
      continue;
    }
    outsiders.insert(file.opened->sender);
    const Result<Machines> claimed = parts_.membership->With({&file.opened->keys.roster()});
    if (!claimed.ok()) {
      continue;  // a non-member's malformed roster must not stop a visit
    }
    outsiders.insert_range(claimed->removed_keys);
    for (const Machine& machine : claimed->members | std::views::values) {
      outsiders.insert(machine.key);
    }
  }
  return outsiders;
}

bool Keyring::KeepsAnyOf(const std::vector<Listed>& keys_files) const {
  return std::ranges::any_of(keys_files, [this](const Listed& file) {
    return std::ranges::contains(state_.kept(),
                                 std::string(kKeysDirectory) + "/" + WithoutCopySuffix(file.name));
  });
}

std::optional<std::string> Keyring::FindStranger() const {
  for (const auto& [path, file] : unread_) {
    const bool is_vouched_for =
        std::ranges::contains(state_.kept(), path) || std::ranges::contains(state_.ignored(), path);
    if (!file.content.empty() && !file.opened.has_value() && !is_vouched_for) {
      return path;
    }
  }
  return std::nullopt;
}

// A recovery follows these files from the founder on, so it needs even those that this machine
// cannot open.
Task<Result<uint64_t>> Keyring::Restore() {
  uint64_t restored = std::exchange(altered_copies_, 0);
  for (const std::string& path : state_.kept()) {
    const Bytes key = parts_.notes->KeyOf(Note::kKeysFile, path);
    KVFS_CO_ASSIGN_OR_RETURN(std::optional<Bytes> copy,
                             replication::StoreItems(parts_.notes->store()).Read(key));
    const auto fetched = unread_.find(path);
    const bool is_torn = fetched != unread_.end() && fetched->second.content.empty();
    if (!copy.has_value()) {
      if (fetched != unread_.end() && !is_torn) {
        KVFS_CO_RETURN_IF_ERROR(
            parts_.notes->Apply({replication::WriteOf(key, fetched->second.content)}));
      }
      continue;
    }
    for (const std::string& place : {path, SecondCopyOf(path)}) {
      if (const auto file = listed_.find(place);
          file != listed_.end() && file->second == copy->size() && !is_torn) {
        continue;
      }
      const Status written = co_await parts_.storage->Replace(place, *copy);
      KVFS_CO_RETURN_IF_ERROR(written);
      listed_[place] = copy->size();
      restored += place == path ? 1 : 0;  // a new file has no second copy yet
    }
  }
  co_return restored;
}

Task<Status> Keyring::Verify() {
  for (const std::string& path : state_.kept()) {
    const std::string second = SecondCopyOf(path);
    KVFS_CO_ASSIGN_OR_RETURN(const auto first_content, co_await ReadCopy(path, path));
    KVFS_CO_ASSIGN_OR_RETURN(const auto second_content, co_await ReadCopy(path, second));
    if (!first_content.has_value()) {
      listed_.erase(path);
    }
    if (const auto file = listed_.find(second); file != listed_.end() && !second_content) {
      // A shorter one may still be arriving.
      altered_copies_ += first_content.has_value() && first_content->size() == file->second ? 1 : 0;
      listed_.erase(file);
    }
  }
  co_return Status::Ok();
}

Task<Status> Keyring::DeleteTorn(int64_t age_millis) {
  const int64_t now = parts_.clock->WallNanos() / 1'000'000;
  google::protobuf::Map<std::string, int64_t> staying;
  for (const auto& [path, file] : unread_) {
    if (!file.content.empty() || std::ranges::contains(state_.kept(), path)) {
      continue;
    }
    const int64_t since = state_.torn_millis().contains(path) ? state_.torn_millis().at(path) : now;
    if (now - since < age_millis) {  // it may still be arriving
      staying[path] = since;
      continue;
    }
    for (const std::string& place : {path, SecondCopyOf(path)}) {
      const Status deleted = co_await parts_.storage->Delete(place);
      KVFS_CO_RETURN_IF_ERROR(deleted);
    }
  }
  if (staying.empty() && state_.torn_millis().empty()) {
    co_return Status::Ok();
  }
  *state_.mutable_torn_millis() = staying;
  co_return Save();
}

// ---- Writing ----

std::vector<Bytes> Keyring::NoticeRecipients(const Machines& now) const {
  std::set<Bytes> recipients = outsiders_;
  recipients.insert_range(now.removed_keys);
  for (const auto& [node, public_key] : now.read_only_keys) {
    const auto has_read = [node](const pb::Key& key) {
      return std::ranges::contains(key.readers(), node);
    };
    if (std::ranges::any_of(state_.keys(), has_read)) {
      recipients.insert(public_key);
    }
  }
  for (const Machine& member : now.members | std::views::values) {
    recipients.erase(member.key);
  }
  return {recipients.begin(), recipients.end()};
}

Bytes Keyring::PublishedDigest(const pb::Roster& roster, const Machines& now) const {
  Bytes covered = roster.SerializeAsString();
  for (const Bytes& key : NoticeRecipients(now)) {
    covered += key;
  }
  // A member that cannot open a non-member's file waits to hear that it is ignored. Notices are
  // left out, or two machines that have removed each other would answer each other for ever.
  for (const auto& [path, file] : unread_) {
    if (file.opened.has_value() && !file.opened->is_removal_notice) {
      covered += path;
    }
  }
  return DigestOf(covered);
}

Result<bool> Keyring::IsPublished() const {
  KVFS_ASSIGN_OR_RETURN(const Machines now, machines());
  if (state_.own_roster_digest() != PublishedDigest(parts_.membership->Encode(), now)) {
    return false;
  }
  return std::ranges::all_of(state_.keys(), [&](const pb::Key& key) {
    return std::ranges::all_of(now.members | std::views::keys, [&](env::NodeId node) {
      return std::ranges::contains(key.readers(), node);
    });
  });
}

Task<Status> Keyring::Publish(FileKeys files, bool has_left) {
  assert(is_founded() && parts_.self != 0);
  pb::Keys keys;
  // The roster is read first: if it changes before the members are, the key counts as outdated.
  *keys.mutable_roster() = parts_.membership->Encode();
  KVFS_CO_ASSIGN_OR_RETURN(const Machines now, machines());
  pb::Keyring next = state_;
  Recipients recipients{.readers = {state_.phrase_key()}, .removed = NoticeRecipients(now)};
  next.set_own_roster_digest(PublishedDigest(keys.roster(), now));
  for (const auto& [unread_path, unread] : unread_) {
    if (unread.opened.has_value() && !MemberWithKey(now, unread.opened->sender).has_value()) {
      AddOnce(next.mutable_ignored(), unread_path);
    }
  }
  pb::Key* const own = next.add_keys();
  own->set_secret(DrawKey(parts_.random, parts_.secret, next.own_roster_digest()));
  own->set_id(KeyIdFor(own->secret(), PublicKeyOf(parts_.secret)));
  next.set_own_key_id(own->id());
  own->set_writer(parts_.self);
  own->set_verifier(VerifierOf(Derive(parts_.secret, "signature", own->id())));
  pb::User& user = (*next.mutable_users())[parts_.self];
  user.set_millis(std::max(user.millis() + 1, parts_.clock->WallNanos() / 1'000'000));
  user.set_has_left(has_left);

  for (const auto& [node, machine] : now.members) {
    recipients.readers.push_back(machine.key);
    for (pb::Key& key : *next.mutable_keys()) {
      AddOnce(key.mutable_readers(), node);
    }
  }
  for (const auto& [path, key_id] : files) {
    if (const pb::Key* const key = Find(key_id); key != nullptr && !IsTrusted(*key, now)) {
      keys.add_accepted(path);
    }
  }
  keys.set_root_digest(DigestOf(parts_.root));
  keys.set_phrase_key(state_.phrase_key());
  keys.set_millis(user.millis());
  *keys.mutable_keys() = next.keys();
  *keys.mutable_users() = next.users();
  *keys.mutable_earlier() = next.kept();
  *keys.mutable_ignored() = next.ignored();

  Bytes file = MakeKeysFile(keys, parts_.secret, recipients, parts_.random);
  const std::string path = PathOf(kKeysDirectory, file);
  const Status created = co_await parts_.storage->Create(path, file);
  KVFS_CO_RETURN_IF_ERROR(created);
  listed_[path] = file.size();
  next.add_kept(path);
  next.add_read(path);
  KVFS_CO_RETURN_IF_ERROR(parts_.notes->Apply(
      {replication::WriteOf(parts_.notes->KeyOf(Note::kKeysFile, path), std::move(file)),
       parts_.notes->WriteOf(Note::kKeyring, {}, next)}));
  state_ = std::move(next);
  ++version_;
  co_return Status::Ok();
}

WritingKey Keyring::writing_key() const {
  const pb::Key* const key = Find(state_.own_key_id());
  assert(key != nullptr && "a keys file precedes all others");
  return {*key, Derive(parts_.secret, "signature", key->id())};
}

// ---- Whose files count ----

const pb::Key* Keyring::Find(ByteView key_id) const {
  const auto key = std::ranges::find(state_.keys(), key_id, &pb::Key::id);
  return key == state_.keys().end() ? nullptr : &*key;
}

Result<const pb::Key*> Keyring::Accept(ByteView key_id, const std::string& path) const {
  KVFS_ASSIGN_OR_RETURN(const Machines now, machines());
  const pb::Key* const key = Find(key_id);
  const bool counts = key != nullptr && (IsTrusted(*key, now) || accepted_.contains(path));
  return counts ? key : nullptr;
}

Result<bool> Keyring::IsOfFormerMember(ByteView key_id) const {
  KVFS_ASSIGN_OR_RETURN(const Machines now, machines());
  if (const pb::Key* const known = Find(key_id); known != nullptr) {
    return !IsByMember(*known, now);
  }
  // Any other unknown key may be a new member's, whose invitation has yet to arrive.
  for (const Fetched& file : unread_ | std::views::values) {
    if (!file.opened.has_value() || !IsExpelled(file.opened->sender, now)) {
      continue;
    }
    for (const pb::Key& key : file.opened->keys.keys()) {
      if (key.id() == key_id && key.id() == KeyIdFor(key.secret(), file.opened->sender)) {
        return true;
      }
    }
  }
  return false;
}

Result<std::set<env::NodeId>> Keyring::Users() const {
  KVFS_ASSIGN_OR_RETURN(const Machines now, machines());
  std::set<env::NodeId> users;
  for (const auto& [node, user] : state_.users()) {
    if (!user.has_left() && now.members.contains(node)) {
      users.insert(node);
    }
  }
  return users;
}

}  // namespace kvfs::journal::vault
