#include "tools/mount/recover_command.h"

#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <memory>
#include <mutex>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "fs/tree/filesystem_rules.h"
#include "kvcore/base/plural.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/journal/vault/phrase.h"
#include "kvcore/journal/vault/recovery.h"
#include "kvcore/node/access/vault_membership.h"
#include "kvcore/node/node.h"
#include "tools/admin/check/export_mark.h"
#include "tools/admin/check/export_tree.h"
#include "tools/admin/render/render_jobs.h"
#include "tools/admin/render/render_vault.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/cli/time_input.h"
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
  if (flags.is_trial || flags.lists) {
    return std::string();
  }
  if (flags.directory.empty()) {
    return Status::InvalidArgument("name a directory for the files, or pass --trial or --list");
  }
  KVFS_ASSIGN_OR_RETURN(const std::string target, ResolvedPath(flags.directory));
  std::error_code error;
  if (std::filesystem::exists(target, error) && !ExportMark::TextIn(target).has_value() &&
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

// Returns the end of the time that the user means. A state's time is shown in whole seconds.
Result<int64_t> UntilMillis(const std::string& typed) {
  using std::chrono::microseconds;
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  KVFS_ASSIGN_OR_RETURN(
      const int64_t micros,
      ParsePastTime(typed, std::chrono::duration_cast<microseconds>(now).count()));
  return micros % 1'000'000 == 0 ? (micros / 1000) + 999 : micros / 1000;
}

Result<int> ListStates(Recovery* recovery) {
  KVFS_ASSIGN_OR_RETURN(const std::vector<int64_t> states,
                        BlockingWait(recovery->ListStates(UtcOffsetNow() / 1000)));
  if (states.empty()) {
    return Status::NotFound("the vault has no complete copy of the folder");
  }
  for (const int64_t millis : states) {
    PrintLine(FormatLocalTime(millis * 1000));
  }
  return kExitOk;
}

// A state that is being recovered, with the text for its ExportMark.
struct ChosenState {
  Recovery::State state;
  std::string mark;
};

// An interrupted recovery goes on with its state, although the vault may have later ones by now.
Result<ChosenState> RebuildChosenState(Recovery* recovery, const RecoverFlags& flags,
                                       int64_t until_millis, const std::string& target) {
  const std::string earlier_text = target.empty() ? "" : ExportMark::TextIn(target).value_or("");
  const auto earlier = nlohmann::json::parse(earlier_text, nullptr, /*allow_exceptions=*/false);
  const bool resumes = earlier.is_object();
  if (resumes && flags.at.empty() && earlier.value("is_latest", false)) {
    until_millis = earlier.value("millis", until_millis);
  }
  KVFS_ASSIGN_OR_RETURN(Recovery::State state, BlockingWait(recovery->Rebuild(until_millis)));
  const Bytes identity = nlohmann::json(state.records.ToCounts()).dump() + flags.only;
  const std::string digest = ToHex(journal::vault::DigestOf(identity));
  if (resumes && earlier.value("digest", "") != digest) {
    return Status::AlreadyExists(target + " has an unfinished recovery of another state or part; " +
                                 "repeat its command, or name an empty or new directory");
  }
  if (resumes) {
    state.unusable_batches = earlier.value("unusable", state.unusable_batches);
    state.unreadable_batches = earlier.value("unreadable", state.unreadable_batches);
  }
  const nlohmann::json mark{{"digest", digest},
                            {"millis", state.millis},
                            {"is_latest", flags.at.empty()},
                            {"unusable", state.unusable_batches},
                            {"unreadable", state.unreadable_batches}};
  return ChosenState{std::move(state), mark.dump()};
}

struct Exported {
  ExportCounts counts;
  uint64_t problems = 0;
};

// It sets the request's sources and callbacks.
Result<Exported> ExportRecovered(Recovery* recovery, ExportRequest request) {
  using std::chrono::steady_clock;
  const bool is_trial = request.target.empty();
  ProgressLine line;
  uint64_t problems = 0;
  std::mutex mutex;
  Status outage;  // under the mutex; it says nothing about a file, so it ends the export
  request.measures = line.is_watched();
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
  const steady_clock::time_point began = steady_clock::now();
  uint64_t shown = 0;
  request.progress = [&](const ExportCounts& counts) {
    if (const uint64_t step = (counts.entries / 64) + (counts.bytes >> 22);
        std::exchange(shown, step) != step) {
      const std::chrono::duration<double> took = steady_clock::now() - began;
      line.Show((is_trial ? "reading: " : "recovering: ") +
                TransferText(counts.bytes, counts.whole_bytes, counts.bytes - counts.kept_bytes,
                             took.count()));
    }
    const std::lock_guard lock(mutex);
    return outage.ok();
  };
  request.report = [&](const ExportProblem& problem) {
    if (const std::lock_guard lock(mutex); !outage.ok()) {
      return;  // the file is not to blame
    }
    if (is_trial && problem.kind == "nameless") {
      return;  // it is recovered, in lost+found
    }
    line.Clear();
    ++problems;
    PrintError(
        kRecoverProgram,
        is_trial || problem.kind == "damaged"
            ? problem.path + " cannot be recovered: its content in the vault is damaged or gone"
            : problem.message);
  };
  const Result<ExportCounts> counts = Export(request);
  BlockingWait(recovery->chunks()->Cancel());
  line.Clear();
  if (outage.ok() && counts.ok()) {
    return Exported{*counts, problems};
  }
  const Status failure = outage.ok() ? counts.status() : outage;
  const bool can_resume = !is_trial && ExportMark::TextIn(request.target).has_value();
  return Status(failure.code(),
                failure.message() + (can_resume ? "; the same command goes on from here" : ""));
}

void PrintTrialVerdict(const Recovery::State& state, uint64_t problems) {
  if (problems > 0) {
    PrintLine(Plural(problems, "file") +
              " cannot be recovered; run `kvfs vault check` on a machine that has them");
  } else if (state.unusable_batches + state.unreadable_batches > 0) {
    PrintLine(
        "only the state of those dates can be recovered; run `kvfs vault check` on a machine that "
        "has later changes");
  } else {
    PrintLine("every file can be recovered");
  }
}

Result<int> RecoverState(Recovery* recovery, ScratchStore* scratch, const ChosenState& chosen,
                         const RecoverFlags& flags, const std::string& target) {
  PrintRecoveredState(chosen.state);
  ExportRequest request;
  KVFS_RETURN_IF_ERROR(scratch->CopyTo(&request));
  request.target = target;
  request.only = flags.only;
  request.mark = chosen.mark;
  KVFS_ASSIGN_OR_RETURN(const Exported exported, ExportRecovered(recovery, std::move(request)));
  if (flags.is_trial) {
    PrintTrialVerdict(chosen.state, exported.problems);
  } else {
    PrintLine("recovered " + Plural(exported.counts.entries, "entry", "entries") + ", " +
              FormatSize(exported.counts.bytes) + ", to " + target);
  }
  const bool is_whole = exported.problems + chosen.state.unusable_batches == 0;
  if (is_whole && !flags.is_trial && flags.only.empty() && flags.at.empty()) {
    PrintLine("They are plain files. To go on with kvfs, run `kvfs adopt " + ShellWord(target) +
              "`, and add a new vault.");
  }
  return is_whole ? kExitOk : kExitProblems;
}

}  // namespace

Result<int> Recover(const RecoverFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const std::string place, CanonicalVaultPlace(flags.place));
  KVFS_ASSIGN_OR_RETURN(const std::string target, RecoveryTarget(flags, place));
  int64_t until_millis = INT64_MAX;
  if (!flags.at.empty()) {
    KVFS_ASSIGN_OR_RETURN(until_millis, UntilMillis(flags.at));
  }
  KVFS_ASSIGN_OR_RETURN(const Bytes secret, ReadPhrase());
  env::posix::PosixEnv posix(4);
  const env::Env env = posix.env();
  // ssh asks on the terminal also if the phrase has come from a file.
  const VaultAccess access{.may_ask = isatty(STDERR_FILENO) != 0,
                           .patience = std::chrono::minutes(2)};
  KVFS_ASSIGN_OR_RETURN(const auto storage, OpenVaultStorage(place, access, env.scheduler));
  storage->SetBypassesCache(flags.is_trial);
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
  if (!recovery.ok()) {
    return recovery.status().Annotate(place);
  }
  if (flags.lists) {
    return ListStates(recovery->get());
  }
  const Result<ChosenState> chosen =
      RebuildChosenState(recovery->get(), flags, until_millis, target);
  if (!chosen.ok()) {
    return chosen.status().Annotate(place);
  }
  return RecoverState(recovery->get(), &scratch, *chosen, flags, target);
}

}  // namespace kvfs::tools
