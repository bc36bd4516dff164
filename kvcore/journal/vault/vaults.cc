#include "kvcore/journal/vault/vaults.h"

#include <algorithm>
#include <utility>

#include "kvcore/journal/vault/phrase.h"
#include "kvcore/journal/vault/root.h"

namespace kvfs::journal::vault {
namespace {

constexpr env::JobKind kVaultJob{"vault", "sync with a vault"};

// Fails if the vault is still at its place. A place that is out of reach may be gone for good.
Task<Status> CheckHasMoved(const Host* host, pb::Attachment former) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto storage, host->options.open(former.place()));
  const Result<Bytes> root = co_await ReadRoot(storage.get());
  if (root.ok() && *root == former.root()) {
    co_return Status::InvalidArgument(
        "that is a copy of the vault " + former.place() +
        ", and a machine can use only one of the two. For a second vault, name a new directory. To "
        "move this one, first run `kvfs vault remove " +
        former.place() + "` on each machine");
  }
  co_return Status::Ok();
}

// `status` warns only of some codes. An unplugged disk is normal, until it has been away for long.
Status AsShownOnBoard(const Status& failure, int64_t last_visit_millis, int64_t now_millis) {
  constexpr int64_t kLongestAbsenceMillis = 7 * kDayMillis;
  switch (failure.code()) {
    case Code::kInvalidArgument:  // these two never pass by themselves
    case Code::kConflict:
    case Code::kOutcomeUnknown:  // the place has stopped answering
      return Status::IoError(failure.message());
    default:
      break;
  }
  const bool is_overdue = last_visit_millis != 0 && failure.code() != Code::kNoSpace &&
                          now_millis - last_visit_millis > kLongestAbsenceMillis;
  return is_overdue
             ? Status::IoError("no visit has succeeded for over a week: " + failure.message())
             : failure;
}

// A place that does not answer must hold up neither the command nor the end of the mount.
Task<bool> LeaveInTime(Visitor* visitor, const Shared* shared) {
  constexpr int64_t kLeaveMicros = 8'000'000;
  env::Signal ended(shared->clock, shared->scheduler);
  const auto watch = [&]() -> Task<void> {
    if (const bool has_timed_out = co_await ended.Sleep(kLeaveMicros); has_timed_out) {
      visitor->archive()->storage->SetSuspended(true);
    }
  };
  Task<void> watching = watch();
  const Status left = co_await visitor->Leave();
  ended.Close();
  co_await watching;
  co_return left.ok();
}

}  // namespace

// ---- Life cycle ----

Result<std::unique_ptr<Visitor>> Vaults::NewVisitor(pb::Attachment attachment) const {
  KVFS_ASSIGN_OR_RETURN(auto storage, host_.options.open(attachment.place()));
  auto visitor = std::make_unique<Visitor>(&host_, std::move(attachment), std::move(storage));
  KVFS_RETURN_IF_ERROR(visitor->Load());
  return visitor;
}

Status Vaults::Load() {
  if (!host_.options.open || host_.membership == nullptr) {
    return Status::Ok();
  }
  const Bytes prefix = AttachmentKey({});
  const auto rows = host_.shared.journal->store()->Scan(prefix, replication::PrefixEnd(prefix));
  for (; rows->Valid(); rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(auto attachment, ParseMessage<pb::Attachment>(Bytes(rows->value())));
    KVFS_ASSIGN_OR_RETURN(auto visitor, NewVisitor(std::move(attachment)));
    Adopt(std::move(visitor));
  }
  return rows->status();
}

void Vaults::Adopt(std::unique_ptr<Visitor> visitor) {
  const auto loop = std::make_shared<VisitLoop>(&host_, std::move(visitor), [this] {
    ReportFailures();
    host_.shared.changed->Notify();  // the pruner may have waited for the upload
  });
  const std::lock_guard lock(mutex_);
  loops_.push_back(loop);
  loop->SetPaused(is_paused_);
  if (is_started_) {
    loop->Start();
  }
}

Task<void> Vaults::Dismiss(Loop loop) {
  co_await loop->Stop();
  const std::lock_guard lock(mutex_);
  std::erase(loops_, loop);
}

void Vaults::Start() {
  const std::lock_guard lock(mutex_);
  is_started_ = true;
  for (const Loop& loop : loops_) {
    loop->Start();
  }
}

Task<void> Vaults::Close() {
  const auto guard = co_await changing_.Lock();
  for (const Loop& loop : loops()) {
    co_await loop->Stop();
  }
}

void Vaults::SetPaused(bool is_paused) {
  const std::lock_guard lock(mutex_);
  is_paused_ = is_paused;
  for (const Loop& loop : loops_) {
    loop->SetPaused(is_paused);
  }
}

std::vector<Vaults::Loop> Vaults::loops() const {
  const std::lock_guard lock(mutex_);
  return loops_;
}

Vaults::Loop Vaults::FindLoop(const std::string& place) const {
  for (const Loop& loop : loops()) {
    if (loop->visitor()->attachment().place() == place) {
      return loop;
    }
  }
  return nullptr;
}

void Vaults::ReportFailures() const {
  Status worst;
  for (const Loop& loop : loops()) {
    if (const Status failure = loop->failure(); !failure.ok()) {
      Visitor* const visitor = loop->visitor();
      const Status shown = AsShownOnBoard(failure, visitor->view().status.last_visit_millis(),
                                          visitor->archive()->NowMillis());
      env::KeepWorst(&worst, shown.Annotate(visitor->attachment().place()));
    }
  }
  env::Job(host_.shared.jobs, kVaultJob).Report(worst, kRetryJobMicros);
}

// ---- Commands ----

Task<Status> Vaults::Record(Bytes vault_id, std::optional<Bytes> attachment) {
  constexpr size_t kNotesPerBatch = 1024;
  replication::LocalStore* const store = host_.shared.journal->store();
  const Notes notes(store, vault_id);
  const bool erases = !attachment.has_value();
  KVFS_CO_RETURN_IF_ERROR(
      notes.Apply({replication::WriteOf(AttachmentKey(vault_id), std::move(attachment))}));
  // From the last kind to the first, so that no file outlasts its entries in the index.
  for (const Note note :
       {Note::kUpkeep, Note::kKeyring, Note::kKeysFile, Note::kFile, Note::kChunk}) {
    const auto rows = notes.Scan(note);
    while (erases && rows->Valid()) {
      std::vector<replication::StoreWrite> writes;
      for (; rows->Valid() && writes.size() < kNotesPerBatch; rows->Next()) {
        writes.push_back(replication::WriteOf(Bytes(rows->key()), std::nullopt));
      }
      KVFS_CO_RETURN_IF_ERROR(notes.Apply(std::move(writes)));
    }
    KVFS_CO_RETURN_IF_ERROR(rows->status());
  }
  co_return co_await store->Sync(store->LastPosition());
}

Task<Status> Vaults::Create(pb::Attachment attachment, Bytes phrase_secret) {
  attachment.set_root(
      MakeRoot(phrase_secret, {host_.shared.self(), attachment.own_key()}, host_.random));
  const Bytes id = VaultIdOf(attachment.root());
  KVFS_CO_ASSIGN_OR_RETURN(auto visitor, NewVisitor(attachment));
  KVFS_CO_RETURN_IF_ERROR(
      visitor->archive()->keyring.Found(PublicKeyOf(ReadingSecretOf(phrase_secret))));
  // First, or a kill could leave a root that no machine knows.
  Status status = co_await Record(id, attachment.SerializeAsString());
  KVFS_CO_RETURN_IF_ERROR(status);
  status = co_await visitor->CreateRoot();
  if (status.ok()) {
    Adopt(std::move(visitor));
    co_return status;
  }
  if (status.code() == Code::kNoSpace) {
    const Status deleted = co_await visitor->archive()->storage->Delete(kRootPath);
    env::KeepWorst(&status, deleted);
  }
  const Status erased = co_await Record(id, std::nullopt);
  env::KeepWorst(&status, erased);
  co_return status;
}

Task<Status> Vaults::Attach(pb::Attachment attachment) {
  KVFS_CO_RETURN_IF_ERROR(CheckRoot(attachment.root()));
  const Bytes id = VaultIdOf(attachment.root());
  // First, so that a failure leaves the vault's present loop as it is.
  KVFS_CO_ASSIGN_OR_RETURN(auto visitor, NewVisitor(attachment));
  if (!visitor->archive()->keyring.is_founded()) {
    const Status attached = co_await visitor->Attach();
    KVFS_CO_RETURN_IF_ERROR(attached);
  }
  // The vault may have moved. One machine must not use it twice, or it would report for both.
  for (const Loop& loop : loops()) {
    const pb::Attachment& former = loop->visitor()->attachment();
    if (former.root() != attachment.root()) {
      continue;
    }
    if (former.place() != attachment.place()) {
      const Status moved = co_await CheckHasMoved(&host_, former);
      KVFS_CO_RETURN_IF_ERROR(moved);
    }
    co_await Dismiss(loop);
  }
  KVFS_CO_ASSIGN_OR_RETURN(visitor, NewVisitor(attachment));  // with the loop's last notes
  const Status recorded = co_await Record(id, attachment.SerializeAsString());
  KVFS_CO_RETURN_IF_ERROR(recorded);
  Adopt(std::move(visitor));
  co_return Status::Ok();
}

Task<Status> Vaults::Add(std::string place, Bytes phrase_secret,
                         std::optional<int64_t> keep_millis) {
  const auto guard = co_await changing_.Lock();
  const Status added = co_await AddPlace(place, std::move(phrase_secret));
  if (added.ok() && keep_millis.has_value()) {
    const Loop loop = FindLoop(place);
    loop->visitor()->SetKeep(*keep_millis);
    loop->Request(Depth::kList);
  }
  co_return added;
}

Task<Status> Vaults::AddPlace(std::string place, Bytes phrase_secret) {
  if (!host_.options.open || host_.membership == nullptr) {
    co_return Status::InvalidArgument("a vault needs a local-first mount with keys");
  }
  if (host_.shared.is_read_only()) {
    co_return ReadOnlyMachineError();
  }
  if (host_.shared.caches()) {
    co_return ThinMachineError();
  }
  if (const std::lock_guard lock(mutex_); is_paused_ || host_.shared.is_closing()) {
    co_return Status::Unavailable("sync is paused; run `kvfs resume` first");
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto storage, host_.options.open(place));
  const Result<Bytes> root = co_await ReadRoot(storage.get());
  if (root.status().code() != Code::kNotFound) {
    KVFS_CO_RETURN_IF_ERROR(root.status());
  }
  const Loop known = FindLoop(place);
  if (known != nullptr && known->visitor()->attachment().own_key().empty()) {
    if (!root.ok() || *root != known->visitor()->attachment().root()) {
      co_return Status::NotFound(
          "the vault is not there; plug in its disk, or run `kvfs vault remove` first");
    }
  } else if (known != nullptr) {
    if (!root.ok()) {
      const Status created = co_await known->visitor()->CreateRoot();
      KVFS_CO_RETURN_IF_ERROR(created);
    } else if (*root != known->visitor()->attachment().root() &&
               CheckRoot(*root).code() != Code::kCorruption) {  // the visit repairs a damaged root
      co_return Status::InvalidArgument(
          "the place now holds another vault; to use that one, first run `kvfs vault remove " +
          place + "`");
    }
    known->Request(Depth::kList);
    co_return Status::Ok();
  }
  pb::Attachment attachment;
  attachment.set_place(place);
  attachment.set_own_key(PublicKeyOf(host_.secret()));
  if (root.ok() && phrase_secret.empty()) {
    attachment.set_root(*root);
    co_return co_await Attach(std::move(attachment));
  }
  if (root.ok() || phrase_secret.size() != kPhraseSecretBytes) {
    co_return Status::Conflict("the place has changed meanwhile; run the command again");
  }
  co_return co_await Create(std::move(attachment), std::move(phrase_secret));
}

Task<Result<bool>> Vaults::Remove(std::string place) {
  const auto guard = co_await changing_.Lock();
  const Loop loop = FindLoop(place);
  if (loop == nullptr) {
    co_return Status::NotFound("this folder has no such vault; `kvfs status` lists them");
  }
  co_await Dismiss(loop);
  ReportFailures();
  // First: a machine that has said that it leaves must not write again.
  const Status erased =
      co_await Record(VaultIdOf(loop->visitor()->attachment().root()), std::nullopt);
  KVFS_CO_RETURN_IF_ERROR(erased);
  if (loop->visitor()->view().users.empty()) {
    co_return !loop->visitor()->attachment().own_key().empty();  // else they are unknown
  }
  {
    const std::lock_guard lock(mutex_);
    loop->visitor()->archive()->storage->SetSuspended(is_paused_);
  }
  const bool has_left = co_await LeaveInTime(loop->visitor(), &host_.shared);
  const Status cleaned =
      co_await Record(VaultIdOf(loop->visitor()->attachment().root()), std::nullopt);
  KVFS_CO_RETURN_IF_ERROR(cleaned);
  co_return has_left;
}

void Vaults::Request(Depth depth) {
  for (const Loop& loop : loops()) {
    loop->Request(depth);
  }
}

std::vector<admin::VaultStatus> Vaults::Describe() const {
  std::vector<admin::VaultStatus> all;
  for (const Loop& loop : loops()) {
    all.push_back(loop->Describe());
  }
  return all;
}

pb::Attachments Vaults::attachments() const {
  pb::Attachments all;
  for (const Loop& loop : loops()) {
    *all.add_attachments() = loop->visitor()->attachment();
  }
  return all;
}

// ---- For the journal ----

bool Vaults::HasSuppliedTree() const {
  return std::ranges::any_of(loops(),
                             [](const Loop& loop) { return loop->visitor()->has_supplied_tree(); });
}

void Vaults::Touch(const std::vector<client::ChunkRef>& files) {
  for (const Loop& loop : loops()) {
    loop->visitor()->chunks()->Touch(files);
  }
}

Frontier Vaults::Dispensable(Frontier records) const {
  for (const Loop& loop : loops()) {
    if (const std::optional<Frontier> limit = loop->visitor()->Dispensable()) {
      records = Meet(records, *limit);
    }
  }
  return records;
}

Task<Result<Bytes>> Vaults::ReadChunk(Bytes id) {
  Status worst;
  for (const Loop& loop : loops()) {
    Result<Bytes> data = co_await loop->visitor()->archive()->reader.ReadChunk(id);
    if (data.ok()) {
      co_return data;
    }
    if (data.status().code() != Code::kNotFound && data.status().code() != Code::kCorruption) {
      env::KeepWorst(&worst, data.status());
    }
  }
  co_return worst.ok() ? Status::NotFound("no vault has the chunk") : worst;
}

}  // namespace kvfs::journal::vault
