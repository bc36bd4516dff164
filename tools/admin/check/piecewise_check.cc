#include "tools/admin/check/piecewise_check.h"

#include <chrono>

#include "kvcore/node/store/store_check.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

constexpr uint64_t kPieceBytes = 64u << 20;
constexpr int kMostProblems = 1000;  // as one answer has them

}  // namespace

void AddCheck(admin::CheckResponse piece, admin::CheckResponse* sum) {
  for (admin::Problem& problem : *piece.mutable_problems()) {
    if (sum->problems_size() < kMostProblems) {
      *sum->add_problems() = std::move(problem);
    }
  }
  sum->set_problem_count(sum->problem_count() + piece.problem_count());
  sum->set_items(sum->items() + piece.items());
  sum->set_chunks(sum->chunks() + piece.chunks());
  sum->set_chunk_bytes(sum->chunk_bytes() + piece.chunk_bytes());
  sum->set_references(sum->references() + piece.references());
  sum->set_inodes(sum->inodes() + piece.inodes());
  sum->set_next_place(piece.next_place());
}

Result<admin::CheckResponse> CheckInPieces(const PiecewiseCheck& check,
                                           const Interrupts* interrupts) {
  using std::chrono::steady_clock;
  ProgressLine line;
  const auto begin = steady_clock::now();
  admin::CheckResponse sum;
  sum.set_next_place(check.begin_place);
  while (sum.next_place() < node::kEndOfPlaces) {
    if (interrupts != nullptr && interrupts->Came()) {
      return sum;
    }
    const std::chrono::duration<double> took = steady_clock::now() - begin;
    line.Show(check.what + ": " +
              ProgressText(sum.next_place() - check.begin_place,
                           node::kEndOfPlaces - check.begin_place, sum.chunk_bytes(),
                           took.count()));
    ops::AdminRequest request;
    request.mutable_check()->set_skip_chunk_bytes(check.skip_chunk_bytes);
    request.mutable_check()->set_begin_place(sum.next_place());
    request.mutable_check()->set_budget_bytes(kPieceBytes);
    KVFS_ASSIGN_OR_RETURN(auto response, check.ask(request));
    AddCheck(std::move(*response.mutable_check()), &sum);
    // 0: who was asked keeps nothing itself, or knows no pieces.
    if (sum.next_place() == 0) {
      sum.set_next_place(node::kEndOfPlaces);
    }
  }
  return sum;
}

Result<bool> ReadFilesInPieces(const PiecewiseCheck& check, const Interrupts* interrupts) {
  using std::chrono::steady_clock;
  ProgressLine line;
  line.Show(check.what + " engine files");
  const auto begin = steady_clock::now();
  uint64_t read = 0;
  uint64_t next = 0;
  do {
    if (interrupts != nullptr && interrupts->Came()) {
      return false;
    }
    ops::AdminRequest request;
    request.mutable_verify()->set_first_file(next);
    request.mutable_verify()->set_budget_bytes(kPieceBytes);
    KVFS_ASSIGN_OR_RETURN(const auto response, check.ask(request));
    next = response.verify().next_file();
    read += response.verify().bytes();
    const std::chrono::duration<double> took = steady_clock::now() - begin;
    line.Show(check.what + " engine files: " +
              ProgressText(read, read + response.verify().left_bytes(), read, took.count()));
  } while (next != 0);
  return true;
}

}  // namespace kvfs::tools
