#include "tests/sim/node_registers.h"

#include <utility>

namespace kvfs::sim {

using client::Assert;
using env::sim::Happens;
using env::sim::Uniform;

NodeRegisters::NodeRegisters(const NodeWorkloadParts& given) : NodeWorkload(given) {
  for (int client = 0; client < parts().clients; ++client) {
    clients_.push_back(parts().cluster->AnotherClient(static_cast<size_t>(client) % 2,
                                                      node::test::SimNodes::ClientOptions(false)));
  }
}

Task<void> NodeRegisters::Step(int client, int number) {
  const std::string pk = "pk" + std::to_string(Uniform(random(), 4));
  const std::string ck = Happens(random(), 0.8) ? "a" : "b";
  if (Happens(random(), 0.4)) {
    (void)co_await Read(client, pk, ck);
  } else {
    const bool is_swap = Happens(random(), 0.5);
    co_await Change(client, number, pk, ck, is_swap);
  }
}

Task<NodeRegisters::ReadResult> NodeRegisters::Read(int client, std::string pk, std::string ck) {
  Operation read;
  read.key = pk + "/" + ck;
  read.client = client;
  read.begin = Now();
  client::ItemKey key(pk, ck);
  auto item = co_await clients_[static_cast<size_t>(client)]->Get(std::move(key));
  if (!item.ok()) {
    co_return std::nullopt;
  }
  read.result = Operation::Result::kOk;
  read.end = Now();
  read.value = item->has_value() ? (*item)->value() : "";
  history_.Add(std::move(read));
  ++done_;
  co_return std::move(*item);
}

Task<void> NodeRegisters::Change(int client, int number, std::string pk, std::string ck,
                                 bool is_swap) {
  Operation change;
  change.key = pk + "/" + ck;
  change.client = client;
  change.value = std::to_string(client) + "-" + std::to_string(number);
  change.kind = is_swap ? Operation::Kind::kSwap : Operation::Kind::kWrite;
  client::Txn txn = node::test::Put(pk, ck, change.value);
  if (is_swap) {
    const auto item = co_await Read(client, pk, ck);
    if (!item.has_value()) {
      co_return;
    }
    Assert& unchanged = txn.asserts.emplace_back();
    unchanged.kind = item->has_value() ? Assert::Kind::kVersion : Assert::Kind::kAbsent;
    unchanged.ck = ck;
    if (item->has_value()) {
      unchanged.version = (*item)->version;
      change.expected = (*item)->value();
    }
  }
  client::Commit commit;
  commit.txns.push_back(std::move(txn));
  commit.sync = parts().syncs;
  change.begin = Now();
  const auto told = co_await clients_[static_cast<size_t>(client)]->Submit(std::move(commit));
  if (told.status.ok() || told.status.code() == Code::kConflict) {
    change.end = Now();
    change.result = told.status.ok() ? Operation::Result::kOk : Operation::Result::kConflict;
  }  // else it may have happened, and may happen yet
  history_.Add(std::move(change));
  ++done_;
}

Task<std::string> NodeRegisters::Check() { co_return history_.FindViolation().value_or(""); }

}  // namespace kvfs::sim
