#include "kvcore/journal/vault/visitor.h"

#include <algorithm>
#include <utility>

#include "kvcore/journal/vault/download.h"
#include "kvcore/journal/vault/reserve.h"
#include "kvcore/journal/vault/root.h"

namespace kvfs::journal::vault {
namespace {

Status CatchingUpError() {
  return Status::Busy("this machine has yet to catch up with the others");
}

}  // namespace

Visitor::Visitor(const Host* host, pb::Attachment attachment, std::unique_ptr<Storage> storage)
    : host_(host),
      attachment_(std::move(attachment)),
      place_(std::move(storage)),
      archive_({.self = host->shared.self(),
                .secret = Bytes(host->secret()),
                .root = attachment_.root(),
                .storage = &storage_,
                .membership = host->membership,
                .clock = host->shared.clock,
                .random = host->random},
               host->shared.journal->store(), host->shared.scheduler) {}

Status Visitor::Load() {
  KVFS_RETURN_IF_ERROR(archive_.keyring.Load());
  KVFS_RETURN_IF_ERROR(archive_.catalog.Load());
  KVFS_ASSIGN_OR_RETURN(upkeep_, archive_.notes.Get<pb::Upkeep>(Note::kUpkeep));
  return UpdateView();
}

// ---- The place ----

Task<Status> Visitor::MakeDirectories() {
  for (const std::string directory : {kKeysDirectory, kLogDirectory, kPacksDirectory}) {
    const Status made = co_await storage_.MakeDirectory(directory);
    KVFS_CO_RETURN_IF_ERROR(made);
  }
  co_return Status::Ok();
}

Task<Status> Visitor::CreateRoot() {
  const Status made = co_await storage_.MakeDirectory("");
  KVFS_CO_RETURN_IF_ERROR(made);
  co_return co_await storage_.Create(kRootPath, attachment_.root());
}

Task<Status> Visitor::CheckRootFile() {
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t lost,
                           co_await RestoreRoot(&storage_, &archive_.keyring, attachment_.root()));
  restored_files_ += lost;
  co_return Status::Ok();
}

// ---- Visits ----

Status Visitor::CheckMachine() const {
  const Shared& shared = host_->shared;
  if (attachment_.own_key().empty()) {
    return Status::InvalidArgument(
        "it gets no changes since `kvfs rebuild`; run `kvfs vault add` with its place to go on");
  }
  if (attachment_.own_key() != PublicKeyOf(host_->secret())) {
    return Status::InvalidArgument("this machine has another key now; remove the vault and add it");
  }
  if (shared.is_read_only()) {
    return ReadOnlyMachineError();
  }
  if (shared.caches()) {
    return ThinMachineError();
  }
  if ((shared.mode() != Mode::kLocal && !upkeep_.is_copying_tree()) || shared.awaits_bases()) {
    return CatchingUpError();
  }
  return Status::Ok();
}

Task<Status> Visitor::Attach() {
  const Status read = co_await archive_.keyring.Read();
  KVFS_CO_RETURN_IF_ERROR(read);
  if (!archive_.keyring.is_founded()) {
    co_return Status::InvalidArgument(
        "the vault there belongs to another folder, or its machines do not know this one yet. In "
        "that case run `kvfs sync` on one of them while this one is connected. To get files back "
        "from it, run `kvfs recover`");
  }
  co_return Status::Ok();
}

Task<Result<bool>> Visitor::ExchangeKeys(Depth depth) {
  Keyring& keyring = archive_.keyring;
  Status status = co_await keyring.Read();
  KVFS_CO_RETURN_IF_ERROR(status);
  // These files are small, and one altered byte in them can make the whole vault unrecoverable.
  if (depth >= Depth::kList) {
    status = co_await keyring.Verify();
    KVFS_CO_RETURN_IF_ERROR(status);
    status = co_await keyring.DeleteTorn(kDayMillis);
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t restored, co_await keyring.Restore());
  restored_files_ += restored;
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_published, keyring.IsPublished());
  if (!is_published) {
    status = co_await keyring.Publish(archive_.catalog.file_keys(), /*has_left=*/false);
    KVFS_CO_RETURN_IF_ERROR(status);
    const Result<uint64_t> copied = co_await keyring.Restore();
    KVFS_CO_RETURN_IF_ERROR(copied.status());
  }
  co_return !is_published || restored > 0;
}

Status Visitor::MarkDamaged() {
  for (const std::string& path : archive_.reader.TakeDamaged()) {
    KVFS_RETURN_IF_ERROR(archive_.catalog.MarkDamaged(path));
  }
  return Status::Ok();
}

Task<Status> Visitor::Look(Depth* depth) {
  Status status = co_await CheckRootFile();
  KVFS_CO_RETURN_IF_ERROR(status);
  if (*depth >= Depth::kList) {
    status = co_await MakeDirectories();
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool has_written_keys, co_await ExchangeKeys(*depth));
  if (has_written_keys) {
    *depth = std::max(*depth, Depth::kList);
  }
  status = co_await archive_.catalog.Refresh(/*lists_packs=*/*depth >= Depth::kWrite);
  KVFS_CO_RETURN_IF_ERROR(status);
  if (*depth >= Depth::kCheck) {
    status = co_await tidier_.Check();
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  KVFS_CO_RETURN_IF_ERROR(MarkDamaged());
  co_return UpdateView();
}

Task<Status> Visitor::Exchange(Depth depth) {
  if (host_->shared.mode() == Mode::kLocal) {
    upkeep_.clear_is_copying_tree();
    has_supplied_tree_ = false;
  }
  KVFS_CO_RETURN_IF_ERROR(CheckMachine());
  Status status = co_await Look(&depth);
  KVFS_CO_RETURN_IF_ERROR(status);
  Download download(host_, &archive_, &contents_, &upkeep_);
  KVFS_CO_ASSIGN_OR_RETURN(const Download::Outcome received, co_await download.Run());
  if (upkeep_.is_copying_tree()) {
    has_supplied_tree_ = received.has_all && !received.readable.chain.empty();
    host_->shared.changed->Notify();
    co_return received.obstacle.ok() ? CatchingUpError() : received.obstacle;
  }
  // Only a machine with all that a recovery would return can tell which files that needs.
  tidier_.Prepare(RetentionNow(), /*may_free=*/received.has_all);
  if (depth == Depth::kTidy) {
    status = co_await tidier_.DeleteStranded(&received.readable);
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  KVFS_CO_RETURN_IF_ERROR(MarkDamaged());
  KVFS_CO_RETURN_IF_ERROR(UpdateView());
  KVFS_CO_ASSIGN_OR_RETURN(is_deferring_, LeavesUploadToPeer());
  is_deferring_ = is_deferring_ && depth < Depth::kList;
  if (!is_deferring_) {
    status = co_await Write(depth);
  }
  env::KeepWorst(&status, received.obstacle);
  co_return status;
}

// Connected machines have the same records, so the first of them uploads.
Result<bool> Visitor::LeavesUploadToPeer() {
  constexpr int64_t kMaxDeferralMicros = 600'000'000;  // the peer may not reach the vault
  const Shared& shared = host_->shared;
  KVFS_ASSIGN_OR_RETURN(const std::set<env::NodeId> users, archive_.keyring.Users());
  const bool has_peer = std::ranges::any_of(users, [&](env::NodeId node) {
    return node < shared.self() && shared.progress->IsReachable(node);
  });
  if (!has_peer || CoversAll(contents_.records, shared.journal->extent().applied)) {
    deferring_since_.reset();
    return false;
  }
  if (!deferring_since_.has_value() || deferred_at_ != contents_.records) {
    deferring_since_ = shared.Now();
    deferred_at_ = contents_.records;
  }
  return shared.Now() - *deferring_since_ < kMaxDeferralMicros;
}

Task<Status> Visitor::Upload(Urge urge, Room room) {
  constexpr uint64_t kLeastPackBytes = 256U << 10;
  const Files& files = archive_.catalog.files();
  const std::optional<uint64_t> free_bytes = co_await storage_.FreeBytes();
  tidier_.SetFreeBytes(free_bytes);
  uint64_t pack_bytes = host_->options.pack_bytes;
  if (free_bytes.has_value()) {
    const uint64_t share = (StoredBytes(files) / kLeastPacks) + (*free_bytes / kLeastPacks);
    pack_bytes = std::min(pack_bytes, std::max(share, kLeastPackBytes));
  }
  contents_ = Summarize(files);
  const Contents held =
      room == Room::kAmple ? Summarize(files, {.rule = Selection::Rule::kTwice}) : contents_;
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_checkpoint,
                           co_await tidier_.PlanCheckpoint(&contents_, &held, urge, &upkeep_));
  if (room != Room::kAmple && !is_checkpoint) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto awaited, tidier_.Awaited(contents_, Retention()));
    if (!awaited.contains(host_->shared.self())) {
      co_return Status::NoSpace("the reserve is only for uploads that lead to freeing");
    }
  }
  Uploader uploader(
      host_, &archive_, &chunks_, &contents_,
      {is_checkpoint, room, held.records, upkeep_.keep(), tidier_.retention(), pack_bytes});
  const Result<uint64_t> incomplete_files = co_await uploader.Run();
  if (incomplete_files.ok()) {
    incomplete_files_ = *incomplete_files;
  } else if (incomplete_files.status().code() == Code::kNoSpace) {
    // Or each later upload would have to copy the live chunks of those files.
    KVFS_CO_RETURN_IF_ERROR(tidier_.CancelPlan());
  }
  co_return incomplete_files.status();
}

Task<Visitor::Written> Visitor::UploadAll(Urge urge) {
  Status ample = co_await Upload(urge, Room::kAmple);
  if (ample.code() == Code::kNoSpace && tidier_.has_planned_copies()) {
    ample = co_await Upload(Urge::kSparing, Room::kAmple);
  }
  if (ample.code() != Code::kNoSpace) {
    co_return Written{.status = ample, .has_uploaded = ample.ok()};
  }
  const Status tight = co_await Upload(Urge::kFull, Room::kReserve);
  co_return Written{.status = tight.code() == Code::kNoSpace ? ample : tight,
                    .has_uploaded = tight.ok(),
                    .is_full = true};
}

Task<Visitor::Written> Visitor::UploadAsFits(bool is_eager, Status fullness) {
  Written written{.status = fullness, .is_full = true};
  bool tries_all = fullness.ok();
  if (!tries_all) {  // a part of the new content would only take the room that compacting needs
    const Result<Tidier::Need> need = co_await tidier_.MeasureNeed();
    const std::optional<uint64_t> free_bytes = co_await storage_.FreeBytes();
    tries_all = !is_eager || !need.ok() || need->lacking_bytes <= free_bytes.value_or(UINT64_MAX);
  }
  if (tries_all) {
    const Urge first_urge = is_eager ? Urge::kEager : Urge::kUsual;
    written = co_await UploadAll(fullness.ok() ? first_urge : Urge::kSparing);
  }
  if (written.status.code() != Code::kNoSpace) {
    co_return written;
  }
  const Result<Tidier::Need> need = co_await tidier_.MeasureNeed();
  if (!need.ok()) {
    co_return Written{.status = need.status()};
  }
  const std::optional<uint64_t> free_bytes = co_await storage_.FreeBytes();
  const uint64_t needed = need->live_bytes + need->lacking_bytes;
  const uint64_t stored = StoredBytes(archive_.catalog.files());
  written.can_fit = needed <= stored || needed - stored <= free_bytes.value_or(UINT64_MAX);
  if (!written.can_fit) {
    written.status = written.status.Annotate(
        "the folder is too large for the place, even without earlier states");
  }
  // The new content may fit only once the old has gone. Until then the latest state lacks files,
  // so the user must have asked for it.
  if (is_eager && written.can_fit) {
    Status compacted = co_await storage_.Delete(kReservePath);
    if (compacted.ok()) {
      compacted = co_await Upload(Urge::kCompacting, Room::kNoNewContent);
    }
    written.has_uploaded = compacted.ok();
    if (!compacted.ok() && compacted.code() != Code::kNoSpace) {
      written.status = compacted;
    }
  }
  co_return written;
}

Task<Result<bool>> Visitor::Free(bool is_eager, bool gives_up_states) {
  const Status deleted = co_await tidier_.DeleteTorn();
  KVFS_CO_RETURN_IF_ERROR(deleted);
  bool has_freed = false;
  for (bool has_more = true; has_more; has_freed |= has_more) {
    contents_ = Summarize(archive_.catalog.files());
    KVFS_CO_ASSIGN_OR_RETURN(has_more, co_await tidier_.DeleteRetired(
                                           &contents_, tidier_.retention(), is_eager, &upkeep_));
  }
  if (gives_up_states && !has_freed) {
    const Retention shorter = tidier_.Shortened(contents_, is_eager);
    KVFS_CO_ASSIGN_OR_RETURN(
        has_freed, co_await tidier_.DeleteRetired(&contents_, shorter, is_eager, &upkeep_));
    contents_ = Summarize(archive_.catalog.files());
  }
  co_return has_freed;
}

Task<Status> Visitor::Write(Depth depth) {
  const bool is_eager = depth == Depth::kTidy;
  Status fullness;
  for (bool is_first = true;; is_first = false) {
    Written written = co_await UploadAsFits(is_eager, fullness);
    fullness = written.status;
    if (!written.status.ok() && written.status.code() != Code::kNoSpace) {
      co_return written.status;  // a full vault is still tidied
    }
    if (archive_.catalog.has_losses()) {  // a retired file may now have the only copy of a chunk
      upkeep_.clear_waited_micros();
    }
    contents_ = Summarize(archive_.catalog.files());
    KVFS_CO_RETURN_IF_ERROR(tidier_.CountWaits(contents_, written.has_uploaded, &upkeep_));
    if (depth < Depth::kList) {  // the replacements of retired files must have been seen just now
      co_return written.status;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const bool has_freed,
                             co_await Free(is_eager, written.is_full && written.can_fit));
    // A second round also frees what has waited for an earlier checkpoint's files to go.
    if (has_freed && (written.is_full || (is_eager && is_first))) {
      continue;
    }
    const Status renewed = co_await tidier_.RenewReserve(&contents_, written.status.ok());
    env::KeepWorst(&written.status, renewed);
    co_return written.status;
  }
}

Task<Status> Visitor::Visit(Depth depth) {
  storage_.SetBypassesCache(depth >= Depth::kCheck);
  Status status = co_await Exchange(depth);
  storage_.SetBypassesCache(false);
  // A machine that removes this one's inviter can send no notice if it has never heard of this one.
  if (const auto stranger = archive_.keyring.FindStranger(); status.ok() && stranger.has_value()) {
    status = Status::Conflict(*stranger +
                              " is from a machine that does not know this one, so a recovery may "
                              "ignore this one's changes; run `kvfs sync` on another machine");
  }
  const uint64_t setbacks = archive_.catalog.setbacks();
  env::KeepWorst(&status, MarkDamaged());
  if (archive_.catalog.setbacks() != setbacks) {  // the next attempt repairs it
    status = Status::Busy("a file of the vault was altered");
  }
  archive_.reader.DropWindows();
  if (const uint64_t lost = archive_.catalog.TakeLosses() + std::exchange(restored_files_, 0)) {
    upkeep_.set_lost_files(upkeep_.lost_files() + lost);
    upkeep_.set_lost_millis(archive_.NowMillis());
    upkeep_.clear_waited_micros();  // what was uploaded again needs its day too
  }
  if (status.ok()) {
    upkeep_.set_visit_millis(archive_.NowMillis());
  }
  env::KeepWorst(&status, UpdateView());
  env::KeepWorst(&status, archive_.notes.Put(Note::kUpkeep, {}, upkeep_));
  co_return status;
}

Task<Status> Visitor::Leave() {
  Status status = co_await CheckRootFile();
  KVFS_CO_RETURN_IF_ERROR(status);
  status = co_await archive_.keyring.Read();
  KVFS_CO_RETURN_IF_ERROR(status);
  co_return co_await archive_.keyring.Publish(archive_.catalog.file_keys(), /*has_left=*/true);
}

// ---- What others see ----

void Visitor::SetKeep(int64_t millis) {
  const std::lock_guard lock(mutex_);
  wanted_keep_millis_ = millis;
}

void Visitor::FollowKeep() {
  pb::Keep& keep = *upkeep_.mutable_keep();
  for (const auto& [node, path] : contents_.latest) {
    const pb::Keep& reported = archive_.catalog.files().at(path).batch().keep();
    if (reported.set_millis() > keep.set_millis()) {
      keep = reported;
    }
  }
  const std::lock_guard lock(mutex_);
  if (const std::optional<int64_t> wanted = std::exchange(wanted_keep_millis_, std::nullopt)) {
    keep.set_millis(*wanted);
    keep.set_set_millis(std::max(keep.set_millis() + 1, archive_.NowMillis()));
  }
}

int64_t Visitor::keep_millis() const {
  return upkeep_.keep().set_millis() == 0 ? kDefaultKeepMillis : upkeep_.keep().millis();
}

Retention Visitor::RetentionNow() const {
  return Retention::For(keep_millis(), archive_.NowMillis(), host_->options.utc_offset_millis);
}

Status Visitor::UpdateView() {
  const Files& files = archive_.catalog.files();
  contents_ = Summarize(files);
  FollowKeep();
  TakeReports(*host_, files, contents_);
  KVFS_ASSIGN_OR_RETURN(std::set<env::NodeId> users, archive_.keyring.Users());
  KVFS_ASSIGN_OR_RETURN(const std::set<env::NodeId> awaited,
                        tidier_.Awaited(contents_, RetentionNow()));
  KVFS_ASSIGN_OR_RETURN(Machines machines, archive_.keyring.machines());
  admin::VaultStatus status;
  status.set_place(attachment_.place());
  status.set_last_visit_millis(upkeep_.visit_millis());
  status.set_has_tree(!contents_.chain.empty());
  status.set_incomplete_files(incomplete_files_);
  status.set_lost_files(upkeep_.lost_files());
  status.set_lost_millis(upkeep_.lost_millis());
  status.set_keep_millis(keep_millis());
  const auto earliest = std::ranges::find_if(contents_.batches, [&](const std::string& path) {
    return IsCheckpoint(files.at(path).batch());
  });
  if (earliest != contents_.batches.end()) {
    status.set_reach_millis(files.at(*earliest).millis());
  }
  status.set_stored_bytes(StoredBytes(files));
  for (const auto& [path, file] : files) {
    status.set_retired_bytes(status.retired_bytes() + (file.is_retired() ? file.size() : 0));
  }
  for (const env::NodeId node : users) {
    admin::VaultStatus::Machine* const machine = status.add_machines();
    machine->set_node_id(node);
    machine->set_name(machines.members[node].name);
    machine->set_delays_freeing(awaited.contains(node));
    if (node == host_->shared.self()) {
      machine->set_last_visit_millis(upkeep_.visit_millis());
    } else if (const auto latest = contents_.latest.find(node); latest != contents_.latest.end()) {
      machine->set_last_visit_millis(files.at(latest->second).millis());
    }
  }
  users.erase(host_->shared.self());
  // An excluded machine cannot tell which of the records a recovery would take.
  Frontier records = archive_.keyring.is_excluded() ? Frontier() : contents_.records;
  const std::lock_guard lock(mutex_);
  view_ = {std::move(status), std::move(records), std::move(users), is_deferring_};
  return Status::Ok();
}

Visitor::View Visitor::view() const {
  const std::lock_guard lock(mutex_);
  return view_;
}

std::optional<Frontier> Visitor::Dispensable() const {
  // Beyond this a checkpoint is the smaller evil, as for a disk that stays in a drawer.
  constexpr uint64_t kMaxKeptRecords = 200'000;
  const std::optional<Frontier> checked = chunks_.checked();
  std::optional<Frontier> dispensable = checked;
  if (const std::lock_guard lock(mutex_); view_.status.has_tree()) {
    dispensable = checked.has_value() ? Meet(*checked, view_.records) : view_.records;
  }
  if (dispensable.has_value() &&
      Distance(host_->shared.progress->Own(Stage::kFloor), *dispensable) > kMaxKeptRecords) {
    return std::nullopt;
  }
  return dispensable;
}

}  // namespace kvfs::journal::vault
