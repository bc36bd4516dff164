// quorum_floor DIR: how many transactions a second one client gets from three replicas on this
// machine that do nothing but pass them on over ZeroMQ and write them down. No filesystem that
// answers when two of three have an operation is faster on the same transport.
//
// Each party is a thread with a ZeroMQ context of its own, which costs no more than a process.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <exception>
#include <thread>
#include <vector>
#include <zmq.hpp>

#include "tests/bench/posix_util.h"

namespace kvfs::bench {
namespace {

constexpr uint64_t kTransactions = 3000;  // of a run
constexpr size_t kRuns = 5;
constexpr uint64_t kAll = kTransactions * kRuns;
constexpr size_t kRecordBytes = 256;

// Sends and receives records, which are known by their numbers.
class Party {
 public:
  Party() { inbox_.bind("tcp://127.0.0.1:0"); }

  void Connect(const Party& other) {
    peers_.emplace_back(context_, zmq::socket_type::dealer)
        .connect(other.inbox_.get(zmq::sockopt::last_endpoint));
  }
  // `peer`: in the order in which they were connected.
  void Send(size_t peer, uint64_t number) {
    const Record record = {number};
    peers_[peer].send(zmq::buffer(record));
  }
  // Passes over late answers to what came before.
  void Await(uint64_t number) {
    Record record = {};
    while (record[0] != number) {
      (void)inbox_.recv(zmq::buffer(record));  // blocks, and throws on failure
    }
  }

 private:
  using Record = std::array<uint64_t, kRecordBytes / sizeof(uint64_t)>;

  zmq::context_t context_;
  zmq::socket_t inbox_{context_, zmq::socket_type::dealer};
  std::vector<zmq::socket_t> peers_;
};

// Written before it is used, as the engine's is.
class Log {
 public:
  Log(const std::string& path, bool sync) : file_(path, O_WRONLY | O_CREAT | O_EXCL), sync_(sync) {
    Check(unlink(path.c_str()), path);
    for (uint64_t number = 0; number <= kAll; ++number) {
      file_.Write(record_);
    }
    file_.Sync();
  }

  void Write(uint64_t number) {
    file_.WriteAt(record_, number * kRecordBytes);
    if (sync_) {
      Check(fdatasync(file_.fd()), "fdatasync");
    }
  }

 private:
  const std::string record_ = std::string(kRecordBytes, 'r');
  File file_;
  const bool sync_;
};

void RunPrimary(Party* self, Log* log) {
  for (uint64_t number = 1; number <= kAll; ++number) {
    self->Await(number);
    self->Send(1, number);
    self->Send(2, number);
    log->Write(number);
    self->Await(number);
    self->Send(0, number);
  }
}

void RunReplica(Party* self, Log* log) {
  for (uint64_t number = 1; number <= kAll; ++number) {
    self->Await(number);
    log->Write(number);
    self->Send(0, number);
  }
}

double MedianRate(const std::string& path, bool sync) {
  Log logs[] = {{path, sync}, {path, sync}, {path, sync}};
  Party primary;
  Party others[3];  // the client, and two replicas
  for (Party& other : others) {
    primary.Connect(other);
    other.Connect(primary);
  }
  const std::jthread threads[] = {std::jthread(RunPrimary, &primary, &logs[0]),
                                  std::jthread(RunReplica, &others[1], &logs[1]),
                                  std::jthread(RunReplica, &others[2], &logs[2])};
  std::array<double, kRuns> rates{};
  uint64_t number = 0;
  for (double& rate : rates) {
    const double began = Now();
    for (uint64_t i = 0; i < kTransactions; ++i) {
      others[0].Send(0, ++number);
      others[0].Await(number);
    }
    rate = kTransactions / (Now() - began);
  }
  std::ranges::sort(rates);
  return rates[kRuns / 2];
}

}  // namespace
}  // namespace kvfs::bench

int main(int argc, char** argv) {
  if (argc != 2) {
    std::fprintf(stderr, "usage: quorum_floor DIR\n");
    return 2;
  }
  try {
    const std::string path = std::string(argv[1]) + "/quorum_floor.log";
    const double written = kvfs::bench::MedianRate(path, false);
    const double synced = kvfs::bench::MedianRate(path, true);
    std::printf("bare transactions of three replicas: %.0f/s, synced %.0f/s\n", written, synced);
  } catch (const std::exception& error) {
    std::fprintf(stderr, "quorum_floor: %s\n", error.what());
    return 1;
  }
  return 0;
}
