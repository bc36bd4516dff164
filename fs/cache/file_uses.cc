#include "fs/cache/file_uses.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "kvcore/api/local_replica.h"
#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs {
namespace {

using NameInParent = std::pair<Ino, ByteView>;

NameInParent LastNameOf(const pb::Inode& file) {
  return {file.last_link().parent(), file.last_link().name()};
}

// Whether the edits can be those of a rename, which never shares its record with other calls.
bool MayBeRename(const TreeEdits& edits) {
  constexpr size_t kMaxNames = 4;  // of a rename that puts the file it replaces into the trash
  if (edits.names.size() > kMaxNames) {
    return false;
  }
  std::set<NameInParent> deleted;
  for (const pb::Inode& file : edits.files) {
    if (file.nlink() == 0) {
      deleted.insert(LastNameOf(file));
    }
  }
  for (const NameChange& directory : edits.removed_directories) {
    deleted.emplace(directory.parent, directory.name);
  }
  const bool may_be_exchange = edits.names.size() == 2 && deleted.empty();
  return may_be_exchange || std::ranges::any_of(edits.names, [&](const NameChange& one) {
           return one.inode.ino == 0 && !deleted.contains({one.parent, one.name});
         });
}

// Tells which names each file has lost. A record does not say what a name led to before, but an
// unlink or rename leaves little doubt. Borrows the edits.
class LostNames {
 public:
  explicit LostNames(const TreeEdits& edits) : may_be_rename_(MayBeRename(edits)) {
    for (const NameChange& one : edits.names) {
      names_.emplace(NameInParent(one.parent, one.name), &one);
    }
  }

  std::vector<const NameChange*> Of(const pb::Inode& file) const {
    const auto is_its = [&](const auto& one) { return one.second->inode.ino == file.ino(); };
    std::vector<const NameChange*> lost;
    if (may_be_rename_ && std::ranges::any_of(names_, is_its)) {
      for (const auto& one : names_) {
        if (!is_its(one)) {
          lost.push_back(one.second);
        }
      }
    } else if (const auto last = names_.find(LastNameOf(file));
               last != names_.end() && !is_its(*last)) {
      lost.push_back(last->second);
    }
    return lost;
  }

 private:
  const bool may_be_rename_;
  std::map<NameInParent, const NameChange*> names_;
};

}  // namespace

FileUses::FileUses(client::Client* client, env::Clock* clock)
    : client_(client), cache_(client->local_replica()->cache()), clock_(clock) {}

void FileUses::Touch(Ino ino, Use use) {
  const int64_t now = std::max<int64_t>(clock_->WallNanos() / 1'000'000, 1);
  use.last_millis = use.first_millis == 0 ? now : std::max(now, use.first_millis + 1);
  use.first_millis = use.first_millis == 0 ? now : use.first_millis;
  cache_->SetUse(ino, use);
}

bool FileUses::NoteReopen(Ino ino) {
  constexpr int64_t kMomentMillis = 10'000;
  const Use use = UseOf(ino);
  if (!use.is_kept || clock_->WallNanos() / 1'000'000 > use.last_millis + kMomentMillis) {
    return false;
  }
  Touch(ino, use);
  return true;
}

Status FileUses::NoteOpen(const pb::Inode& file) {
  Use use = UseOf(file.ino());
  if (!use.is_kept) {
    KVFS_ASSIGN_OR_RETURN(const uint64_t here, cache_->CountChunksOf({file.home(), file.ino()}));
    use.is_kept = here >= file.content().data_chunks();
    if (here == 0 && !use.is_kept) {
      use.first_millis = 0;  // only a hit is a reuse
    }
  }
  use.home = file.home();
  Touch(file.ino(), use);
  return Status::Ok();
}

Status FileUses::KeepIfWhole(const pb::Inode& file) {
  if (Use use = UseOf(file.ino()); !use.is_kept) {
    KVFS_ASSIGN_OR_RETURN(const uint64_t here, cache_->CountChunksOf({file.home(), file.ino()}));
    // Each new file is empty at first, so one without chunks here must have been opened.
    if (here > 0 && here >= file.content().data_chunks()) {
      use.home = file.home();
      use.is_kept = true;
      cache_->SetUse(file.ino(), use);
    }
  }
  return Status::Ok();
}

void FileUses::StopKeeping(Ino ino) {
  if (Use use = UseOf(ino); std::exchange(use.is_kept, false)) {
    cache_->SetUse(ino, use);
  }
}

bool FileUses::KeepsIfItFits(const pb::Inode& file) {
  if (file.allocated_bytes() > cache_->limit_bytes()) {
    StopKeeping(file.ino());
  }
  return IsKept(file.ino());
}

uint64_t FileUses::KeyOf(const NameChange& name) const {
  Bytes text = name.name;
  PutFixed64(&text, name.parent);
  return SipHash24(client_->info().name_hash_key, text);
}

void FileUses::PassOn(const TreeEdits& edits, bool passes_keeping) {
  const LostNames lost(edits);
  for (const pb::Inode& file : edits.files) {
    std::optional<Use> use = cache_->UseOf(file.ino());
    if (use.has_value()) {
      use->home = 0;
      use->is_kept &= passes_keeping;
      for (const NameChange* const name : lost.Of(file)) {
        cache_->SetUse(KeyOf(*name), use);
      }
    }
    if (file.nlink() == 0) {
      cache_->SetUse(file.ino(), std::nullopt);
    }
  }
  for (const NameChange& name : edits.names) {
    std::optional<Use> use = cache_->UseOf(KeyOf(name));
    if (use.has_value() && name.inode.ino != name.inode.home) {
      const Use own = UseOf(name.inode.ino);
      use->home = name.inode.home;
      use->first_millis = use->first_millis != 0 ? use->first_millis : own.first_millis;
      use->last_millis = std::max(use->last_millis, own.last_millis);
      use->is_kept = own.is_kept || (use->is_kept && passes_keeping);
      cache_->SetUse(name.inode.ino, use);
      cache_->SetUse(KeyOf(name), std::nullopt);
    }
  }
}

bool FileUses::Inherit(const NameChange& former, InodeRef file) {
  // The former file may have been deleted since the caller looked.
  Use use = UseOf(IsKept(former.inode.ino) ? former.inode.ino : KeyOf(former));
  if (!use.is_kept || IsKept(file.ino)) {
    return false;
  }
  use.home = file.home;
  cache_->SetUse(file.ino, use);
  cache_->SetUse(KeyOf(former), std::nullopt);
  return true;
}

void FileUses::FollowOwn(const TreeEdits& edits, const client::Commit& commit) {
  for (const pb::Inode& file : edits.files) {
    const bool is_created =
        file.size() == 0 && edits.names.size() == 1 && edits.names[0].inode.ino == file.ino();
    if (is_created) {
      Touch(file.ino(), {.home = file.home(), .is_kept = true});
    }
  }
  // Neither a clone nor a rename of an absent file may fetch it.
  for (const client::ChunkPut& put : commit.chunks) {
    if (!put.data.has_value() && IsKept(put.ref.ino) &&
        !client_->local_replica()->HasChunk(put.id)) {
      StopKeeping(put.ref.ino);
    }
  }
  PassOn(edits, /*passes_keeping=*/false);
}

Status FileUses::FollowForeign(const TreeEdits& edits, std::vector<InodeRef>* to_fetch) {
  for (const pb::Inode& file : edits.files) {
    // Content that has come for a pin is no use of the file. A temporary file would otherwise leave
    // its name kept, and the next save of any other file would be fetched.
    const bool was_opened = cache_->UseOf(file.ino()).has_value();
    if (was_opened || !cache_->IsIncoming({file.home(), file.ino()})) {
      KVFS_RETURN_IF_ERROR(KeepIfWhole(file));
    }
  }
  PassOn(edits, /*passes_keeping=*/true);
  for (const pb::Inode& file : edits.files) {
    if (HasChunks(file) && KeepsIfItFits(file)) {
      to_fetch->push_back({file.ino(), file.home()});
    }
  }
  for (const NameChange& name : edits.names) {
    if (IsKept(name.inode.ino)) {
      to_fetch->push_back(name.inode);
    }
  }
  return Status::Ok();
}

}  // namespace kvfs::fs
