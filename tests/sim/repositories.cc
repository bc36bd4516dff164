#include "tests/sim/repositories.h"

#include <cassert>

#include "kvcore/env/sim/sim_random.h"
#include "tests/sim/workload.h"

namespace kvfs::sim {
namespace {

// 0 for an empty ref.
int CommitOf(const std::string& ref) {
  return static_cast<int>(std::strtol(ref.c_str(), nullptr, 10));
}

constexpr int kKeptObjects = 3;
constexpr int kObjectDirectories = 4;

std::string RepositoryOf(size_t writer) { return "repo" + std::to_string(writer); }
std::string RefOf(size_t writer) { return "refs/" + std::to_string(writer); }

std::string ObjectOf(size_t writer, int commit) {
  return RepositoryOf(writer) + "/" + std::to_string(commit % kObjectDirectories) + "/" +
         std::to_string(commit);
}

// Inline, in one chunk, or in two of which one is the same each time.
Bytes ObjectContent(size_t writer, int commit) {
  const std::array<size_t, 5> sizes{0, 10, 10'000, 0, 140'000};
  return Bytes(sizes[static_cast<size_t>(commit) % sizes.size()], 'x') + ObjectOf(writer, commit);
}

// Overwritten in place, so that its chunk is dropped and then put again.
Bytes IndexContent(int commit) { return Bytes(20'000, commit % 2 == 0 ? 'e' : 'o'); }

std::string ErrorText(const std::string& path, fs::Errno error) {
  return path + ": errno " + std::to_string(error.value());
}

}  // namespace

Repositories::Repositories(const NodeWorkloadParts& given) : NodeWorkload(given) {
  for (int client = 0; client < given.clients; ++client) {
    mounts_.emplace_back(given, static_cast<size_t>(client));
  }
}

Task<void> Repositories::Setup() {
  for (Mount& mount : mounts_) {
    [[maybe_unused]] const bool is_ready = co_await mount.Ready();
    assert(is_ready);
  }
  SimFiles files(mounts_.front().vfs);
  bool is_made = (co_await files.MakeDirectory("refs")).ok();
  for (size_t writer = 0; writer < mounts_.size(); ++writer) {
    is_made &= (co_await files.MakeDirectory(RepositoryOf(writer))).ok();
    for (int i = 0; i < kObjectDirectories; ++i) {
      is_made &=
          (co_await files.MakeDirectory(RepositoryOf(writer) + "/" + std::to_string(i))).ok();
    }
    is_made &= (co_await files.Write(ObjectOf(writer, 0), ObjectContent(writer, 0))).ok();
    is_made &= (co_await files.Write(RepositoryOf(writer) + "/index", IndexContent(0))).ok();
    is_made &= (co_await files.Write(RefOf(writer), "0")).ok();
  }
  assert(is_made);
  co_await env::SleepFor(&parts().cluster->world().scheduler(), 10 * kSecond);
}

Task<void> Repositories::Close() {
  for (Mount& mount : mounts_) {
    co_await mount.Stop();
  }
}

Task<void> Repositories::Isolate() {
  node::test::SimNodes& cluster = *parts().cluster;
  const auto links = cluster.world().bus().Partition({1 + env::sim::Uniform(random(), 3)});
  co_await env::SleepFor(
      &cluster.world().scheduler(),
      3 * kSecond + static_cast<int64_t>(env::sim::Uniform(random(), 6 * kSecond)));
  for (const auto& [from, to] : links) {
    cluster.world().bus().Mend(from, to);
  }
}

Task<void> Repositories::Commit(size_t writer) {
  Mount& mount = mounts_[writer];
  SimFiles files(mount.vfs);
  const auto ref = co_await files.Read(RefOf(writer));
  if (!ref.ok()) {
    co_return;
  }
  const int commit = CommitOf(*ref) + 1;
  const std::string repository = RepositoryOf(writer);
  const auto uses_trunk = [&mount] {
    return !mount.is_local_first() || mount.node()->journal()->mode() != journal::Mode::kLocal;
  };
  const bool used_trunk = uses_trunk();
  mount.has_used_trunk |= used_trunk;
  fs::Errno error = co_await files.Write(ObjectOf(writer, commit), ObjectContent(writer, commit));
  if (error.ok()) {
    error = co_await files.WriteAt(repository + "/index", 0, IndexContent(commit));
  }
  if (error.ok()) {
    error = co_await files.Write(repository + "/next", std::to_string(commit));
  }
  if (error.ok()) {
    error = co_await files.Rename(repository + "/next", RefOf(writer));
  }
  mount.has_used_trunk |= uses_trunk();
  if (!error.ok()) {
    // A journal commit that fails has not happened, and cannot happen later.
    mount.has_failed |= used_trunk || uses_trunk();
    co_return;
  }
  mount.seen[writer] = commit;
  if (env::sim::Happens(random(), 0.5)) {
    const fs::Errno synced = co_await files.Sync();
    mount.durable = synced.ok() ? commit : mount.durable;
  }
  if (commit >= kKeptObjects) {
    (void)(co_await files.Unlink(ObjectOf(writer, commit - kKeptObjects))).ok();
  }
}

Task<std::string> Repositories::Inspect(size_t reader, size_t writer, bool may_be_absent) {
  const auto is_absent = [may_be_absent](const fs::FsResult<Bytes>& read) {
    return may_be_absent && !read.ok() && read.error() == fs::Errno(ETIMEDOUT);
  };
  Mount& mount = mounts_[reader];
  SimFiles files(mount.vfs);
  std::string wrong;
  const auto ref = co_await files.Read(RefOf(writer));
  const int commit = ref.ok() ? CommitOf(*ref) : 0;
  if (!ref.ok() || ref->empty()) {
    co_return ref.ok() ? RefOf(writer) + " is empty" : ErrorText(RefOf(writer), ref.error());
  }
  int& seen = mount.seen[writer];
  if (commit < seen) {
    wrong = RefOf(writer) + " went back from " + std::to_string(seen) + " to " + *ref;
  }
  seen = commit;
  const auto index = co_await files.Read(RepositoryOf(writer) + "/index");
  if (index.ok() ? *index != IndexContent(0) && *index != IndexContent(1) : !is_absent(index)) {
    wrong = index.ok() ? "the index is mixed" : ErrorText("the index", index.error());
  }
  const std::string path = ObjectOf(writer, commit);
  const auto object = co_await files.Read(path);
  if (object.ok() ? *object != ObjectContent(writer, commit) : !is_absent(object)) {
    const auto later = co_await files.Read(RefOf(writer));
    if (!later.ok() || CommitOf(*later) < commit + kKeptObjects) {
      wrong = object.ok() ? path + " is incomplete" : ErrorText(path, object.error());
    }
  }
  co_return wrong;
}

Task<void> Repositories::Step(int client, int number) {
  const auto self = static_cast<size_t>(client);
  Mount& mount = mounts_[self];
  node::test::SimNodes& cluster = *parts().cluster;
  co_await env::SleepFor(&cluster.world().scheduler(),
                         static_cast<int64_t>(env::sim::Uniform(random(), kSecond / 2)));
  ++done_;
  if (client == 0 && number % 12 == 5) {
    co_await Isolate();
  }
  const bool is_ready = co_await mount.Ready();
  if (!is_ready) {
    co_return;
  }
  if (mount.is_local_first() && std::exchange(mount.losses, cluster.losses(self)) != mount.losses) {
    mount.seen = {{self, mount.durable}};
  }
  for (size_t writer = 0; writer < mounts_.size() && mount.is_local_first(); ++writer) {
    const journal::Replicator& journal = *mount.node()->journal();
    const bool was_local = journal.mode() == journal::Mode::kLocal;
    const bool had_chunks = !cluster.WasWiped(self) || !node::test::MayLackChunks(mount.node());
    const bool has_thin = !journal.shared().members->Get()->thin.empty();
    const std::string wrong = co_await Inspect(self, writer, /*may_be_absent=*/has_thin);
    // The order of a quorum mount's writes is not promised, nor the content on a replaced disk that
    // is still being filled.
    const bool is_promised = parts().disks_work && cluster.node(self) == mount.node() &&
                             had_chunks && was_local && journal.mode() == journal::Mode::kLocal &&
                             mounts_[writer].is_local_first() && !mounts_[writer].has_used_trunk;
    if (parts().disks_work && writer != self && mounts_[writer].is_local_first()) {
      ++(is_promised ? checks_.applied : checks_.waived);
    }
    if (wrong_.empty() && !wrong.empty() && is_promised) {
      wrong_ =
          "mount " + std::to_string(self) + " at " + std::to_string(Now() / 1000) + " ms: " + wrong;
    }
  }
  co_await Commit(self);
}

Task<std::string> Repositories::Check() {
  // Conflict copies are made some time after the merge.
  co_await env::SleepFor(&parts().cluster->world().scheduler(), 15 * kSecond);
  std::string wrong = wrong_;
  for (size_t reader = 0; reader < mounts_.size() && wrong.empty(); ++reader) {
    const bool is_ready = co_await mounts_[reader].Ready();
    if (!is_ready) {
      co_return "mount " + std::to_string(reader) + " does not start";
    }
    SimFiles files(mounts_[reader].vfs);
    for (size_t writer = 0; writer < mounts_.size(); ++writer) {
      if (mounts_[writer].has_failed || (parts().syncs && mounts_[writer].has_used_trunk)) {
        continue;
      }
      mounts_[reader].seen[writer] = mounts_[writer].durable;
      wrong += co_await Inspect(reader, writer);
      const std::vector<std::string> directories{"refs", RepositoryOf(writer)};
      for (const std::string& directory : directories) {
        const auto names = co_await files.List(directory);
        for (const std::string& name : names.ok() ? *names : std::set<std::string>()) {
          const bool is_its = directory != "refs" || name.starts_with(std::to_string(writer));
          if (is_its && name.contains("conflict")) {
            wrong += "its only writer caused the conflict " + directory + "/" + name;
          }
        }
      }
    }
  }
  co_return wrong;
}

}  // namespace kvfs::sim
