#include "fs/names/realms.h"

#include <set>
#include <utility>

#include "fs/model/change_set.h"
#include "fs/model/keys.h"
#include "fs/names/paths.h"

namespace kvfs::fs {
namespace {

constexpr uint32_t kPageItems = 256;

class RealmMaker {
 public:
  RealmMaker(client::Client* client, Ino top) : client_(client), top_(top) {}

  Task<FsResult<RealmReport>> Make() {
    Errno done = co_await LookAbove();
    if (done.ok() && report_.reasons.empty()) {
      done = co_await LookBelow();
    }
    if (done.ok() && report_.reasons.empty()) {
      done = co_await Mark();
    }
    if (done.ok() && report_.reasons.empty()) {
      done = co_await LookBelow();  // what has come in meanwhile
    }
    if (!done.ok()) {
      co_return done;
    }
    co_return std::move(report_);
  }

 private:
  // A file whose records are in one directory, and a name of it in another.
  struct Stretch {
    Ino home = 0;
    Ino parent = 0;
    Bytes name;
  };

  void Refuse(std::string reason) {
    if (report_.reasons.size() < RealmReport::kMostReasons) {
      report_.reasons.push_back(std::move(reason));
    } else {
      report_.has_more = true;
    }
  }

  Task<Errno> LookAbove() {
    auto self = co_await LoadInode(client_, {.ino = top_, .home = top_});
    if (!self.ok()) {
      co_return self.error();
    }
    const Ino project = self->record.project();
    if (project != 0 && project != top_) {
      auto path = co_await PathOfDirectory(client_, project);
      Refuse("it counts towards the quota of " + (path.ok() ? *path : "a parent directory") +
             ", which a restricted client cannot update; give the subtree its own quota first "
             "(kvfs-admin quota), or remove the outer quota");
    }
    const Ino realm = self->record.realm();
    if (realm != 0 && realm != top_) {
      auto path = co_await PathOfDirectory(client_, realm);
      Refuse("it is inside " + (path.ok() ? *path : "another directory") +
             ", which is already a restricted subtree; restricted subtrees cannot be nested");
    }
    co_return Errno();
  }

  // What is in the directory of each kind, page by page.
  template <typename Take>
  Task<Errno> ForEach(Ino directory, Bytes begin, Bytes end, Take take) {
    bool is_more = true;
    while (is_more) {
      auto page = co_await client_->Scan(keys::DirectoryPk(directory), begin, end, kPageItems);
      if (!page.ok()) {
        co_return ToErrno(page.error());
      }
      const Errno taken = co_await take(std::move(page->items), &begin);
      if (!taken.ok()) {
        co_return taken;
      }
      is_more = page->more;
    }
    co_return Errno();
  }

  Task<Errno> LookBelow() {
    directories_.assign(1, top_);
    inside_.clear();
    stretches_.clear();
    while (!directories_.empty()) {
      const Ino directory = directories_.back();
      directories_.pop_back();
      inside_.insert(directory);
      const Errno looked = co_await ForEach(directory, keys::DentryPrefix(),
                                            keys::PrefixEnd(keys::LinkPrefix(UINT64_MAX)),
                                            [&](std::vector<client::Item> items, Bytes* next) {
                                              return Look(directory, items, next);
                                            });
      if (!looked.ok()) {
        co_return looked;
      }
    }
    for (const Stretch& stretch : stretches_) {
      const bool is_named_outside = !inside_.contains(stretch.parent);
      if (is_named_outside || !inside_.contains(stretch.home)) {
        auto path = co_await PathOfDirectory(client_, stretch.parent);
        const std::string file = (path.ok() ? *path : "?") + "/" + stretch.name;
        Refuse(is_named_outside
                   ? file +
                         " is outside the subtree, but the file was created inside it; replace the "
                         "file with a copy (cp -p)"
                   : file +
                         " was created outside the subtree; replace the file with a copy (cp -p)");
      }
    }
    co_return Errno();
  }

  Task<Errno> Look(Ino directory, std::vector<client::Item> items, Bytes* next) {
    const auto note = [&](Ino home, const pb::Link& link) {
      if (home != link.parent()) {
        stretches_.push_back({.home = home, .parent = link.parent(), .name = link.name()});
      }
    };
    for (const client::Item& item : items) {
      const auto tag = static_cast<keys::Tag>(item.ck.front());
      *next = item.ck + '\0';
      if (tag == keys::Tag::kDentry) {
        const auto parts = keys::ParseDentry(item.ck);
        auto dentry = DecodeDentry(item.value());
        if (!parts || !dentry.ok()) {
          co_return EIO;
        }
        if (dentry->ino() != dentry->home()) {
          pb::Link link;
          link.set_parent(directory);
          link.set_name(Bytes(parts->name));
          note(dentry->home(), link);
          continue;
        }
        auto below = co_await LoadInode(client_, {.ino = dentry->ino(), .home = dentry->ino()});
        if (!below.ok()) {
          co_return below.error();
        }
        if (below->record.realm() == dentry->ino()) {
          auto path = co_await PathOfDirectory(client_, dentry->ino());
          Refuse("it contains " + (path.ok() ? *path : "a subdirectory") +
                 ", which is already a restricted subtree; restricted subtrees cannot be nested");
        } else {
          directories_.push_back(dentry->ino());
        }
      } else if (tag == keys::Tag::kInode) {
        auto record = DecodeInode(item.value());
        if (!record.ok()) {
          co_return ToErrno(record.error());
        }
        if (record->has_sole_link() && record->nlink() != 0) {
          note(directory, record->sole_link());
        }
      } else if (tag == keys::Tag::kLink) {
        auto link = DecodeLink(item.value());
        if (!link.ok()) {
          co_return ToErrno(link.error());
        }
        note(directory, *link);
      }
    }
    co_return Errno();
  }

  // From the top down: what is made or moved where the mark is already has it too, or is refused.
  Task<Errno> Mark() {
    directories_.assign(1, top_);
    while (!directories_.empty()) {
      const Ino directory = directories_.back();
      directories_.pop_back();
      const Errno marked = co_await RetryOnConflict([&] { return MarkDirectory(directory); });
      if (!marked.ok()) {
        co_return marked;
      }
      const auto is_known = co_await client_->IsWhole(keys::DirectoryPk(directory));
      if (!is_known.ok() || !*is_known) {
        co_return ETIMEDOUT;
      }
      const Errno files =
          co_await ForEach(directory, keys::InodePrefix(), keys::PrefixEnd(keys::InodePrefix()),
                           [&](std::vector<client::Item> items, Bytes* next) {
                             return MarkFiles(directory, std::move(items), next);
                           });
      if (!files.ok()) {
        co_return files;
      }
      const Errno below =
          co_await ForEach(directory, keys::DentryPrefix(), keys::DentryEnd(),
                           [&](std::vector<client::Item> items, Bytes* next) -> Task<Errno> {
                             for (const client::Item& item : items) {
                               *next = item.ck + '\0';
                               auto dentry = DecodeDentry(item.value());
                               if (dentry.ok() && dentry->ino() == dentry->home()) {
                                 directories_.push_back(dentry->ino());
                               }
                             }
                             co_return Errno();
                           });
      if (!below.ok()) {
        co_return below;
      }
    }
    co_return Errno();
  }

  Task<Errno> MarkDirectory(Ino directory) {
    auto self = co_await LoadInode(client_, {.ino = directory, .home = directory});
    if (!self.ok()) {
      co_return self.error();
    }
    self->record.set_realm(top_);
    ChangeSet changes;
    changes.AllowFrozen();
    changes.Update(*self);
    changes.PutRealm(directory, top_);
    const Errno done = co_await changes.Commit(client_);
    co_return done;
  }

  Task<Errno> MarkFiles(Ino directory, std::vector<client::Item> items, Bytes* next) {
    if (items.empty()) {
      co_return Errno();
    }
    std::vector<InodeRef> refs;
    for (const client::Item& item : items) {
      if (const auto ino = keys::ParseInode(item.ck)) {
        refs.push_back({.ino = *ino, .home = directory});
      }
    }
    const Errno marked = co_await RetryOnConflict([&]() -> Task<Errno> {
      std::vector<InodeRef> copy = refs;
      auto files = co_await LoadInodes(client_, std::move(copy));
      if (!files.ok()) {
        co_return files.error();
      }
      ChangeSet changes;
      changes.AllowFrozen();
      for (auto& file : *files) {
        if (file && file->record.realm() != top_) {
          file->record.set_realm(top_);
          changes.Update(*file);
        }
      }
      const Errno done = changes.empty() ? Errno() : co_await changes.Commit(client_);
      co_return done;
    });
    *next = items.back().ck + '\0';
    co_return marked;
  }

  client::Client* const client_;
  const Ino top_;
  std::vector<Ino> directories_;  // still to be gone through
  std::set<Ino> inside_;
  std::vector<Stretch> stretches_;
  RealmReport report_;
};

}  // namespace

Task<FsResult<RealmReport>> MakeRealm(client::Client* client, Ino directory) {
  RealmMaker maker(client, directory);
  auto made = co_await maker.Make();
  co_return made;
}

}  // namespace kvfs::fs
