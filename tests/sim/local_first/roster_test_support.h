// A fixture of five simulated machines with keys, which are added and removed as `kvfs invite` and
// `kvfs remove` do it. The bus drops what the transport would refuse.
#pragma once

#include "kvcore/journal/vault/crypto.h"
#include "kvcore/ops/removals.h"
#include "kvcore/ops/take_part.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {

inline constexpr size_t kD = 3;
inline constexpr size_t kE = 4;

class FiveMachines : public Household {
 protected:
  static constexpr size_t kMachines = 5;
  using Machines = std::set<size_t>;

  // The first `founders` machines vote and are on. The others are off until they are invited.
  explicit FiveMachines(size_t founders = 2, uint64_t seed = 11, const AdjustNode& adjust = {})
      : FiveMachines(std::make_shared<Keys>(founders), founders, seed, adjust) {}

  static Bytes SecretOf(size_t machine) {
    return Bytes(SecretKey::kBytes, static_cast<char>(machine + 1));
  }

  // `machine` joins by a token of `inviter`.
  void Invite(size_t inviter, size_t machine,
              journal::Storage storage = journal::Storage::kFilling) {
    Admit(inviter, machine, storage);
    Boot(machine);
  }
  void Admit(size_t inviter, size_t machine, journal::Storage storage, bool is_read_only = false) {
    node::Grant key = KeyOf(machine);
    key.is_read_only = is_read_only;
    key.storage = storage;
    ASSERT_TRUE(nodes_.Run(nodes_.node(inviter)->access()->Add(key)).ok());
    for (const auto& [node, name] : nodes_.node(inviter)->NodeNames()) {
      keys_->files[machine].insert(node - 1);
    }
  }
  void LockOut(size_t remover, size_t machine) {
    ASSERT_TRUE(nodes_.Run(ops::RemoveMachine(nodes_.node(remover), KeyOf(machine))).ok());
  }
  void LetIn(size_t on, size_t machine) {
    ASSERT_TRUE(nodes_.Run(nodes_.node(on)->access()->Add(KeyOf(machine))).ok());
  }

  // Replaces the earlier `is_lost`, and may be empty.
  void DropAlso(const std::function<bool(const env::Message&)>& is_lost) {
    bus().SetFilter([keys = keys_, is_lost](const env::Message& message) {
      return !keys->Refuses(message.from, message.to) && !keys->Refuses(message.to, message.from) &&
             !(is_lost && is_lost(message));
    });
  }

  bool IsOn(size_t machine) { return nodes_.node(machine) != nullptr; }
  // Switches all others off first.
  void RunOnly(const Machines& wanted) {
    for (size_t machine = 0; machine < kMachines; ++machine) {
      if (IsOn(machine) && !wanted.contains(machine)) {
        SwitchOff(machine);
      }
    }
    Sleep(kSecond);  // for their last messages to be lost
    for (const size_t machine : wanted) {
      if (!IsOn(machine)) {
        Boot(machine);
      }
    }
    Sleep(20 * kSecond);
  }
  Machines MembersOn(size_t machine) { return ToMachines(nodes_.node(machine)->members()->nodes); }
  // Returns nothing during a layout change.
  Machines VotersOn(size_t machine) {
    const auto members = nodes_.node(machine)->members();
    return members->voters.sets.size() > 1 ? Machines() : ToMachines(members->voters.homes);
  }
  bool VotersBecome(size_t on, const Machines& voters) {
    return Within(120 * kSecond, [&] { return VotersOn(on) == voters; });
  }
  bool Shows(size_t machine, const std::string& path, const Bytes& content) {
    for (int look = 0; look < 60 && Read(machine, path) != content; ++look) {
      Sleep(kSecond);
    }
    return Read(machine, path) == content;
  }
  void MakeStrong(size_t machine, const std::string& path) {
    MakeDirectory(machine, path);
    fs::Vfs* const vfs = mounts_[machine].vfs;
    ASSERT_TRUE(
        nodes_.Run(vfs->SetXattr(Find(machine, path), "user.kvfs.consistency", "strong", 0, false))
            .ok());
  }
  std::vector<std::string> StuckJobs(size_t machine) {
    std::vector<std::string> stuck;
    for (const env::JobState& job : nodes_.node(machine)->jobs()->ListStuck()) {
      stuck.push_back(job.name + ": " + job.last_error.message());
    }
    return stuck;
  }

 private:
  struct Keys {
    explicit Keys(size_t founders) {
      for (size_t machine = 0; machine < founders * founders; ++machine) {
        files[machine / founders].insert(machine % founders);
      }
    }
    bool Refuses(env::NodeId node, env::NodeId other) const {
      return node <= kMachines && other <= kMachines && !allowed[node - 1].contains(other);
    }

    std::array<Machines, kMachines> files;  // the keys that each machine starts with
    std::array<std::set<env::NodeId>, kMachines> allowed;
  };

  static node::Grant KeyOf(size_t machine) {
    node::Grant key;
    std::ranges::copy(journal::vault::PublicKeyOf(SecretOf(machine)), key.key.begin());
    key.role = node::Role::kNode;
    key.node = machine + 1;
    return key;
  }
  static Machines ToMachines(const std::vector<env::NodeId>& nodes) {
    Machines machines;
    for (const env::NodeId node : nodes) {
      machines.insert(node - 1);
    }
    return machines;
  }
  static AdjustNode WithKeys(const std::shared_ptr<Keys>& keys, const AdjustNode& adjust) {
    return [keys, adjust](node::ClusterNodeOptions* options) {
      const size_t self = options->self - 1;
      if (adjust) {
        adjust(options);
      }
      std::ranges::copy(SecretOf(self), options->journal.vault.secret.data());
      options->access.is_on = true;
      std::ranges::transform(keys->files[self], std::back_inserter(options->access.own), KeyOf);
      options->access.client_number = [](const node::AccessKey& key) { return key[0]; };
      options->access.changed = [keys, self](const std::vector<node::Grant>& allowed) {
        keys->allowed[self].clear();
        for (const node::Grant& grant : allowed) {
          keys->allowed[self].insert(grant.node);
        }
      };
    };
  }

  FiveMachines(std::shared_ptr<Keys> keys, size_t founders, uint64_t seed, const AdjustNode& adjust)
      : Household(WithKeys(keys, adjust),
                  {.seed = seed, .machines = kMachines, .voters = founders}),
        keys_(std::move(keys)) {
    for (size_t machine = founders; machine < kMachines; ++machine) {
      SwitchOff(machine);
    }
    DropAlso({});
    Sleep(10 * kSecond);
  }

  const std::shared_ptr<Keys> keys_;
};

}  // namespace kvfs::sim
