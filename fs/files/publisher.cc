#include "fs/files/publisher.h"

#include <algorithm>
#include <cassert>
#include <tuple>

#include "fs/model/appended_lines.h"
#include "fs/model/change_set.h"
#include "fs/model/conflict.h"
#include "fs/model/keys.h"
#include "fs/model/lineage.h"
#include "fs/model/look_again.h"
#include "fs/model/posix.h"
#include "fs/files/appends.h"
#include "fs/files/content_description.h"
#include "fs/files/lost_version.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {
namespace {

// Each lost race means that somebody else got on; more than this of them in a row is a bug.
constexpr int kMaxAttempts = 1000;

void Rewrite(const DatabaseFamily::Member& file, client::Commit* commit) {
  const Bytes pk = keys::DirectoryPk(file.inode.ref.home);
  const auto found = std::ranges::find(commit->txns, pk, &client::Txn::pk);
  client::Txn& txn = found != commit->txns.end() ? *found : commit->txns.emplace_back();
  txn.pk = pk;
  txn.asserts.push_back(AssertRecord(file.inode));
  txn.writes.push_back({.kind = client::Write::Kind::kPut,
                        .ck = keys::Inline(file.inode.ref.ino),
                        .value = file.content});
  txn.writes.push_back(PutRecord(file.inode));
}

}  // namespace

Task<Errno> Publisher::Load(FileState* state) {
  {
    std::lock_guard lock(state->mutex);
    if (state->loaded) {
      co_return state->gone ? Errno(ESTALE) : Errno();
    }
  }
  auto guard = co_await state->publishing.Lock();
  {
    std::lock_guard lock(state->mutex);
    if (state->loaded) {
      co_return state->gone ? Errno(ESTALE) : Errno();
    }
  }
  // Opening it has looked at the store.
  const Errno loaded = co_await Reload(state, Freshness::kRecent);
  co_return loaded;
}

Task<Errno> Publisher::Reload(FileState* state, Freshness freshness, Readers readers) {
  Errno reloaded = co_await TryReload(state, freshness, readers);
  for (int attempt = 1; reloaded == kRetry && attempt < kMaxAttempts; ++attempt) {
    reloaded = co_await TryReload(state, Freshness::kNow, readers);
  }
  co_return reloaded == kRetry ? Errno(EIO) : reloaded;
}

Task<bool> Publisher::AwaitReaders(FileState* state) {
  constexpr int64_t kPollMicros = 500;
  for (bool has_waited = false;; has_waited = true) {
    {
      const int64_t now = clock_->MonotonicMicros();
      const std::lock_guard lock(state->mutex);
      std::erase_if(state->readers, [now](const auto& reader) { return reader.second <= now; });
      if (state->readers.empty()) {
        co_return has_waited;
      }
    }
    co_await env::SleepFor(scheduler_, kPollMicros);
  }
}

Task<Errno> Publisher::TryReload(FileState* state, Freshness freshness, Readers readers) {
  // Both at once, so that they are of one version.
  std::vector<client::ItemKey> wanted;
  wanted.push_back(keys::RecordItem(state->ref));
  wanted.push_back({keys::DirectoryPk(state->ref.home), keys::Inline(state->ref.ino)});
  std::optional<std::vector<std::optional<client::Item>>> both;
  if (policy_.uses_remote_store && freshness == Freshness::kNow) {
    // It costs a round trip, so what a small file holds comes along; the record is known then.
    auto items = co_await client_->GetMany(wanted);
    if (!items.ok()) {
      co_return ToErrno(items.error());
    }
    both = std::move(*items);
    freshness = Freshness::kRecent;
  }
  // Where it cannot be resolved now, what its versions come to can be read, and not be written.
  auto inode = co_await LoadResolved(client_, conflicts_, state->ref, freshness);
  if (!inode.ok()) {
    co_return inode.error() == Errno(ENOENT) ? Errno(ESTALE) : inode.error();
  }
  {
    // Every change of the content changes the record too.
    std::lock_guard lock(state->mutex);
    state->is_ahead = false;
    state->is_reclaimed = false;
    if (state->loaded && state->inode.version == inode->version) {
      co_return Errno();
    }
  }
  if (!S_ISREG(inode->record.mode())) {
    co_return Errno(EINVAL);
  }
  const bool is_ahead = co_await IsAheadOf(state, &*inode);
  if (is_ahead) {
    co_return Errno();
  }
  auto content = ParseContent(inode->record, chunks_->geometry());
  if (!content.ok()) {
    co_return ToErrno(content.error());
  }
  std::shared_ptr<const Bytes> inline_bytes;
  bool is_same = false;
  {
    std::lock_guard lock(state->mutex);
    // Blocks of an overlay are replaced in place, so these say nothing.
    is_same =
        state->loaded && *state->content == *content && content->chunked && content->overlay == 0;
  }
  if (!content->chunked) {
    inline_bytes = std::make_shared<const Bytes>();
  }
  if (HasInlineBytes(inode->record) && !is_same) {
    if (!both.has_value()) {
      auto items = co_await GetItems(client_, std::move(wanted), freshness);
      if (!items.ok()) {
        co_return ToErrno(items.error());
      }
      both = std::move(*items);
    }
    const auto& [record, item] = std::tie((*both)[0], (*both)[1]);
    if (!record.has_value()) {
      co_return Errno(ESTALE);
    }
    if (record->version != inode->version) {
      co_return kRetry;
    }
    auto bytes = item.has_value() ? InlineBytesOf(inode->record, *item) : std::nullopt;
    if (!bytes.has_value()) {
      co_return Errno(EIO);
    }
    inline_bytes = std::make_shared<const Bytes>(std::move(*bytes));
  }
  // The caller's lock keeps the content as it is.
  const bool has_same_bytes = state->loaded && *content == *state->content &&
                              (content->chunked || *inline_bytes == *state->inline_bytes);
  if (readers == Readers::kAwait && state->loaded && !has_same_bytes) {
    const bool has_waited = co_await AwaitReaders(state);
    if (has_waited) {
      co_return kRetry;
    }
  }
  // A commit of this mount can have taken effect although it was reported as failed.
  const bool is_foreign = !has_same_bytes && static_cast<uint32_t>(RevisionOf(inode->record)) !=
                                                 static_cast<uint32_t>(client_->info().storage_epoch);
  const WriterRule rule = state->loaded && is_foreign ? RuleOf(*state) : WriterRule::kPosix;
  std::lock_guard lock(state->mutex);
  if (state->loaded) {
    NoteNextVersion(client_->Now(), inode->record, has_same_bytes, rule, state);
  }
  if (fence_ != nullptr && state->loaded) {
    fence_->NoteReload(*state, inode->record);
  }
  state->inode = std::move(*inode);
  if (!is_same) {
    state->content = std::make_shared<const Content>(std::move(*content));
    state->inline_bytes = std::move(inline_bytes);
    state->written_here = false;
    state->overlay.Forget();
    ++state->sequence;
    state->foreign_changes += state->loaded ? 1 : 0;
    RebaseAppends(state, *state, chunks_->geometry().chunk_bytes);
  }
  state->loaded = true;
  co_return Errno();
}

Task<bool> Publisher::IsAheadOf(FileState* state, const LoadedInode* read) {
  {
    std::lock_guard lock(state->mutex);
    const pb::Inode& own = state->inode.record;
    if (!state->loaded || (state->dirty.empty() && !state->written_here) ||
        read->record.content_conflicts() > own.content_conflicts() ||
        !Precedes(read->record, own)) {
      co_return false;
    }
  }
  // If all homes say so, the later one went with their power.
  const auto is_whole = co_await client_->IsWhole(keys::DirectoryPk(state->ref.home));
  if (is_whole.ok() && *is_whole) {
    const auto again = co_await LoadResolved(client_, conflicts_, state->ref, Freshness::kNow);
    if (again.ok() && again->version == read->version) {
      std::lock_guard lock(state->mutex);
      state->SetError(Errno(EIO));
      co_return false;
    }
  }
  std::lock_guard lock(state->mutex);
  state->is_ahead = true;
  co_return true;
}

client::WorkKey Publisher::FoldWork(InodeRef ref) const {
  const int64_t due_micros = clock_->WallNanos() / 1000 + fold_after_micros_;
  return keys::Work(keys::WorkKind::kFold, ref, due_micros / 1000);
}

Task<Errno> Publisher::Publish(FileState* state, const ContentChange* change,
                               PublishOptions options, std::function<void()> published) {
  return PublishTo(state, state, change, std::move(options), std::move(published));
}

Task<Errno> Publisher::PublishTo(FileState* state, FileState* owner, const ContentChange* change,
                                 PublishOptions options, std::function<void()> published) {
  if (state->inode.record.has_family()) {  // commits to the other members rewrite this record
    const Errno reloaded = co_await Reload(state, Freshness::kRecent);
    KVFS_CO_RETURN_IF_ERROR(reloaded);
  }
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    if (options.losses.value_or(state->losses) != state->losses) {
      co_return ESTALE;
    }
    if (state == owner && options.generation != nullptr && options.generation->lost != nullptr) {
      KVFS_CO_ASSIGN_OR_RETURN(FileState* const copy,
                               co_await CopyFor(state, options.generation->lost.get()));
      auto guard = co_await copy->publishing.Lock();
      std::function<void()> under_both = [state, &published] {
        std::lock_guard lock(state->mutex);
        published();
      };
      const Errno done = co_await PublishTo(copy, owner, change, options, under_both);
      if (on_copy_) {
        on_copy_(copy->ref.ino);
      }
      co_return done;
    }
    options.revives = false;
    if (options.of_writer && state->inode.record.nlink() == 0) {
      KVFS_CO_ASSIGN_OR_RETURN(options.revives, co_await PrepareRevival(state));
    }
    Snapshot base;
    {
      std::lock_guard lock(state->mutex);
      base = state->TakeSnapshot();
    }
    if (change != nullptr && base.content->NeedsTrim(chunks_->geometry())) {
      // What an earlier truncation has left goes first, so that it cannot come back.
      PublishOptions trim_options;
      trim_options.may_use_reserve = true;
      std::function<void()> no_action = [] {};
      const Errno trimmed = co_await Publish(state, nullptr, trim_options, no_action);
      if (!trimmed.ok()) {
        co_return trimmed;
      }
      continue;
    }
    // `state` may be a conflict copy, of another length.
    if (options.generation != nullptr && options.generation->appended_from.has_value()) {
      std::lock_guard lock(owner->mutex);
      RebaseAppends(owner, *state, chunks_->geometry().chunk_bytes);
    }
    if (state->inode.record.has_lines_to_join() && conflicts_ != nullptr) {
      // This machine's last lines may be in the other version, and the next must follow them.
      const Errno joined = co_await conflicts_->ResolveInode(state->ref);
      KVFS_CO_RETURN_IF_ERROR(joined);
      const Errno reloaded = co_await Reload(state);
      KVFS_CO_RETURN_IF_ERROR(reloaded);
      continue;
    }
    const ContentChange nothing;
    auto plan = co_await planner_->Plan(state, base, change != nullptr ? change : &nothing);
    if (!plan.ok() && plan.error() == Errno(ENOENT) && policy_.has_other_writers) {
      // Another mount may have replaced the content, and dropped its chunks.
      const Errno reloaded = co_await Reload(state);
      if (!reloaded.ok()) {
        co_return reloaded;
      }
      if (std::lock_guard lock(state->mutex); state->sequence != base.sequence) {
        continue;
      }
    }
    if (!plan.ok()) {
      co_return plan.error();
    }
    DatabaseFamily family(
        {client_, conflicts_, contents_, attempt == 0 ? Freshness::kRecent : Freshness::kNow});
    const Errno loaded =
        policy_.prepares_merges ? co_await LoadFamily(state, change, &family) : Errno();
    if (loaded == kRetry) {
      continue;
    }
    KVFS_CO_RETURN_IF_ERROR(loaded);
    if (fence_ != nullptr && options.of_writer) {
      const Errno admitted = co_await fence_->Admit(state->ref.ino);
      if (!admitted.ok()) {
        co_return admitted;
      }
    }
    const Errno done = co_await Commit(state, &*plan, &family, &options, &published);
    if (done == Errno(EAGAIN)) {
      continue;
    }
    co_return done;
  }
  co_return Errno(EIO);
}

WriterRule Publisher::RuleOf(const FileState& state) const {
  return RuleForRecord(rule_of_ ? rule_of_(state.ref) : WriterRule::kPosix, state.inode.record);
}

Task<FsResult<bool>> Publisher::PrepareRevival(FileState* state) {
  const pb::Inode& record = state->inode.record;
  assert(record.nlink() == 0);
  if (record.has_former_link()) {  // it has lost its name to an equal file, and is no longer equal
    co_return true;
  }
  const WriterRule rule = record.has_last_link() ? RuleOf(*state) : WriterRule::kPosix;
  if (rule == WriterRule::kPosix) {
    co_return false;
  }
  if (rule == WriterRule::kKeepWork) {
    // A machine that was offline has freed the chunks with the file, and the others follow it.
    const FsResult<bool> is_whole = co_await contents_->RenewReferences(state->ref, record);
    if (is_whole.ok() ? *is_whole : is_whole.error() != Errno(ENOENT)) {
      co_return is_whole;
    }
  }
  const std::lock_guard lock(state->mutex);
  DetachLoser(client_->Now(), /*takes_writes=*/false, state);
  co_return Errno(ESTALE);
}

Task<FsResult<FileState*>> Publisher::CopyFor(FileState* state, LostVersion* lost) {
  if (!lost->takes_writes || conflicts_ == nullptr) {
    co_return Errno(ESTALE);
  }
  if (lost->copy == nullptr) {
    const auto ref = co_await conflicts_->CopyOf(state->ref, lost->content);
    if (!ref.ok()) {
      co_return ref.error() == ENODATA ? Errno(ESTALE) : ref.error();
    }
    const auto copy = std::make_shared<FileState>(*ref, scheduler_);
    const Errno loaded = co_await Load(copy.get());
    KVFS_CO_RETURN_IF_ERROR(loaded);
    lost->copy = copy;
  }
  co_return lost->copy.get();
}

Task<Errno> Publisher::LoadFamily(FileState* state, const ContentChange* change,
                                  DatabaseFamily* family) {
  Bytes head;
  if (change != nullptr && change->data != nullptr &&
      change->data->Covers(0, sqlite::kMagicBytes)) {
    change->data->ForEach(0, sqlite::kMagicBytes, [&](uint64_t, ByteView run) { head += run; });
  }
  const Errno loaded = co_await family->Load(&state->inode.record, head);
  const auto ref = family->database();
  const FileTable::Pin database = ref.has_value() ? files_->Find(ref->ino) : FileTable::Pin();
  if (!loaded.ok() || !database) {
    co_return loaded;
  }
  // The fence must know of another side's write before this commit ties a journal to it.
  const auto guard = co_await database->publishing.Lock();
  co_return co_await Reload(database.get(), Freshness::kRecent);
}

void Publisher::StampContent(const PublishOptions& options, pb::Inode* record) const {
  const uint64_t session = client_->info().storage_epoch;
  if (options.of_writer) {
    record->clear_edition();
    const uint64_t appended =
        options.generation != nullptr ? PurelyAppended(*options.generation, record->size()) : 0;
    if (appended > 0 && policy_.prepares_merges) {
      const client::LocalReplica* const replica = client_->local_replica();
      const uint64_t machine = replica != nullptr ? replica->node_id() : session;
      if (client_->derives_tree()) {
        DescribeAppend(machine, options.generation->buffer, record);
      } else {
        appended_lines::Count(machine, appended, record);
      }
    } else {
      record->clear_appends();
    }
  }
  if (policy_.prepares_merges) {
    AddRevision(static_cast<uint32_t>(session), record);
    record->set_writer(machine_.substr(0, kMaxWriterBytes));
    record->set_names_writer(client_->derives_tree());
  }
}

client::Txn Publisher::AnnouncementOf(const FileState& state, writers::Stage stage) const {
  client::Txn txn;
  txn.pk = writers::Pk();
  txn.writes.push_back(writers::WriteOf({state.ref, client_->local_replica()->node_id(), stage,
                                         machine_.substr(0, kMaxWriterBytes)}));
  return txn;
}

writers::Stage Publisher::NextStage(FileState* state, const PublishOptions& options,
                                    const pb::Inode& record) const {
  using writers::Stage;
  const std::lock_guard lock(state->mutex);
  // A database flows as a family, and its readers wait for no close.
  if (state->handles.empty() || record.has_family() || record.nlink() == 0) {
    return Stage::kClosed;
  }
  if (!options.of_writer) {
    return state->stage;
  }
  const bool is_last = options.generation != nullptr && options.generation->is_last;
  return is_last ? Stage::kClosed : Stage::kOpen;
}

Task<Errno> Publisher::CloseWriter(FileState* state) {
  if (state->stage == writers::Stage::kClosed) {
    co_return Errno();
  }
  client::Commit commit;
  commit.may_use_reserve = true;
  commit.txns.push_back(AnnouncementOf(*state, writers::Stage::kClosed));
  const auto result = co_await client_->Submit(std::move(commit));
  if (result.status.ok()) {
    const std::lock_guard lock(state->mutex);
    state->stage = writers::Stage::kClosed;
  }
  co_return ToErrno(result.status);
}

// EAGAIN: the record has changed, and has been loaded: plan again.
Task<Errno> Publisher::Commit(FileState* state, ContentPlan* plan, DatabaseFamily* family,
                              const PublishOptions* options,
                              const std::function<void()>* published) {
  LoadedInode inode;
  {
    std::lock_guard lock(state->mutex);
    inode = state->inode;
  }
  StampContent(*options, &inode.record);
  StoreContent(plan->content, chunks_->geometry(), &inode.record);
  if (client_->derives_tree()) {
    co_await DescribeContent({planner_, contents_, chunks_->geometry()}, state, plan,
                             &inode.record);
  }
  client::Txn txn;
  if (options->revives && inode.record.nlink() == 0) {
    // The tree or the resolver finds it a name; `former_link` says that no entry is on its way.
    if (!inode.record.has_former_link()) {
      *inode.record.mutable_former_link() = inode.record.last_link();
    }
    inode.record.set_nlink(1);
    *inode.record.mutable_sole_link() = inode.record.former_link();
    if (!client_->derives_tree()) {
      txn.work_puts.push_back(
          LookAgainLine(state->ref, {inode.record.former_link()}, clock_->WallNanos() / 1'000'000));
    }
  }
  if (options->mtime) {
    const client::HybridTime set_at = client_->Now();
    SetTime(inode.record.mutable_mtime(), *options->mtime, set_at);
    SetTime(inode.record.mutable_ctime(), std::max(*options->mtime, GetTime(inode.record.ctime())),
            set_at);
  }
  for (const HeldAttributes& held : options->attributes) {
    ApplyHeld(held, client_->Now(), &inode.record);
  }
  const std::vector<DatabaseFamily::Member> others = family->Stamp(
      options->of_writer ? DatabaseFamily::Event::kWrite : DatabaseFamily::Event::kOther,
      &inode.record);
  if (!RecordFits(inode.record)) {
    co_return Errno(EIO);
  }
  if (inode.in_conflict) {
    co_return kUnresolved;
  }
  txn.pk = keys::DirectoryPk(state->ref.home);
  txn.asserts.push_back(AssertRecord(inode));
  txn.writes = std::move(plan->writes);
  if (policy_.prepares_merges && (plan->content.chunked || plan->content.size == 0)) {
    txn.writes.push_back({.kind = client::Write::Kind::kPut,
                          .ck = keys::Inline(state->ref.ino),
                          .value = ContentMark(inode.record) +
                                   (plan->inline_bytes ? *plan->inline_bytes : Bytes())});
  }
  txn.writes.push_back(PutRecord(inode));
  if (plan->is_fresh_overlay) {
    txn.work_puts.emplace_back(FoldWork(state->ref), Bytes());
  }
  client::Commit commit;
  commit.chunks = std::move(plan->puts);
  commit.txns.push_back(std::move(txn));
  for (const DatabaseFamily::Member& other : others) {
    Rewrite(other, &commit);
  }
  commit.drops = plan->drops;
  commit.sync = options->sync;
  commit.may_use_reserve = options->may_use_reserve;
  if (options->generation != nullptr) {
    commit.age_micros = clock_->MonotonicMicros() - options->generation->written_micros;
    commit.step = options->generation->step;
  }
  const writers::Stage stage =
      announces_writers() ? NextStage(state, *options, inode.record) : state->stage;
  if (stage != state->stage) {
    commit.txns.push_back(AnnouncementOf(*state, stage));
  }
  const bool is_synced = commit.sync;
  auto result = co_await client_->Submit(std::move(commit));
  if (result.status.ok()) {
    inode.version = result.versions[0];
    if (const uint64_t branch = BranchOf(result, client_); branch != 0) {
      // `publishing` keeps what was before as it is.
      co_await ancestors_.Keep(&state->inode.record, state->inline_bytes, &inode, branch);
    }
    std::lock_guard lock(state->mutex);
    state->stage = stage;
    Take(state, std::move(inode), plan);
    state->may_be_lost = policy_.uses_remote_store && !is_synced && !result.degraded;
    (*published)();
    co_return Errno();
  }
  if (result.status.code() != Code::kConflict) {
    // Unlike a positional write, an append cannot simply be repeated.
    if (options->generation != nullptr && options->generation->appended_from.has_value()) {
      options->generation->unconfirmed = RevisionOf(inode.record);
    }
    co_return ToErrno(result.status);
  }
  const Errno reloaded = co_await Reload(state);
  KVFS_CO_RETURN_IF_ERROR(reloaded);
  std::lock_guard lock(state->mutex);
  co_return state->is_ahead ? kUnresolved : Errno(EAGAIN);
}

void Publisher::Take(FileState* state, LoadedInode inode, ContentPlan* plan) {
  if (quotas_ != nullptr && inode.record.project() != 0 && inode.record.nlink() != 0) {
    quotas_->Note(inode.record.project(),
                  ChargeOf(AttrOf(inode.record)) - ChargeOf(AttrOf(state->inode.record)), 0);
  }
  const bool is_changed = !(*state->content == plan->content) || !plan->blocks.empty();
  state->written_here = true;
  state->own_twin.reset();
  state->inode = std::move(inode);
  if (!is_changed && plan->inline_bytes == state->inline_bytes) {
    return;
  }
  ++state->sequence;
  state->content = std::make_shared<const Content>(plan->content);
  state->inline_bytes = plan->inline_bytes;
  if (plan->is_fresh_overlay || plan->content.overlay == 0) {
    state->overlay.Reset();
  }
  for (const auto& [chunk, blocks] : plan->blocks) {
    state->overlay.Set(chunk, blocks);
  }
  state->overlay.Keep(plan->last_block, std::move(plan->last_block_bytes));
  for (const client::ChunkDrop& replaced : plan->drops) {
    chunks_->Evict(replaced.id);
  }
  for (auto& [id, bytes] : plan->remember) {
    chunks_->Remember(id, std::move(bytes));
  }
}

}  // namespace kvfs::fs
