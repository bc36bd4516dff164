#include "tools/admin/check/check_directory.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <memory>

#include "fs/meta/fsck/fsck.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/node/node.h"
#include "kvcore/node/store/store_check.h"
#include "kvcore/ops/store_admin.h"
#include "tools/admin/check/fsck_contents.h"
#include "tools/admin/check/piecewise_check.h"
#include "tools/admin/connect/long_request.h"
#include "tools/common/cli/fsck_report.h"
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
  node::NodeOptions options;
  options.read_only = !flags.repair;
  options.holder = "pid " + std::to_string(getpid()) + ", kvfs-admin fsck";
  KVFS_ASSIGN_OR_RETURN(options.encryption_key, LoadEncryptionKey(encryption));
  admin::CheckResponse check;
  check.set_next_place(node::kEndOfPlaces);
  auto node = BlockingWait(node::Node::Open(options, env.env(), data_directory));
  if (!node.ok()) {
    if (node.error().code() == Code::kBusy) {
      return Status::Busy(
          data_directory + " is in use: " + node.error().message() +
          (flags.repair ? "; unmount it or stop its node before running --repair" : ""));
    }
    if (node.error().code() != Code::kCorruption) {
      return node.error();
    }
    AddProblem("unreadable", node.error().message(), &check);
    return check;
  }
  PiecewiseCheck pieces;
  pieces.what = "checking";
  pieces.ask = [&](const ops::AdminRequest& request) -> Result<ops::AdminResponse> {
    if (request.has_verify()) {
      ops::AdminResponse verified = BlockingWait(ops::VerifyStore(request.verify(), (*node)->db()));
      KVFS_RETURN_IF_ERROR(ops::StatusOf(verified));
      return verified;
    }
    node::StoreCheckOptions piece;
    piece.skip_chunk_bytes = flags.skip_bytes;
    piece.repair = flags.repair;
    piece.begin_place = request.check().begin_place();
    piece.budget_bytes = request.check().budget_bytes();
    KVFS_ASSIGN_OR_RETURN(const auto report,
                          node::CheckStore((*node)->identity(), piece, (*node)->store()));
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
  check = std::move(*report);
  if (check.next_place() < node::kEndOfPlaces) {
    return check;
  }
  auto pks = node::ListPartitionKeys((*node)->store());
  if (!pks.ok()) {
    AddProblem("damaged", pks.error().message(), &check);
    return check;
  }
  fs::FsckProgress progress;
  FsckContents contents((*node)->client(), env.env());
  const std::function<fs::FsResult<fs::FsckReport>()> walk = [&] {
    return BlockingWait(fs::CheckFilesystem((*node)->client(), env.env(), fs::HomesAmong(*pks),
                                            flags.repair, &progress, contents.get()));
  };
  auto walked = Watch(walk, [&](double seconds) {
    return WalkText(progress.directories, progress.homes, seconds);
  });
  if (!walked.ok()) {
    AddProblem(
        "damaged",
        std::string("cannot read the directory tree: ") + std::strerror(walked.error().value()),
        &check);
    return check;
  }
  AddFsckReport(*walked, &check);
  if (flags.repair) {
    KVFS_RETURN_IF_ERROR(BlockingWait((*node)->Close()));
  }
  return check;
}

}  // namespace kvfs::tools
