#include "fs/admin/cluster_check.h"

#include <algorithm>
#include <optional>
#include <set>

#include "fs/files/conflict_content.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs {
namespace {

constexpr uint64_t kCheckCacheBytes = 1U << 20;
constexpr uint32_t kEntriesPerPage = 256;
constexpr size_t kConcurrentChunks = 32;

uint64_t Fingerprint(const client::ChunkId& id, const client::ChunkRef& ref) {
  Bytes bytes(AsBytes(id));
  for (const uint64_t part : {ref.home, ref.ino, uint64_t{ref.level}, ref.position}) {
    PutFixed64(&bytes, part);
  }
  return std::hash<Bytes>()(bytes);
}

class ContentCheck {
 public:
  ContentCheck(client::Client* client, ConflictContent* contents, bool repairs, FsckReport* report)
      : client_(client), contents_(contents), repairs_(repairs), report_(report) {}

  Task<Errno> Run() {
    co_await ListReferences();
    pending_.emplace_back(RootOf(client_).ino, "");
    while (!pending_.empty()) {
      const auto [directory, path] = std::move(pending_.back());
      pending_.pop_back();
      ItemPages pages(client_, keys::DirectoryPk(directory), keys::DentryPrefix(),
                      keys::DentryEnd(), kEntriesPerPage);
      while (pages.HasMore()) {
        const auto entries = co_await pages.Next();
        if (!entries.ok()) {
          co_return entries.error();
        }
        const Errno checked = co_await CheckEntries(&*entries, path);
        if (!checked.ok()) {
          co_return checked;
        }
      }
    }
    co_return co_await RecheckReferences();
  }

 private:
  // What does not decode or dangles has been reported by the walk over the names.
  Task<Errno> CheckEntries(const std::vector<client::Item>* entries, std::string path) {
    std::vector<InodeRef> files;
    std::vector<std::string> paths;
    for (const client::Item& entry : *entries) {
      const auto dentry = DecodeDentry(entry.value());
      const auto parts = keys::ParseDentry(entry.ck);
      if (!dentry.ok() || !parts) {
        continue;
      }
      std::string below = path + "/" + Bytes(parts->name);
      if (dentry->ino() != dentry->home()) {
        files.push_back({.ino = dentry->ino(), .home = dentry->home()});
        paths.push_back(std::move(below));
      } else if (seen_.insert(dentry->ino()).second) {
        pending_.emplace_back(dentry->ino(), std::move(below));
      }
    }
    const auto inodes = co_await LoadInodes(client_, std::move(files));
    if (!inodes.ok()) {
      co_return inodes.error() == Errno(EIO) ? Errno() : inodes.error();
    }
    for (size_t i = 0; i < paths.size(); ++i) {
      if (const auto& inode = (*inodes)[i]; inode && HasChunks(inode->record)) {
        const Errno checked = co_await CheckFile(&*inode, paths[i]);
        if (!checked.ok()) {
          co_return checked;
        }
      }
    }
    co_return 0;
  }

  Task<Errno> CheckFile(const LoadedInode* file, std::string path) {
    const auto places = co_await contents_->PlacesOf(&file->record);
    if (!places.ok() && places.error() != Errno(ENOENT) && places.error() != Errno(EIO)) {
      co_return places.error();
    }
    FsResult<bool> is_present = false;
    if (places.ok()) {
      is_present = co_await ArePresent(&*places);
    }
    if (!is_present.ok()) {
      co_return is_present.error();
    }
    if (*is_present) {
      if (!AreReferenced(file->ref, *places)) {
        unreferenced_.emplace_back(*file, std::move(path));
      }
      co_return 0;
    }
    const bool is_current = co_await IsCurrent(file);
    if (is_current) {
      report_->problems.push_back({.kind = FsckProblem::Kind::kMissingContent,
                                   .inode = file->ref,
                                   .directory = file->ref.home,
                                   .where = std::move(path),
                                   .text = "no reachable node has all of its content; restore it"});
    }
    co_return 0;
  }

  // A file that was written during the walk is missing from the first list, but not from a second.
  Task<Errno> RecheckReferences() {
    if (!unreferenced_.empty()) {
      const Errno skipped = co_await SkipFilesWithReferenceJobs();
      KVFS_CO_RETURN_IF_ERROR(skipped);
      co_await ListReferences();
    }
    for (auto& [file, path] : unreferenced_) {
      const auto places = co_await contents_->PlacesOf(&file.record);
      const bool is_current = co_await IsCurrent(&file);
      if (!places.ok() || !is_current || AreReferenced(file.ref, *places)) {
        continue;
      }
      FsckProblem problem{
          .kind = FsckProblem::Kind::kMissingReference,
          .inode = file.ref,
          .directory = file.ref.home,
          .where = std::move(path),
          .text = "it has no reference to one of its chunks, which could be deleted"};
      if (repairs_) {
        const auto renewed = co_await contents_->RenewReferences(file.ref, file.record);
        problem.is_repaired = renewed.ok() && *renewed;
      }
      report_->problems.push_back(std::move(problem));
    }
    co_return 0;
  }

  // Such a job protects the file's chunks until it has added the references.
  Task<Errno> SkipFilesWithReferenceJobs() {
    constexpr uint32_t kMaxJobs = 1U << 16;
    const auto jobs = co_await client_->DueWork(0, kMaxJobs);
    KVFS_CO_RETURN_IF_ERROR(ToErrno(jobs.status()));
    std::set<Ino> waiting;
    for (const client::WorkItem& job : *jobs) {
      const auto ref = keys::ParseWorkId(job.key.id);
      if (job.key.kind == client::kReferenceWork && ref.has_value()) {
        waiting.insert(ref->ino);
      }
    }
    std::erase_if(unreferenced_,
                  [&waiting](const auto& file) { return waiting.contains(file.first.ref.ino); });
    co_return 0;
  }

  // False if the file's chunks may have been replaced since it was loaded.
  Task<bool> IsCurrent(const LoadedInode* file) {
    const auto now = co_await LoadInode(client_, file->ref);
    co_return now.ok() && now->version == file->version && !now->in_conflict;
  }

  Task<FsResult<bool>> ArePresent(const std::vector<PlacedChunk>* places) {
    bool is_present = true;
    Errno failure;
    for (size_t at = 0; at < places->size() && failure.ok() && is_present;) {
      std::vector<Task<Result<client::ChunkInfo>>> asked;
      for (; at < places->size() && asked.size() < kConcurrentChunks; ++at) {
        asked.push_back(client_->GetChunkInfo((*places)[at].id));
      }
      for (Task<Result<client::ChunkInfo>>& one : asked) {
        const auto info = co_await one;
        failure = info.ok() ? failure : ToErrno(info.status());
        is_present = is_present && (!info.ok() || info->present);
      }
    }
    co_return failure.ok() ? FsResult<bool>(is_present) : failure;
  }

  Task<void> ListReferences() {
    references_.reset();
    std::vector<uint64_t> found;
    client::ChunkReplicas* const replicas = client_->capabilities().chunk_replicas;
    for (std::optional<client::ReferenceCursor> next{std::in_place}; replicas != nullptr && next;) {
      auto page = co_await replicas->ListReferences(*next);
      if (!page.ok()) {
        co_return;
      }
      for (const client::ListedReference& listed : page->references) {
        found.push_back(Fingerprint(listed.id, listed.ref));
      }
      next = std::move(page->next);
    }
    std::ranges::sort(found);
    references_ = std::move(found);
  }

  bool AreReferenced(InodeRef file, const std::vector<PlacedChunk>& places) const {
    return !references_ || std::ranges::all_of(places, [&](const PlacedChunk& place) {
      const client::ChunkRef ref{file.home, file.ino, place.level, place.position};
      return std::ranges::binary_search(*references_, Fingerprint(place.id, ref));
    });
  }

  client::Client* const client_;
  ConflictContent* const contents_;
  const bool repairs_;
  FsckReport* const report_;
  std::vector<std::pair<Ino, std::string>> pending_;  // directories, with their paths
  std::set<Ino> seen_;
  // Sorted fingerprints of all references. Nothing if a replica did not list its own.
  std::optional<std::vector<uint64_t>> references_;
  std::vector<std::pair<LoadedInode, std::string>> unreferenced_;
};

}  // namespace

Task<FsResult<FsckReport>> CheckClusterFilesystem(client::Client* client, env::Env env,
                                                  ClusterRepair repair, FsckProgress* progress) {
  Geometry geometry;
  geometry.chunk_bytes = client->info().chunk_bytes;
  ChunkReader chunks(client, env, geometry, kCheckCacheBytes);
  ConflictContent contents(client, &chunks);
  FsResult<FsckReport> report = Errno(EIO);
  if (repair == ClusterRepair::kInUse) {
    report = co_await RepairInodeNumbers(client, env, &contents);
  } else {
    std::vector<Ino> no_homes;
    report = co_await CheckFilesystem(client, env, std::move(no_homes),
                                      repair == ClusterRepair::kIdle, progress, &contents);
  }
  if (!report.ok()) {
    co_return report;
  }
  ContentCheck check(client, &contents, repair != ClusterRepair::kNone, &*report);
  Errno done = co_await check.Run();
  if (done.ok() && repair != ClusterRepair::kNone) {
    const Status synced = co_await client->Sync();
    done = ToErrno(synced);
  }
  co_return done.ok() ? report : done;
}

}  // namespace kvfs::fs
