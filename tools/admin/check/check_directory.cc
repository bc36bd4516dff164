#include "tools/admin/check/check_directory.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <memory>

#include "fs/fsck/fsck.h"
#include "fs/model/keys.h"
#include "fs/admin/cluster_check.h"
#include "kvcore/api/forwarding_client.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/node/node.h"
#include "kvcore/node/store/store_check.h"
#include "kvcore/ops/store_admin.h"
#include "tools/admin/check/fsck_contents.h"
#include "tools/admin/check/offline_access.h"
#include "tools/admin/check/piecewise_check.h"
#include "tools/admin/connect/long_request.h"
#include "tools/common/cli/fsck_report.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using env::posix::BlockingWait;

constexpr int kSchedulerThreads = 2;

void AddProblem(std::string kind, std::string message, admin::CheckResponse* check) {
  admin::Problem* problem = check->add_problems();
  problem->set_kind(std::move(kind));
  problem->set_message(std::move(message));
  check->set_problem_count(check->problem_count() + 1);
}

ops::AdminResponse ToResponse(const node::StoreReport& report) {
  ops::AdminResponse response;
  admin::CheckResponse* const check = response.mutable_check();
  for (const node::StoreProblem& found : report.problems) {
    admin::Problem* problem = check->add_problems();
    problem->set_kind(found.kind);
    problem->set_message(found.message);
    problem->set_key(found.key);
    problem->set_repaired(found.repaired);
  }
  check->set_problem_count(report.problem_count);
  check->set_items(report.items);
  check->set_chunks(report.chunks);
  check->set_chunk_bytes(report.chunk_bytes);
  check->set_references(report.references);
  check->set_next_place(report.next_place);
  return response;
}

// Verifies the engine's files and the items of a Node or an OfflineStore. Sets `is_complete` if it
// has got through them.
template <typename Store>
Result<admin::CheckResponse> CheckStoredBytes(Store* node, const FsckFlags& flags,
                                              const Interrupts* interrupts, bool* is_complete) {
  admin::CheckResponse check;
  check.set_next_place(node::kEndOfPlaces);
  PiecewiseCheck pieces;
  pieces.what = "checking";
  pieces.ask = [&](const ops::AdminRequest& request) -> Result<ops::AdminResponse> {
    if (request.has_verify()) {
      ops::AdminResponse verified = BlockingWait(ops::VerifyStore(request.verify(), node->db()));
      KVFS_RETURN_IF_ERROR(ops::StatusOf(verified));
      return verified;
    }
    node::StoreCheckOptions piece;
    piece.skip_chunk_bytes = flags.skip_bytes;
    piece.is_shared = node->identity().in_cluster;
    piece.repair = flags.repair;
    piece.begin_place = request.check().begin_place();
    piece.budget_bytes = request.check().budget_bytes();
    KVFS_ASSIGN_OR_RETURN(const auto report,
                          node::CheckStore(node->identity(), piece, node->store()));
    return ToResponse(report);
  };
  if (!flags.skip_bytes) {
    const auto read = ReadFilesInPieces(pieces, interrupts);
    if (!read.ok()) {
      AddProblem("damaged", read.error().message(), &check);
    } else if (!*read) {
      check.set_next_place(0);  // interrupted
      return check;
    }
  }
  Result<admin::CheckResponse> report = CheckInPieces(pieces, interrupts);
  if (!report.ok()) {
    if (report.error().code() != Code::kCorruption) {
      return report.error();
    }
    AddProblem("damaged", report.error().message(), &check);
    return check;
  }
  for (admin::Problem& problem : *check.mutable_problems()) {  // of the files
    *report->add_problems() = std::move(problem);
  }
  report->set_problem_count(report->problem_count() + check.problem_count());
  *is_complete = report->next_place() >= node::kEndOfPlaces;
  return report;
}

// Returns whether the tree could be read.
bool CheckNames(const std::function<Task<fs::FsResult<fs::FsckReport>>(fs::FsckProgress*)>& start,
                admin::CheckResponse* check) {
  fs::FsckProgress progress;
  const std::function<fs::FsResult<fs::FsckReport>()> walk = [&] {
    return BlockingWait(start(&progress));
  };
  auto walked = Watch(walk, [&](double seconds) {
    return WalkText(progress.directories, progress.homes, seconds);
  });
  if (!walked.ok()) {
    AddProblem(
        "damaged",
        std::string("cannot read the directory tree: ") + std::strerror(walked.error().value()),
        check);
    return false;
  }
  AddFsckReport(*walked, check);
  return true;
}

Result<admin::CheckResponse> CheckStandalone(const std::string& data_directory,
                                             const FsckFlags& flags,
                                             std::shared_ptr<const SecretKey> key, env::Env env,
                                             const Interrupts* interrupts) {
  node::NodeOptions options;
  options.read_only = !flags.repair;
  options.holder = "pid " + std::to_string(getpid()) + ", kvfs-admin fsck";
  options.encryption_key = std::move(key);
  auto node = BlockingWait(node::Node::Open(options, env, data_directory));
  if (!node.ok()) {
    if (node.error().code() == Code::kBusy) {
      return Status::Busy(
          data_directory + " is in use: " + node.error().message() +
          (flags.repair ? "; unmount it or stop its node before running --repair" : ""));
    }
    if (node.error().code() != Code::kCorruption) {
      return node.error();
    }
    admin::CheckResponse check;
    check.set_next_place(node::kEndOfPlaces);
    AddProblem("unreadable", node.error().message(), &check);
    return check;
  }
  bool is_complete = false;
  KVFS_ASSIGN_OR_RETURN(admin::CheckResponse check,
                        CheckStoredBytes(node->get(), flags, interrupts, &is_complete));
  if (!is_complete) {
    return check;
  }
  auto pks = node::ListPartitionKeys((*node)->store());
  if (!pks.ok()) {
    AddProblem("damaged", pks.error().message(), &check);
    return check;
  }
  FsckContents contents((*node)->client(), env);
  const auto walk = [&](fs::FsckProgress* progress) {
    return fs::CheckFilesystem((*node)->client(), env, fs::HomesAmong(*pks), flags.repair, progress,
                               contents.get());
  };
  if (CheckNames(walk, &check) && flags.repair) {
    KVFS_RETURN_IF_ERROR(BlockingWait((*node)->Close()));
  }
  return check;
}

// Notices whether a walk meets a name or an inode with several versions.
class ConflictSpotter final : public client::ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;

  Task<Result<client::ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override {
    using fs::keys::Tag;
    KVFS_CO_ASSIGN_OR_RETURN(client::ScanPage page,
                             co_await ForwardingClient::Scan(pk, begin, end, limit));
    for (const client::Item& item : page.items) {
      const auto tag = static_cast<Tag>(item.ck.front());
      has_met_conflict_ |= item.siblings.size() > 1 &&
                           (tag == Tag::kSelf || tag == Tag::kDentry || tag == Tag::kInode);
    }
    co_return page;
  }
  bool has_met_conflict() const { return has_met_conflict_; }

 private:
  bool has_met_conflict_ = false;
};

Task<fs::FsResult<fs::FsckReport>> CheckMemberTree(fs::OfflineStore* member, env::Env env,
                                                   fs::FsckProgress* progress) {
  using Kind = fs::FsckProblem::Kind;
  ConflictSpotter client(member->client());
  Task<fs::FsResult<fs::FsckReport>> walk =
      member->KeepsAllChunks()
          ? fs::CheckClusterFilesystem(&client, env, fs::ClusterRepair::kNone, progress)
          : fs::CheckFilesystem(&client, env, std::vector<fs::Ino>(), /*repair=*/false, progress);
  KVFS_CO_ASSIGN_OR_RETURN(fs::FsckReport report, co_await walk);
  // Names and counts agree again only when the conflicts are resolved.
  if (client.has_met_conflict()) {
    std::erase_if(report.problems, [](const fs::FsckProblem& problem) {
      return problem.kind != Kind::kUnreadable && problem.kind != Kind::kMissingContent;
    });
    PrintError("kvfs-admin fsck",
               "names and link counts were not compared, because conflicts are unresolved; mount "
               "the store and let it reach the other machines first");
  }
  co_return report;
}

// Checks as much of the tree as the node is meant to hold.
Result<admin::CheckResponse> CheckMember(fs::OfflineStore* member, const FsckFlags& flags,
                                         env::Env env) {
  bool is_complete = false;
  KVFS_ASSIGN_OR_RETURN(admin::CheckResponse check,
                        CheckStoredBytes(member, flags, nullptr, &is_complete));
  if (!member->KeepsAllKeys()) {
    PrintError("kvfs-admin fsck",
               "names and inodes were not checked, because this node holds only a part of them; "
               "start it and run fsck on the cluster");
  } else if (is_complete) {
    CheckNames(std::bind_front(CheckMemberTree, member, env), &check);
  }
  return check;
}

}  // namespace

std::string WalkText(uint64_t directories, uint64_t all, double seconds) {
  const auto rate = static_cast<uint64_t>(static_cast<double>(directories) / seconds);
  const double part = all == 0 ? -1 : static_cast<double>(directories) / static_cast<double>(all);
  return "checking directories: " +
         ProgressText(part, std::to_string(rate) + " directories/s", seconds);
}

Result<admin::CheckResponse> CheckDirectory(const std::string& data_directory,
                                            const FsckFlags& flags, const KeySource& encryption,
                                            const Interrupts* interrupts) {
  struct stat attr {};
  if (stat(data_directory.c_str(), &attr) != 0) {
    return ErrnoStatus("cannot access " + data_directory, errno);
  }
  env::posix::PosixEnv env(kSchedulerThreads);
  KVFS_ASSIGN_OR_RETURN(const auto key, LoadEncryptionKey(encryption));
  auto member = fs::OfflineStore::Open(data_directory, OfflineOptions(key, "kvfs-admin fsck"), env.env(),
                                       BlockingWaiter());
  if (!member.ok() || !(*member)->identity().in_cluster) {
    member = std::unique_ptr<fs::OfflineStore>();  // unlocks it; an error comes again
    return CheckStandalone(data_directory, flags, key, env.env(), interrupts);
  }
  if (flags.repair) {
    return Status::InvalidArgument(data_directory +
                                   " belongs to a cluster, whose replicas are repaired together; "
                                   "mount it or start its node, and repeat the command");
  }
  KVFS_ASSIGN_OR_RETURN(admin::CheckResponse check, CheckMember(member->get(), flags, env.env()));
  const std::string local = LocalStoreIn(data_directory);
  if (stat(local.c_str(), &attr) == 0) {
    KVFS_ASSIGN_OR_RETURN(admin::CheckResponse part,
                          CheckStandalone(local, flags, key, env.env(), interrupts));
    for (admin::Problem& problem : *part.mutable_problems()) {
      problem.set_message("machine-local files: " + problem.message());
    }
    AddCheck(std::move(part), &check);
  }
  return check;
}

}  // namespace kvfs::tools
