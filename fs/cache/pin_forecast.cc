#include "fs/cache/pin_forecast.h"

#include <algorithm>

#include "fs/tree/facts.pb.h"

namespace kvfs::fs {
namespace {

struct RecordNames {
  std::vector<NameChange> left;
  std::vector<NameChange> taken;
};

bool ChangesPlace(const pb::FactChange& change) { return change.fact().kind() == pb::Fact::PLACE; }

// Returns the links of the inode after its changes, and adds the difference to `names`.
std::vector<pb::Link> LinksAfter(const pb::FactChanges::OfInode& inode, std::vector<pb::Link> links,
                                 RecordNames* names) {
  const InodeRef ref{inode.ino(), inode.home()};
  for (const pb::FactChange& change : inode.changes()) {
    if (!ChangesPlace(change)) {
      continue;
    }
    // A file has a register for each link, and a directory has only one.
    const auto replaced = std::ranges::find_if(links, [&](const pb::Link& link) {
      return ref.ino == ref.home || link.link_id() == change.fact().link();
    });
    if (replaced != links.end()) {
      names->left.push_back({replaced->parent(), replaced->name(), {}});
      links.erase(replaced);
    }
    const pb::Place& place = change.fact().place();
    if (!change.only_removes() && !place.is_removed()) {
      pb::Link& link = links.emplace_back();
      link.set_parent(place.parent());
      link.set_name(place.name());
      link.set_link_id(change.fact().link());
      names->taken.push_back({place.parent(), place.name(), ref});
    }
  }
  return links;
}

}  // namespace

PinForecast::PinForecast(client::ContentCache* cache, std::shared_ptr<const PinIndex> pins)
    : cache_(cache), coverage_(std::move(pins), std::bind_front(&PinForecast::LinksOf, this)) {}

Task<Result<InodeLinks>> PinForecast::LinksOf(InodeRef ref) {
  if (const auto found = links_.find(ref.ino); found != links_.end()) {
    co_return InodeLinks(found->second);
  }
  co_return co_await ReadLocalLinks(cache_, ref);
}

void PinForecast::Remember(InodeRef ref, bool is_new, std::vector<pb::Link> links) {
  constexpr size_t kMaxInodes = 262'144;  // of a stash; further ones are judged by the tree
  if (links_.size() == kMaxInodes && !links_.contains(ref.ino)) {
    return;
  }
  if (ref.ino == ref.home) {
    coverage_.ForgetDirectories();
  } else if (!is_new && !links.empty()) {
    renamed_.insert({.home = ref.home, .ino = ref.ino});
  }
  links_[ref.ino] = std::move(links);
}

Task<Status> PinForecast::Follow(ByteView facts) {
  pb::FactChanges changes;
  if (!changes.ParseFromArray(facts.data(), static_cast<int>(facts.size()))) {
    co_return Status::Corruption("the facts of a record are malformed");
  }
  RecordNames names;
  for (const pb::FactChanges::OfInode& inode : changes.inodes()) {
    if (std::ranges::any_of(inode.changes(), ChangesPlace)) {
      const InodeRef ref{inode.ino(), inode.home()};
      KVFS_CO_ASSIGN_OR_RETURN(const InodeLinks before, co_await LinksOf(ref));
      Remember(ref, /*is_new=*/!before.has_value(),
               LinksAfter(inode, before.value_or(std::vector<pb::Link>()), &names));
    }
  }
  // The last change of a name counts, and one inode may take the name that another leaves.
  std::vector<NameChange> all = std::move(names.left);
  all.insert(all.end(), names.taken.begin(), names.taken.end());
  if (const auto index = coverage_.index(); index->IsConcernedBy(all)) {
    pb::Pins pins = index->pins();
    FollowNames(all, &pins);
    coverage_.SetPins(std::move(pins));
  }
  co_return Status::Ok();
}

}  // namespace kvfs::fs
