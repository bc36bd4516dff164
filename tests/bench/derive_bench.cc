// derive_bench DIR [FILES]: how long one machine takes to derive its tree from the records of
// another, when each of FILES files conflicts. The store is a real engine in DIR; there is no
// network.
#include <chrono>
#include <cstdio>
#include <string>

#include "kvcore/env/posix/posix_env.h"
#include "kvcore/node/store/engine_local_store.h"
#include "tests/derive/machine.h"

namespace {

using kvfs::fs::derive::Machine;
using kvfs::fs::derive::Record;
using Clock = std::chrono::steady_clock;

enum class Scenario : uint8_t { kWritten, kCreated };

void WriteAll(Machine& machine, int files) {
  for (int i = 0; i < files; ++i) {
    machine->Write("/d/" + std::to_string(i),
                   std::string(200, static_cast<char>('0' + machine.number())));
  }
}

// Returns false if the store fails.
bool Measure(const std::string& directory, Scenario scenario, int files) {
  Machine base(1, nullptr, Machine::Checks::kNone);
  if (scenario == Scenario::kWritten) {
    base->Mkdir("/d");
    WriteAll(base, files);
  }
  Machine early(2, &base, Machine::Checks::kNone);
  Machine late(3, &base, Machine::Checks::kNone);
  for (Machine* const side : {&early, &late}) {
    (*side)->Mkdir("/d");  // with kCreated the two unite, and the early one lists all entries
    WriteAll(*side, files);
  }

  kvfs::env::posix::PosixEnv posix(2);
  const auto db = kvfs::engine::Db::Open({}, posix.env(), directory);
  if (!db.ok()) {
    std::fprintf(stderr, "%s\n", db.status().message().c_str());
    return false;
  }
  kvfs::node::EngineLocalStore store(db->get());
  const kvfs::fs::FilesystemRules rules;
  const kvfs::journal::TreeStore tree(&store, &rules, base.client()->info().name_hash_key);
  const auto apply = [&](const Record& record) {
    auto plan = tree.PlanRecord(record);
    for (Record head; plan.ok() && store.Apply(std::move(plan->writes), {}).ok();
         plan = tree.PlanNextPart(&head)) {
      if (!plan->is_unfinished) {
        return true;
      }
    }
    return false;
  };
  bool is_ok = std::ranges::all_of(late.log(), apply);
  std::chrono::duration<double> total{};
  std::chrono::duration<double> longest{};
  for (const Record& record : early.log()) {
    if (!late.Has(record)) {
      const Clock::time_point began = Clock::now();
      is_ok = is_ok && apply(record);
      const std::chrono::duration<double> taken = Clock::now() - began;
      total += taken;
      longest = std::max(longest, taken);
    }
  }
  std::printf("%d files %s on both sides: %.2f s, the longest record %.3f s\n", files,
              scenario == Scenario::kWritten ? "written" : "created", total.count(),
              longest.count());
  return is_ok;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc < 2 || argc > 3) {
    std::fputs("usage: derive_bench DIR [FILES]\n", stderr);
    return 2;
  }
  const std::string directory = argv[1];
  const int files = argc > 2 ? std::stoi(argv[2]) : 10'000;
  return Measure(directory + "/written", Scenario::kWritten, files) &&
                 Measure(directory + "/created", Scenario::kCreated, files)
             ? 0
             : 1;
}
