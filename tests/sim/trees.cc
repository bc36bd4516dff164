#include "tests/sim/trees.h"

#include <algorithm>
#include <utility>

#include "fs/fsck/fsck.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/files/content_reader.h"
#include "kvcore/node/store/store_check.h"
#include "kvcore/ops/findings.h"
#include "tools/common/cli/fsck_report.h"

namespace kvfs::sim {
namespace {

using env::sim::Happens;
using env::sim::Uniform;

constexpr uint64_t kMostBytes = 1u << 20;
constexpr size_t kSharedBytes = 32;  // of files that everybody writes

}  // namespace

Trees::Trees(const NodeWorkloadParts& given) : NodeWorkload(given) {
  for (int client = 0; client < given.clients; ++client) {
    mounts_.emplace_back(given, static_cast<size_t>(client));
  }
}

Task<void> Trees::Setup() {
  for (Mount& mount : mounts_) {
    const bool is_ready = co_await mount.Ready();
    if (!is_ready) {
      std::fprintf(stderr, "a mount does not start\n");
      std::abort();
    }
  }
}

Task<void> Trees::Close() {
  for (Mount& mount : mounts_) {
    co_await mount.Stop();
  }
}

Bytes Trees::NewContent(int client, int number) {
  const Bytes mark = "<" + std::to_string(client) + "-" + std::to_string(number) + ">";
  // Beside the record, in one chunk, in two.
  const uint64_t sizes[] = {0, 10'000, 150'000};
  Bytes content = mark + Bytes(sizes[Happens(random(), 0.7) ? 0 : 1 + Uniform(random(), 2)], 'x');
  written_.insert(content);
  return content;
}

Task<fs::Ino> Trees::AnyDirectory(Mount* mount) {
  fs::Ino ino = fs::kRootIno;
  while (Happens(random(), 0.6)) {
    const Bytes name(1, static_cast<char>('a' + Uniform(random(), 3)));
    const auto next = co_await mount->vfs->Lookup(ino, name);
    if (!next.ok()) {
      break;
    }
    ino = next->attr.ino;
  }
  co_return ino;
}

Task<bool> Trees::Write(Mount* mount, fs::Ino ino, uint64_t handle, uint64_t offset, Bytes data) {
  const auto written = co_await mount->vfs->Write(ino, handle, offset, std::move(data));
  fs::Errno synced;
  if (parts().syncs) {
    synced = co_await mount->vfs->Fsync(ino, handle, false);
  }
  const fs::Errno flushed = co_await mount->vfs->Flush(ino, handle);
  const fs::Errno released = co_await mount->vfs->Release(ino, handle);
  co_return written.ok() && synced.ok() && flushed.ok() && released.ok();
}

Task<fs::Ino> Trees::Create(Mount* mount, fs::Ino parent, Bytes name, Bytes content) {
  const auto created =
      co_await mount->vfs->CreateFile(parent, std::move(name), 0644, O_RDWR | O_TRUNC, who_);
  if (!created.ok()) {
    co_return 0;
  }
  const fs::Ino ino = created->attr.ino;
  const bool is_written = co_await Write(mount, ino, created->open.handle, 0, std::move(content));
  co_return is_written ? ino : 0;
}

Task<void> Trees::ChangeOwn(Mount* mount, size_t which, int client, int number) {
  // Whatever fails, nobody knows what it is then.
  OwnFile file = std::move(mount->files[which]);
  mount->files.erase(mount->files.begin() + static_cast<ptrdiff_t>(which));
  if (!file.is_everywhere) {
    const auto is_whole = co_await mount->client->IsWhole(fs::keys::DirectoryPk(file.home));
    file.is_everywhere = is_whole.ok() && *is_whole;
  }
  // What was written without a majority may lie where nobody is reached now. Then the mount sees
  // what was before, and what it does to that stands beside it in the end, as a conflict.
  const Bytes seen = co_await ReadFile(mount, file.ino);
  if (seen != file.content) {
    co_return;
  }
  const uint64_t what = Uniform(random(), 4);
  bool is_known = false;
  if (what == 0) {
    const fs::Errno unlinked = co_await mount->vfs->Unlink(file.parent, file.name);
    // Else it may have taken away an older version only, which what was written last outlives.
    if (unlinked.ok() && file.is_everywhere && !parts().syncs) {
      removed_.insert(file.content);
    }
    co_return;
  }
  if (what == 1) {
    const fs::Ino target = co_await AnyDirectory(mount);
    const fs::Errno moved = co_await mount->vfs->Rename(file.parent, file.name, target, file.name,
                                                        fs::RenameMode::kReplace);
    is_known = true;  // here or there
    file.parent = moved.ok() ? target : file.parent;
  } else {
    const bool is_append = what == 2;
    const auto open = co_await mount->vfs->Open(file.ino, is_append ? O_RDWR : O_RDWR | O_TRUNC);
    if (!open.ok()) {
      co_return;
    }
    const Bytes opened = co_await ReadOpen(mount, file.ino, open->handle);
    if (is_append && opened != file.content) {  // as above: another home may have answered by now
      (void)(co_await mount->vfs->Release(file.ino, open->handle)).ok();
      co_return;
    }
    const Bytes data = NewContent(client, number);
    const uint64_t offset = is_append ? file.content.size() : 0;
    file.content = is_append ? file.content + data : data;
    written_.insert(file.content);
    file.is_everywhere = false;
    is_known = co_await Write(mount, file.ino, open->handle, offset, data);
  }
  if (is_known) {
    mount->files.push_back(std::move(file));
  }
}

Task<void> Trees::ChangeDirectories(Mount* mount) {
  const fs::Ino parent = co_await AnyDirectory(mount);
  const Bytes name(1, static_cast<char>('a' + Uniform(random(), 3)));
  const uint64_t what = Uniform(random(), 4);
  if (what < 2) {
    (void)(co_await mount->vfs->MakeDirectory(parent, name, 0755, who_)).ok();
  } else if (what == 2) {
    (void)(co_await mount->vfs->RemoveDirectory(parent, name)).ok();
  } else {
    const fs::Ino target = co_await AnyDirectory(mount);
    const Bytes new_name(1, static_cast<char>('a' + Uniform(random(), 3)));
    (void)(co_await mount->vfs->Rename(parent, name, target, new_name, fs::RenameMode::kReplace))
        .ok();
  }
}

Task<void> Trees::Step(int client, int number) {
  Mount* const mount = &mounts_[static_cast<size_t>(client)];
  const int starts = mount->starts();
  const bool is_ready = co_await mount->Ready();
  if (mount->starts() != starts) {  // it no longer knows their inode numbers
    std::ranges::move(std::exchange(mount->files, {}), std::back_inserter(mount->earlier_files));
  }
  if (mount->is_local_first()) {  // its operations take no time, so the faults would pass it by
    co_await env::SleepFor(&parts().cluster->world().scheduler(),
                           static_cast<int64_t>(Uniform(random(), 500'000)));
  }
  if (!is_ready) {
    co_return;
  }
  const uint64_t what = Uniform(random(), 10);
  if (what < 3) {
    co_await ChangeDirectories(mount);
  } else if (what < 6 && !mount->files.empty()) {
    const size_t which = Uniform(random(), mount->files.size());
    co_await ChangeOwn(mount, which, client, number);
  } else if (what < 7) {
    const fs::Ino parent = co_await AnyDirectory(mount);
    const Bytes name = "shared" + std::to_string(Uniform(random(), 2));
    // All of one size: who writes after another who had it open too leaves nothing of his.
    const std::string mark = "<" + std::to_string(client) + "-" + std::to_string(number) + ">";
    const Bytes content = mark + Bytes(kSharedBytes - mark.size(), '.');
    written_.insert(content);
    (void)co_await Create(mount, parent, name, content);
  } else {
    OwnFile file;
    file.home = file.parent = co_await AnyDirectory(mount);
    file.name = "own" + std::to_string(client) + "-" + std::to_string(number);
    file.content = NewContent(client, number);
    file.ino = co_await Create(mount, file.parent, file.name, file.content);
    if (file.ino != 0) {
      mount->files.push_back(std::move(file));
    }
  }
  ++done_;
}

Task<Bytes> Trees::ReadFile(Mount* mount, fs::Ino ino) {
  const auto open = co_await mount->vfs->Open(ino, O_RDONLY);
  if (!open.ok()) {
    co_return "errno " + std::to_string(open.error().value());
  }
  Bytes bytes = co_await ReadOpen(mount, ino, open->handle);
  (void)(co_await mount->vfs->Release(ino, open->handle)).ok();
  co_return bytes;
}

Task<Bytes> Trees::ReadOpen(Mount* mount, fs::Ino ino, uint64_t handle) {
  const auto pieces = co_await mount->vfs->Read(ino, handle, 0, kMostBytes);
  if (!pieces.ok()) {
    co_return "errno " + std::to_string(pieces.error().value());
  }
  co_return fs::JoinPieces(*pieces);
}

Task<std::string> Trees::Collect(Mount* mount, fs::Ino ino, std::string path, Tree* tree) {
  constexpr size_t kLongestPath = 1000;  // of fewer than a hundred directories
  if (path.size() > kLongestPath) {
    co_return "a directory lies in itself: " + path.substr(0, 60);
  }
  const auto handle = co_await mount->vfs->OpenDirectory(ino);
  if (!handle.ok()) {
    co_return path + " cannot be opened: errno " + std::to_string(handle.error().value());
  }
  std::vector<Bytes> names;
  const fs::Errno listed = co_await mount->vfs->ReadDirectory(
      ino, *handle, 0, false, [&names](const fs::DirEntry& entry, const fs::Attr*) {
        if (entry.name != "." && entry.name != "..") {
          names.emplace_back(entry.name);
        }
        return true;
      });
  (void)(co_await mount->vfs->ReleaseDirectory(ino, *handle)).ok();
  if (!listed.ok()) {
    co_return path + " cannot be listed: errno " + std::to_string(listed.value());
  }
  for (const Bytes& name : names) {
    const std::string below = path + "/" + name;
    const auto found = co_await mount->vfs->Lookup(ino, name);
    if (!found.ok() && found.error() == fs::Errno(ENOENT) && mount == &mounts_.front()) {
      continue;  // it led nowhere, and is gone for having been looked at: others must not see it
    }
    if (!found.ok()) {
      co_return below + " leads nowhere: errno " + std::to_string(found.error().value());
    }
    if (!S_ISDIR(found->attr.mode)) {
      (*tree)[below] = co_await ReadFile(mount, found->attr.ino);
      continue;
    }
    (*tree)[below] = "dir";
    std::string wrong = co_await Collect(mount, found->attr.ino, below, tree);
    if (!wrong.empty()) {
      co_return wrong;
    }
  }
  co_return "";
}

Task<std::string> Trees::Fsck() {
  auto& cluster = *parts().cluster;
  std::set<Bytes> pks;
  for (size_t node = 0; node < cluster.nodes(); ++node) {
    const auto some = node::ListPartitionKeys(cluster.node(node)->store());
    if (!some.ok()) {
      co_return some.status().ToString();
    }
    pks.insert(some->begin(), some->end());
  }
  const auto report = co_await fs::CheckFilesystem(
      mounts_[0].client, cluster.world().machine(cluster.nodes()).env(),
      fs::HomesAmong(std::vector<Bytes>(pks.begin(), pks.end())), false);
  if (!report.ok()) {
    co_return "fsck fails: errno " + std::to_string(report.error().value());
  }
  admin::CheckResponse check;
  tools::AddFsckReport(*report, &check);
  if (!ops::HasProblems(check)) {
    co_return "";
  }
  std::string wrong = "fsck finds " + std::to_string(check.problem_count()) + " problems\n";
  for (const admin::Problem& problem : check.problems()) {
    wrong += "fsck: " + problem.kind() + " " + problem.path() + " " + problem.message() + "\n";
  }
  co_return wrong;
}

std::string Trees::Compare(const Tree& tree) const {
  std::set<Bytes> held;
  for (const auto& [path, what] : tree) {
    if (what == "dir") {
      continue;
    }
    held.insert(what);
    // Created and not yet written, perhaps by who gave up then.
    if (!what.empty() && !written_.contains(what)) {
      return path + " holds what nobody wrote: " + std::to_string(what.size()) + " bytes, " +
             what.substr(0, 20);
    }
    if (removed_.contains(what)) {
      return path + " was removed, and is there: " + what.substr(0, 20);
    }
  }
  for (const Mount& mount : mounts_) {
    std::vector<OwnFile> files = mount.files;
    files.insert(files.end(), mount.earlier_files.begin(), mount.earlier_files.end());
    for (const OwnFile& file : files) {
      if (!held.contains(file.content)) {
        return file.name + " is lost, or not what was written last: " + file.content.substr(0, 20);
      }
    }
  }
  return "";
}

Task<std::string> Trees::Check() {
  for (Mount& mount : mounts_) {
    const bool is_ready = co_await mount.Ready();
    if (!is_ready) {
      co_return "a mount does not start";
    }
  }
  Tree first;
  for (size_t i = 0; i < mounts_.size(); ++i) {
    Tree tree;
    std::string wrong = co_await Collect(&mounts_[i], fs::kRootIno, "", &tree);
    if (!wrong.empty()) {
      co_return "mount " + std::to_string(i) + ": " + wrong;
    }
    if (i == 0) {
      first = std::move(tree);
    } else if (tree != first) {
      const auto differs = std::mismatch(first.begin(), first.end(), tree.begin(), tree.end());
      const auto& path = differs.first != first.end() ? *differs.first : *differs.second;
      co_return "mounts 0 and " + std::to_string(i) + " see different trees: " + path.first;
    }
  }
  std::string wrong = Compare(first);
  if (wrong.empty()) {
    wrong = co_await Fsck();
  }
  co_return wrong;
}

}  // namespace kvfs::sim
