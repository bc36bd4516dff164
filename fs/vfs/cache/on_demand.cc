#include "fs/vfs/cache/on_demand.h"

#include <algorithm>

#include "fs/meta/model/keys.h"
#include "kvcore/client/api/local_replica.h"

namespace kvfs::fs {
namespace {

void RemovePins(const std::vector<pb::Pin>& removed, pb::Pins* pins) {
  auto* const all = pins->mutable_pins();
  const auto is_removed = [&](const pb::Pin& pin) {
    return std::ranges::any_of(removed, std::bind_front(IsSamePin, std::cref(pin)));
  };
  all->erase(std::remove_if(all->begin(), all->end(), is_removed), all->end());
}

}  // namespace

bool IsSamePin(const pb::Pin& a, const pb::Pin& b) {
  return a.ino() == b.ino() || (a.parent() == b.parent() && a.name() == b.name());
}

OnDemand::OnDemand(Parts parts)
    : parts_(std::move(parts)),
      cache_(parts_.client->local_replica()->cache()),
      pins_(cache_, parts_.env.scheduler),
      prefetcher_(parts_.client, parts_.env, parts_.jobs, &pins_),
      policy_{.is_pinned =
                  [this](client::ContentCache::File file) {
                    return pins_.Covers({file.ino, file.home});
                  },
              .on_commit = std::bind_front(&OnDemand::OnCommit, this)} {}

Task<Status> OnDemand::Start() {
  KVFS_CO_RETURN_IF_ERROR(pins_.Load());
  co_await cache_->SetPolicy(&policy_);
  RunUpkeep();
  co_return Status::Ok();
}

Task<void> OnDemand::Stop() {
  co_await cache_->SetPolicy(nullptr);
  co_await prefetcher_.Stop();
}

void OnDemand::RunUpkeep() {
  if (cache_->is_on()) {
    prefetcher_.Resume();
  } else {
    pins_.ForgetDirectories();  // a full machine does not follow their moves
  }
}

void OnDemand::OnOpen(Ino ino) {
  if (cache_->is_on()) {
    cache_->Touch(ino);
  }
}

void OnDemand::OnItem(Ino home, ByteView ck, std::optional<ByteView> value) {
  if (const std::optional<Ino> ino = keys::ParseInode(ck); ino.has_value() && value.has_value()) {
    const Result<pb::Inode> record = DecodeInode(*value);
    if (record.ok() && HasChunks(*record) &&
        (record->content().tree_depth() > 0 || !pins_.empty())) {
      prefetcher_.Check({*ino, home});
    }
  } else if (!keys::ParseDentry(ck).has_value() || pins_.empty()) {
    return;
  } else if (!value.has_value()) {
    cache_->Reconsider();
  } else if (const Result<pb::Dentry> entry = DecodeDentry(*value);
             entry.ok() && entry->ino() == entry->home()) {
    pins_.ForgetDirectories();
    prefetcher_.Check({entry->ino(), entry->home()});
  }
}

void OnDemand::OnCommit(const client::Commit& commit) {
  if (pins_.empty()) {
    return;
  }
  for (const client::Txn& txn : commit.txns) {
    const std::optional<Ino> home = keys::HomeOfPk(txn.pk);
    for (size_t i = 0; home.has_value() && i < txn.writes.size(); ++i) {
      const client::Write& write = txn.writes[i];
      OnItem(*home, write.ck,
             write.kind == client::Write::Kind::kPut ? std::optional<ByteView>(write.value)
                                                     : std::nullopt);
    }
  }
}

void OnDemand::OnChanges(const std::vector<client::Change>& changes) {
  if (!cache_->is_on()) {
    return;
  }
  for (const client::Change& change : changes) {
    const std::optional<Ino> home = change.pk.empty() ? kRootIno : keys::HomeOfPk(change.pk);
    if (home.has_value() && change.cks.empty()) {
      pins_.ForgetDirectories();
      prefetcher_.CheckBornIn(*home);
    }
    for (size_t i = 0; home.has_value() && i < change.values.size(); ++i) {
      OnItem(*home, change.cks[i], change.values[i]);
    }
  }
}

Task<Result<OnDemand::Presence>> OnDemand::PresenceOf(std::vector<InodeRef> roots) {
  Presence presence;
  const FileVisitor count = [&](const std::vector<LoadedInode>* files) -> Task<Status> {
    for (const LoadedInode& file : *files) {
      presence.bytes += file.record.size();
      if (HasChunks(file.record)) {
        KVFS_CO_ASSIGN_OR_RETURN(const uint64_t absent, co_await AbsentBytes(parts_.client, &file));
        KVFS_CO_ASSIGN_OR_RETURN(const uint64_t unsent,
                                 cache_->UnsentBytesOf({file.ref.home, file.ref.ino}));
        presence.absent_bytes += absent;
        presence.unsent_bytes += unsent;
      }
    }
    co_return Status::Ok();
  };
  if (roots.size() == 1) {
    KVFS_CO_ASSIGN_OR_RETURN(presence.is_pinned, co_await pins_.Covers(roots[0]));
  }
  const Status counted = co_await VisitFiles(parts_.client, std::move(roots), &count, &stop_);
  KVFS_CO_RETURN_IF_ERROR(counted);
  co_return presence;
}

Task<Result<Bytes>> OnDemand::Describe(InodeRef ref) {
  if (ref.ino == ref.home) {  // reading an attribute must not walk a tree
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_pinned, co_await pins_.Covers(ref));
    co_return Bytes(is_pinned ? "directory,pinned" : "directory");
  }
  const std::vector<InodeRef> roots(1, ref);
  KVFS_CO_ASSIGN_OR_RETURN(const Presence presence, co_await PresenceOf(roots));
  Bytes words = presence.absent_bytes == 0               ? "all"
                : presence.absent_bytes < presence.bytes ? "part"
                                                         : "none";
  words += presence.is_pinned ? ",pinned" : "";
  words += presence.unsent_bytes > 0 ? ",unsent" : "";
  co_return words;
}

Task<Status> OnDemand::Pin(std::vector<pb::Pin> pins) {
  const std::function<void(pb::Pins*)> add = [&](pb::Pins* all) {
    RemovePins(pins, all);
    all->mutable_pins()->Add(pins.begin(), pins.end());
  };
  const Status saved = co_await pins_.Update(add);
  prefetcher_.Hurry();
  co_return saved;
}

Task<Status> OnDemand::Unpin(std::vector<pb::Pin> pins) {
  const std::function<void(pb::Pins*)> remove = [&](pb::Pins* all) { RemovePins(pins, all); };
  const Status saved = co_await pins_.Update(remove);
  prefetcher_.Hurry();  // it may be failing for what is no longer wanted
  co_return saved;
}

Task<Result<uint64_t>> OnDemand::Evict(std::vector<InodeRef> roots) {
  uint64_t evicted = 0;
  const FileVisitor evict = [&](const std::vector<LoadedInode>* files) -> Task<Status> {
    std::vector<client::ContentCache::File> unused;
    for (const LoadedInode& file : *files) {
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_pinned, co_await pins_.Covers(file.ref));
      if (HasChunks(file.record) && !is_pinned && !parts_.is_dirty(file.ref.ino)) {
        unused.push_back({file.ref.home, file.ref.ino});
      }
    }
    KVFS_CO_ASSIGN_OR_RETURN(const uint64_t bytes, co_await cache_->Evict(unused));
    evicted += bytes;
    for (size_t i = 0; bytes > 0 && i < unused.size(); ++i) {
      co_await parts_.drop_pages(unused[i].ino);  // so that the next read caches the file again
    }
    co_return Status::Ok();
  };
  const Status visited = co_await VisitFiles(parts_.client, std::move(roots), &evict, &stop_);
  KVFS_CO_RETURN_IF_ERROR(visited);
  co_return evicted;
}

}  // namespace kvfs::fs
