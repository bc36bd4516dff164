// Download: gives the journal the records and reports that a vault has, as a peer's stream does
// (doc/design/vault.md). One task uses it, once. Borrows its arguments.
#pragma once

#include <cstdint>
#include <mutex>
#include <set>
#include <string>

#include "kvcore/journal/vault/archive.h"
#include "kvcore/journal/vault/host.h"

namespace kvfs::journal::vault {

class Download {
 public:
  struct Outcome {
    Contents readable;    // what a recovery would use
    bool has_all = true;  // the journal has the records of that
    Status obstacle;  // why it lacks records that some batch has; the visit can go on nevertheless
  };

  // `sound` is of the catalog as it is now. It notes in `upkeep` that it replaces the tree.
  Download(const Host* host, Archive* archive, const Contents* sound, pb::Upkeep* upkeep)
      : host_(host),
        journal_(host->shared.journal),
        archive_(archive),
        sound_(sound),
        upkeep_(upkeep) {}

  Task<Result<Outcome>> Run();

 private:
  enum class Step : uint8_t {
    kDone,
    kUnreadable,  // a message is damaged or gone, so another batch must do
    kHeldUp,      // by `obstacle_`
  };
  // A batch that is being applied.
  struct Application {
    const pb::KnownFile* file = nullptr;
    Frontier stashed{};
    std::set<std::string> wanted{};  // the damaged or absent files that may have chunks for it
  };

  const Files& files() const { return archive_->catalog.files(); }
  // Returns whether it has changed anything that calls for another round.
  Task<Result<bool>> RunRound(const Contents* readable);
  Task<Result<Step>> ApplyBatch(std::string path, const Contents* readable);
  // Fails with kNoSpace, and sets `unfit_`, if the chunks of a record do not fit.
  Task<Status> ApplyReply(journal::pb::FetchReply* reply, Application* application);
  Task<Result<Bytes>> ReadChunk(Bytes id, Application* application);
  // Returns whether the batch lacks content that its writer can still upload, and notes why.
  Result<bool> AwaitsContent(const Application& application);
  // Applies all further records without their chunks, if they take back the one that does not fit.
  Task<Result<Step>> PassOverUnfit(const Contents* readable);
  // Replaces this machine's tree by that of the checkpoint.
  Task<Result<Step>> CopyTree(std::string checkpoint);
  Task<Status> ApplySupplies(const pb::Batch* batch);
  // Notes the obstacle if the journal still lacks records of a batch.
  Status NoteUnusable();
  Result<std::string> NameOf(env::NodeId writer) const;

  const Host* const host_;
  Journal* const journal_;
  Archive* const archive_;
  const Contents* const sound_;
  pb::Upkeep* const upkeep_;
  Selection selection_{.rule = Selection::Rule::kReadable};
  std::set<uint64_t> held_up_;  // ids of batches
  journal::pb::Record unfit_;
  Status obstacle_;
  std::mutex mutex_;  // guards Application::wanted, since chunks are read concurrently
};

// Tells Progress what each machine has reported last.
void TakeReports(const Host& host, const Files& files, const Contents& contents);

}  // namespace kvfs::journal::vault
