#include "tests/sim/own_files.h"

#include <cassert>
#include <utility>

#include "fs/files/content_reader.h"
#include "fs/model/posix.h"
#include "tests/sim/sim_mount.h"
#include "tests/sim/workload.h"

namespace kvfs::sim {
namespace {

using env::sim::Happens;
using env::sim::Uniform;

constexpr size_t kFilesPerMount = 4;
constexpr uint64_t kMaxReadBytes = 1u << 20;

std::string Describe(const std::optional<Bytes>& content) {
  return content.has_value()
             ? "'" + content->substr(0, 12) + "' (" + std::to_string(content->size()) + " bytes)"
             : "no file";
}

}  // namespace

OwnFiles::OwnFiles(const NodeWorkloadParts& given)
    : NodeWorkload(given), mounts_(static_cast<size_t>(given.clients)) {
  for (size_t number = 0; number < mounts_.size(); ++number) {
    mounts_[number].number = number;
    mounts_[number].directory_name = "dir" + std::to_string(number);
  }
}

Task<void> OwnFiles::Start(Mount* mount) {
  node::test::SimNodes* const cluster = parts().cluster;
  const size_t machine = mount->number % 2;
  const env::Env env = cluster->world().machine(cluster->nodes() + machine).env();
  client::ClusterClientOptions client_options = SimMount::OptionsAt(parts(), machine);
  client_options.inode_block = 1024;
  client_options.branched.directory = "/mount" + std::to_string(mount->number);
  [[maybe_unused]] const Status made =
      env.files->CreateDirectory(client_options.branched.directory);
  assert(made.ok());
  do {
    mount->client = co_await cluster->OpenClient(machine, client_options);
  } while (mount->client == nullptr);
  fs::VfsOptions options;
  options.is_shared = true;
  options.orphan_grace_micros = 60 * kSecond;
  while (true) {
    mount->vfs = fs::Vfs::Create(options, mount->client, env);
    const fs::Errno started = co_await mount->vfs->Start(who_);
    if (started.ok()) {
      co_return;
    }
    (void)(co_await mount->vfs->Stop()).ok();
    co_await env::SleepFor(env.scheduler, kSecond);
  }
}

Task<void> OwnFiles::Restart(Mount* mount) {
  (void)(co_await mount->vfs->Stop()).ok();
  mount->vfs.reset();
  co_await mount->client->Close();
  co_await Start(mount);
}

Task<void> OwnFiles::Setup() {
  for (Mount& mount : mounts_) {
    co_await Start(&mount);
    const auto made =
        co_await mount.vfs->MakeDirectory(fs::kRootIno, mount.directory_name, 0755, who_);
    assert(made.ok());
    mount.directory = made->attr.ino;
  }
}

Task<void> OwnFiles::Close() {
  for (Mount& mount : mounts_) {
    (void)(co_await mount.vfs->Stop()).ok();
  }
}

Task<void> OwnFiles::CutAndHeal() {
  node::test::SimNodes& cluster = *parts().cluster;
  const auto links = cluster.world().bus().Partition(
      {1 + Uniform(random(), cluster.nodes()), cluster.ClientId(1)});
  co_await env::SleepFor(&cluster.world().scheduler(),
                         4 * kSecond + static_cast<int64_t>(Uniform(random(), 6 * kSecond)));
  // Connections come back one by one.
  for (const auto& [from, to] : links) {
    cluster.world().bus().Mend(from, to);
    co_await env::SleepFor(&cluster.world().scheduler(),
                           static_cast<int64_t>(Uniform(random(), kSecond / 4)));
  }
}

Task<bool> OwnFiles::Write(Mount* mount, File file) {
  fs::Vfs* const vfs = mount->vfs.get();
  const auto opened =
      co_await vfs->CreateFile(file.parent, file.name, 0644, O_RDWR | O_TRUNC, who_);
  if (!opened.ok()) {
    co_return false;
  }
  const fs::Ino ino = opened->attr.ino;
  const uint64_t handle = opened->open.handle;
  const auto written = co_await vfs->Write(ino, handle, 0, *file.content);
  const fs::Errno synced = co_await vfs->Fsync(ino, handle, false);
  const fs::Errno flushed = co_await vfs->Flush(ino, handle);
  const fs::Errno released = co_await vfs->Release(ino, handle);
  co_return written.ok() && synced.ok() && flushed.ok() && released.ok();
}

Task<fs::FsResult<Bytes>> OwnFiles::Read(Mount* mount, File file) {
  fs::Vfs* const vfs = mount->vfs.get();
  const auto found = co_await vfs->Lookup(file.parent, file.name);
  if (!found.ok()) {
    co_return found.error();
  }
  const fs::Ino ino = found->attr.ino;
  const auto opened = co_await vfs->Open(ino, O_RDONLY);
  if (!opened.ok()) {
    co_return opened.error();
  }
  const auto pieces = co_await vfs->Read(ino, opened->handle, 0, kMaxReadBytes);
  (void)(co_await vfs->Release(ino, opened->handle)).ok();
  if (!pieces.ok()) {
    co_return pieces.error();
  }
  co_return fs::JoinPieces(*pieces);
}

Task<fs::FsResult<std::set<Bytes>>> OwnFiles::List(Mount* mount, fs::Ino directory) {
  const auto handle = co_await mount->vfs->OpenDirectory(directory);
  if (!handle.ok()) {
    co_return handle.error();
  }
  std::set<Bytes> names;
  const fs::Errno listed = co_await mount->vfs->ReadDirectory(
      directory, *handle, 0, false, [&names](const fs::DirEntry& entry, const fs::Attr*) {
        names.emplace(entry.name);
        return true;
      });
  (void)(co_await mount->vfs->ReleaseDirectory(directory, *handle)).ok();
  if (!listed.ok()) {
    co_return listed;
  }
  co_return names;
}

Task<std::string> OwnFiles::CheckContent(Mount* mount, File file, bool must_work) {
  const auto read = co_await Read(mount, file);
  std::optional<Bytes> seen;
  if (read.ok()) {
    seen = *read;
  } else if (read.error() != fs::Errno(ENOENT)) {
    co_return must_work ? file.name + ": errno " + std::to_string(read.error().value()) : "";
  }
  co_return seen == file.content
      ? ""
      : file.name + " went back from " + Describe(file.content) + " to " + Describe(seen);
}

Task<std::string> OwnFiles::CheckNames(Mount* mount, fs::Ino directory, bool must_work) {
  const auto names = co_await List(mount, directory);
  if (!names.ok()) {
    co_return must_work ? "a listing fails: errno " + std::to_string(names.error().value()) : "";
  }
  for (const File& file : mount->files) {
    if (file.parent != directory) {
      continue;
    }
    if (names->contains(file.name) != file.content.has_value()) {
      co_return file.name + (file.content.has_value() ? " is not listed" : " is listed again");
    }
    const Bytes copy = file.name + ".conflict";
    if (const auto next = names->lower_bound(copy);
        next != names->end() && next->starts_with(copy)) {
      co_return "its only writer caused the conflict " + *next;
    }
  }
  co_return "";
}

void OwnFiles::Report(const Mount& mount, const std::string& wrong) {
  if (wrong_.empty() && !wrong.empty()) {
    wrong_ = "mount " + std::to_string(mount.number) + " at " + std::to_string(Now() / 1000) +
             " ms: " + wrong;
  }
}

Task<void> OwnFiles::Step(int client, int number) {
  Mount* const mount = &mounts_[static_cast<size_t>(client)];
  co_await env::SleepFor(&parts().cluster->world().scheduler(),
                         static_cast<int64_t>(Uniform(random(), kSecond)));
  ++done_;
  if (client == 0 && number % 8 == 0) {
    co_await CutAndHeal();
    co_return;
  }
  if (Happens(random(), 0.1)) {
    co_await Restart(mount);
  }
  // As the kernel does before it uses a directory.
  const auto walked = co_await mount->vfs->Lookup(fs::kRootIno, mount->directory_name);
  if (!walked.ok()) {
    Report(*mount, walked.error() == fs::Errno(ENOENT) ? "its directory is gone" : "");
    co_return;
  }
  const std::string mark = std::to_string(client) + "-" + std::to_string(number);
  const size_t which = Uniform(random(), kFilesPerMount);
  File file{Happens(random(), 0.5) ? fs::kRootIno : mount->directory, "f" + mark, std::nullopt};
  if (which < mount->files.size()) {
    file = mount->files[which];
    Report(*mount, co_await CheckContent(mount, file, false));
    Report(*mount, co_await CheckNames(mount, file.parent, false));
    if (Happens(random(), 0.3)) {
      co_return;
    }
    mount->files.erase(mount->files.begin() + static_cast<ptrdiff_t>(which));
  }
  bool is_acknowledged = false;
  if (file.content.has_value() && Happens(random(), 0.2)) {
    file.content.reset();
    const fs::Errno removed = co_await mount->vfs->Unlink(file.parent, file.name);
    const fs::Errno synced = co_await mount->vfs->FsyncDirectory(file.parent);
    is_acknowledged = removed.ok() && synced.ok();
  } else if (file.content.has_value() && Happens(random(), 0.25)) {
    const File old{file.parent, std::exchange(file.name, "r" + mark), std::nullopt};
    file.parent = Happens(random(), 0.5) ? fs::kRootIno : mount->directory;
    const fs::Errno renamed = co_await mount->vfs->Rename(old.parent, old.name, file.parent,
                                                          file.name, fs::RenameMode::kReplace);
    const fs::Errno synced = co_await mount->vfs->FsyncDirectory(file.parent);
    is_acknowledged = renamed.ok() && synced.ok();
    if (is_acknowledged) {
      mount->files.push_back(old);
    }
  } else {
    // Inline or in a chunk, and of another length each time.
    file.content = mark + Bytes(Uniform(random(), Happens(random(), 0.8) ? 100 : 20'000), 'x');
    is_acknowledged = co_await Write(mount, file);
  }
  if (is_acknowledged) {
    mount->files.push_back(std::move(file));
  }
}

Task<std::string> OwnFiles::Check() {
  // Conflict copies are made some time after the merge.
  co_await env::SleepFor(&parts().cluster->world().scheduler(), 15 * kSecond);
  std::string wrong = wrong_;
  for (Mount& mount : mounts_) {
    (void)(co_await mount.vfs->Lookup(fs::kRootIno, mount.directory_name)).ok();
    for (const fs::Ino directory : {fs::kRootIno, mount.directory}) {
      wrong += co_await CheckNames(&mount, directory, true);
    }
    for (const File& file : mount.files) {
      wrong += co_await CheckContent(&mount, file, true);
    }
  }
  co_return wrong;
}

}  // namespace kvfs::sim
