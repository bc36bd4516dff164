#include "tools/mount/recover_command.h"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <memory>
#include <mutex>
#include <utility>

#include "fs/tree/filesystem_rules.h"
#include "kvcore/base/plural.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/journal/vault/phrase.h"
#include "kvcore/journal/vault/recovery.h"
#include "kvcore/node/access/vault_membership.h"
#include "kvcore/node/node.h"
#include "tools/admin/check/export_tree.h"
#include "tools/admin/render/render_jobs.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/mount/vault_command.h"
#include "tools/vault/open_storage.h"

namespace kvfs::tools {
namespace {

using env::posix::BlockingWait;
using journal::vault::Recovery;

constexpr char kRecoverProgram[] = "kvfs recover";

// A terminal gets further tries. A pipe may have the words on several lines.
Result<Bytes> ReadPhrase() {
  if (isatty(STDIN_FILENO) == 0) {
    std::string text(4096, '\0');
    std::cin.read(text.data(), std::ssize(text));
    return journal::vault::ParsePhrase(text);
  }
  for (std::string line;;) {
    std::cerr << "Recovery phrase: ";
    if (!std::getline(std::cin, line)) {
      return Status::InvalidArgument("no recovery phrase was given");
    }
    Result<Bytes> secret = journal::vault::ParsePhrase(line);
    if (secret.ok()) {
      return secret;
    }
    PrintError(kRecoverProgram, secret.status().message());
  }
}

// Holds the names and the index during a recovery. Its key is only in memory, so what a kill leaves
// cannot be read.
class ScratchStore {
 public:
  ScratchStore() = default;
  ScratchStore(const ScratchStore&) = delete;
  ScratchStore& operator=(const ScratchStore&) = delete;
  ~ScratchStore() {
    if (node_ != nullptr) {
      (void)BlockingWait(node_->Close()).ok();  // it is deleted next
    }
    node_.reset();
    std::error_code error;
    std::filesystem::remove_all(directory_, error);
  }

  Status Open(env::Env env) {
    const char* const chosen = std::getenv("TMPDIR");  // NOLINT(concurrency-mt-unsafe)
    std::string directory = std::string(chosen != nullptr ? chosen : "/var/tmp") + "/kvfs-XXXXXX";
    if (mkdtemp(directory.data()) == nullptr) {
      return ErrnoStatus("cannot create " + directory + "; set TMPDIR", errno);
    }
    directory_ = directory;
    node::NodeOptions options;
    options.memory_bytes = kMemoryBytes;
    options.encryption_key = key_;
    KVFS_ASSIGN_OR_RETURN(node_, BlockingWait(node::Node::Open(options, env, directory_ + "/a")));
    return Status::Ok();
  }

  replication::LocalStore* store() { return node_->store(); }

  // The export opens a store by itself, while this one goes on serving the index.
  Status CopyTo(ExportRequest* request) {
    request->data_directory = directory_ + "/b";
    request->key = key_;
    request->memory_bytes = kMemoryBytes;
    return BlockingWait(node_->Checkpoint(request->data_directory));
  }

 private:
  static constexpr uint64_t kMemoryBytes = 64U << 20;

  const std::shared_ptr<const SecretKey> key_ = std::make_shared<SecretKey>(SecretKey::Random());
  std::string directory_;
  std::unique_ptr<node::Node> node_;
};

Result<std::string> RecoveryTarget(const RecoverFlags& flags, const std::string& place) {
  if (flags.is_trial) {
    return std::string();
  }
  if (flags.directory.empty()) {
    return Status::InvalidArgument("name a directory for the files, or pass --trial");
  }
  KVFS_ASSIGN_OR_RETURN(const std::string target, ResolvedPath(flags.directory));
  std::error_code error;
  if (std::filesystem::exists(target, error) &&
      !(std::filesystem::is_directory(target, error) && std::filesystem::is_empty(target, error))) {
    return Status::AlreadyExists(target + " is not empty; name an empty or new directory");
  }
  if (IsWithin(target, place)) {
    return Status::InvalidArgument(target + " lies in the vault, which must not get plain files");
  }
  KVFS_RETURN_IF_ERROR(CheckCanMakeDirectory(target));
  return target;
}

// A vault that was rolled back is sound, so only the user can tell by the dates.
void PrintRecoveredState(const Recovery::State& state) {
  for (const Recovery::LastWrite& write : state.writes) {
    PrintLine("the vault has the changes of " +
              (write.name.empty() ? "a removed machine" : write.name) + " up to " +
              LocalTimeText(write.millis));
  }
  if (state.unusable_batches > 0) {
    PrintError(kRecoverProgram,
               Plural(state.unusable_batches, "later upload is", "later uploads are") +
                   " incomplete or damaged, and left out");
  }
  if (state.unreadable_batches > 0) {
    PrintError(kRecoverProgram,
               Plural(state.unreadable_batches, "upload was", "uploads were") +
                   " interrupted or damaged; check that the dates above are recent enough");
  }
}

Result<bool> TryRecovery(Recovery* recovery, const Recovery::State& state) {
  ProgressLine line;
  uint64_t shown = 0;
  const auto progress = [&](uint64_t bytes) {
    if (std::exchange(shown, bytes >> 22) != bytes >> 22) {
      line.Show("reading: " + FormatSize(bytes));
    }
  };
  KVFS_ASSIGN_OR_RETURN(const Recovery::Verdict verdict,
                        BlockingWait(recovery->ReadContent(progress)));
  line.Clear();
  if (verdict.unreadable_files > 0) {
    PrintLine(Plural(verdict.unreadable_files, "file") +
              " cannot be recovered; run `kvfs vault check` on a machine that has them");
  } else if (state.unusable_batches + state.unreadable_batches > 0) {
    PrintLine(
        "only the state of those dates can be recovered; run `kvfs vault check` on a machine that "
        "has later changes");
  } else {
    PrintLine("every file can be recovered");
  }
  return verdict.unreadable_files == 0;
}

// Returns whether it has written every file.
Result<bool> WriteRecovered(Recovery* recovery, ScratchStore* scratch, const std::string& target) {
  ProgressLine line;
  bool is_whole = true;
  std::mutex mutex;
  Status outage;  // under the mutex; it says nothing about a file, so it ends the export
  ExportRequest request;
  KVFS_RETURN_IF_ERROR(scratch->CopyTo(&request));
  request.target = target;
  request.read_ahead = recovery->chunks();
  request.read_chunk = [&](Bytes id) -> Task<Result<Bytes>> {
    Result<Bytes> data = co_await recovery->chunks()->Read(std::move(id));
    const Code code = data.status().code();
    if (code == Code::kNotFound || code == Code::kCorruption) {
      co_return Status::Corruption(data.status().message());
    }
    const std::lock_guard lock(mutex);
    env::KeepWorst(&outage, data.status());
    co_return data;
  };
  uint64_t shown = 0;
  request.progress = [&](const ExportCounts& counts) {
    if (const uint64_t step = counts.entries / 64 + (counts.bytes >> 22);
        std::exchange(shown, step) != step) {
      line.Show("recovering: " + Plural(counts.entries, "file") + ", " + FormatSize(counts.bytes));
    }
    const std::lock_guard lock(mutex);
    return outage.ok();
  };
  request.report = [&](const ExportProblem& problem) {
    if (const std::lock_guard lock(mutex); !outage.ok()) {
      return;  // the file is not to blame
    }
    line.Clear();
    is_whole = false;
    PrintError(kRecoverProgram, problem.message);
  };
  const Result<ExportCounts> counts = Export(request);
  BlockingWait(recovery->chunks()->Cancel());
  line.Clear();
  if (!outage.ok()) {
    return Status(outage.code(), outage.message() + "; empty " + target + ", and try again");
  }
  KVFS_RETURN_IF_ERROR(counts.status());
  PrintLine("recovered " + Plural(counts->entries, "entry", "entries") + ", " +
            FormatSize(counts->bytes) + ", to " + target);
  PrintLine("They are plain files. To go on with kvfs, run `kvfs adopt " + ShellWord(target) +
            "`, and add a new vault.");
  return is_whole;
}

}  // namespace

Result<int> Recover(const RecoverFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const std::string place, CanonicalVaultPlace(flags.place));
  KVFS_ASSIGN_OR_RETURN(const std::string target, RecoveryTarget(flags, place));
  KVFS_ASSIGN_OR_RETURN(const Bytes secret, ReadPhrase());
  env::posix::PosixEnv posix(4);
  const env::Env env = posix.env();
  KVFS_ASSIGN_OR_RETURN(const auto storage, OpenVaultStorage(place, 0, env.scheduler));
  ScratchStore scratch;
  KVFS_RETURN_IF_ERROR(scratch.Open(env));
  const fs::FilesystemRules rules;
  const auto new_membership = [&flags](const journal::vault::Founder& founder) {
    return node::RecoveryMembership(founder.node, founder.key, flags.distrusted);
  };
  const auto recovery = BlockingWait(Recovery::Open({.storage = storage.get(),
                                                     .store = scratch.store(),
                                                     .rules = &rules,
                                                     .new_membership = new_membership,
                                                     .clock = env.clock,
                                                     .scheduler = env.scheduler},
                                                    secret));
  const Result<Recovery::State> state =
      recovery.ok() ? BlockingWait((*recovery)->Rebuild()) : recovery.status();
  if (!state.ok()) {
    return state.status().Annotate(place);
  }
  PrintRecoveredState(*state);
  const Result<bool> is_whole = flags.is_trial ? TryRecovery(recovery->get(), *state)
                                               : WriteRecovered(recovery->get(), &scratch, target);
  KVFS_RETURN_IF_ERROR(is_whole.status());
  return *is_whole && state->unusable_batches == 0 ? kExitOk : kExitProblems;
}

}  // namespace kvfs::tools
