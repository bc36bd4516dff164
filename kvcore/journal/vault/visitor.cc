#include "kvcore/journal/vault/visitor.h"

#include <algorithm>
#include <utility>

#include "kvcore/journal/vault/download.h"
#include "kvcore/journal/vault/uploader.h"

namespace kvfs::journal::vault {

Visitor::Visitor(const Host* host, pb::Attachment attachment, std::unique_ptr<Storage> storage)
    : host_(host),
      attachment_(std::move(attachment)),
      storage_(std::move(storage)),
      archive_({.self = host->shared.self(),
                .secret = Bytes(host->secret()),
                .root = attachment_.root(),
                .storage = storage_.get(),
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
    const Status made = co_await storage_->MakeDirectory(directory);
    KVFS_CO_RETURN_IF_ERROR(made);
  }
  co_return Status::Ok();
}

Task<Status> Visitor::CreateRoot() {
  const Status made = co_await storage_->MakeDirectory("");
  KVFS_CO_RETURN_IF_ERROR(made);
  co_return co_await storage_->Create(kRootPath, attachment_.root());
}

Task<Status> Visitor::CheckRootFile() {
  const Result<Bytes> root = co_await storage_->Read(kRootPath, 0, kMaxRootBytes);
  if (root.ok() && *root == attachment_.root()) {
    co_return Status::Ok();
  }
  if (root.ok() && CheckRoot(*root).code() != Code::kCorruption) {
    co_return Status::InvalidArgument("the place now holds another vault");
  }
  if (root.status().code() != Code::kNotFound) {
    KVFS_CO_RETURN_IF_ERROR(root.status());
  }
  // The mount point of a disk that is not plugged in must not fill, and another vault whose root is
  // damaged must not be taken over.
  const Result<std::vector<Listed>> keys = co_await storage_->List(kKeysDirectory);
  if (keys.status().code() != Code::kNotFound) {
    KVFS_CO_RETURN_IF_ERROR(keys.status());
  }
  const bool has_keys = keys.ok() && !keys->empty();
  const bool is_ours = has_keys ? archive_.keyring.KeepsAnyOf(*keys) : root.ok();
  if (!is_ours) {
    co_return Status::Unavailable(
        "the vault is not there; plug in its disk, or run `kvfs vault add` to fill the place anew");
  }
  const Status deleted = co_await storage_->Delete(kRootPath);
  KVFS_CO_RETURN_IF_ERROR(deleted);
  ++restored_files_;
  co_return co_await storage_->Create(kRootPath, attachment_.root());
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
  if (shared.mode() != Mode::kLocal || shared.awaits_bases()) {
    return Status::Busy("this machine has yet to catch up with the others");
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
  }
  co_return !is_published || restored > 0;
}

Status Visitor::MarkDamaged() {
  for (const std::string& path : archive_.reader.TakeDamaged()) {
    KVFS_RETURN_IF_ERROR(archive_.catalog.MarkDamaged(path));
  }
  return Status::Ok();
}

Task<Status> Visitor::Exchange(Depth depth) {
  KVFS_CO_RETURN_IF_ERROR(CheckMachine());
  Status status = co_await CheckRootFile();
  KVFS_CO_RETURN_IF_ERROR(status);
  if (depth >= Depth::kList) {
    status = co_await MakeDirectories();
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool has_written_keys, co_await ExchangeKeys(depth));
  if (has_written_keys) {
    depth = std::max(depth, Depth::kList);
  }
  if (depth >= Depth::kLook) {
    status = co_await archive_.catalog.Refresh(/*lists_packs=*/depth >= Depth::kList);
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  if (depth >= Depth::kCheck) {
    status = co_await tidier_.Check();
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  KVFS_CO_RETURN_IF_ERROR(MarkDamaged());
  KVFS_CO_RETURN_IF_ERROR(UpdateView());
  status = co_await Download(host_, &archive_, &contents_);
  KVFS_CO_RETURN_IF_ERROR(status);
  KVFS_CO_ASSIGN_OR_RETURN(is_deferring_, LeavesUploadToPeer());
  is_deferring_ = is_deferring_ && depth < Depth::kList;
  if (is_deferring_) {
    co_return Status::Ok();
  }
  co_return co_await Write(depth);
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

Task<Status> Visitor::Upload(bool is_checkpoint, bool uses_reserve) {
  Uploader uploader(host_, &archive_, &chunks_, &contents_, is_checkpoint, uses_reserve);
  const Result<uint64_t> incomplete_files = co_await uploader.Run();
  if (incomplete_files.ok()) {
    incomplete_files_ = *incomplete_files;
  } else if (incomplete_files.status().code() == Code::kNoSpace) {
    // Or each later upload would have to copy the live chunks of those files.
    KVFS_CO_RETURN_IF_ERROR(tidier_.CancelPlan());
  }
  co_return incomplete_files.status();
}

Task<Status> Visitor::UploadToFullVault(Status no_space) {
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_checkpoint,
                           co_await tidier_.PlanCheckpoint(&contents_, Urge::kFull, &upkeep_));
  KVFS_CO_ASSIGN_OR_RETURN(const std::set<env::NodeId> awaited, tidier_.Awaited(contents_));
  if (!is_checkpoint && !awaited.contains(host_->shared.self())) {
    co_return no_space;
  }
  co_return co_await Upload(is_checkpoint, /*uses_reserve=*/true);
}

Task<Status> Visitor::Write(Depth depth) {
  const bool is_eager = depth == Depth::kTidy;
  const Urge urge = is_eager ? Urge::kEager : Urge::kUsual;
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_checkpoint,
                           co_await tidier_.PlanCheckpoint(&contents_, urge, &upkeep_));
  Status uploaded = co_await Upload(is_checkpoint, /*uses_reserve=*/false);
  if (uploaded.code() == Code::kNoSpace) {
    uploaded = co_await UploadToFullVault(uploaded);
  }
  if (!uploaded.ok() && uploaded.code() != Code::kNoSpace) {  // a full vault is still tidied
    co_return uploaded;
  }
  if (archive_.catalog.has_losses()) {  // a retired file may now have the only copy of a chunk
    upkeep_.clear_waited_micros();
  }
  contents_ = Summarize(archive_.catalog.files());
  KVFS_CO_RETURN_IF_ERROR(tidier_.CountWaits(contents_, uploaded.ok(), &upkeep_));
  if (depth < Depth::kList) {  // the replacements of retired files must have been seen just now
    co_return uploaded;
  }
  Status tidied = co_await tidier_.Delete(&contents_, is_eager, &upkeep_);
  if (tidied.ok()) {
    contents_ = Summarize(archive_.catalog.files());
    tidied = co_await tidier_.RenewReserve(&contents_, /*may_grow=*/uploaded.ok());
  }
  env::KeepWorst(&uploaded, tidied);
  co_return uploaded;
}

Task<Status> Visitor::Visit(Depth depth) {
  Status status = co_await Exchange(depth);
  // The second run frees what waited for an earlier checkpoint's files to go.
  if (status.ok() && depth == Depth::kTidy) {
    KVFS_CO_RETURN_IF_ERROR(UpdateView());
    status = co_await Write(depth);
  }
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
  env::KeepWorst(&status, archive_.notes.Put(Note::kUpkeep, {}, upkeep_));
  env::KeepWorst(&status, UpdateView());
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

Status Visitor::UpdateView() {
  const Files& files = archive_.catalog.files();
  contents_ = Summarize(files);
  TakeReports(*host_, files, contents_);
  KVFS_ASSIGN_OR_RETURN(std::set<env::NodeId> users, archive_.keyring.Users());
  KVFS_ASSIGN_OR_RETURN(const std::set<env::NodeId> awaited, tidier_.Awaited(contents_));
  KVFS_ASSIGN_OR_RETURN(Machines machines, archive_.keyring.machines());
  admin::VaultStatus status;
  status.set_place(attachment_.place());
  status.set_last_visit_millis(upkeep_.visit_millis());
  status.set_has_tree(!contents_.chain.empty());
  status.set_incomplete_files(incomplete_files_);
  status.set_lost_files(upkeep_.lost_files());
  status.set_lost_millis(upkeep_.lost_millis());
  for (const auto& [path, file] : files) {
    status.set_stored_bytes(status.stored_bytes() + file.size());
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
