#include "fs/tree/inode_view.h"

#include <algorithm>
#include <cassert>

#include "fs/model/inode_store.h"
#include "fs/model/posix.h"
#include "fs/model/sqlite_format.h"
#include "fs/model/xattr_names.h"
#include "fs/tree/absorption.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::derive {
namespace {

// Returns the claim of `value` to `place`, or to where a pin has put it.
pb::Claim ClaimOf(pb::Claim::Kind kind, Ino ino, const pb::Fact& value, const pb::Place& place,
                  const pb::Fact* pin) {
  pb::Claim claim;
  claim.set_kind(kind);
  claim.set_link(value.link());
  *claim.mutable_value() = value.stamp();
  claim.set_ino(ino);
  pb::Place& wanted = *claim.mutable_place();
  wanted = pin != nullptr ? pin->place() : place;
  wanted.set_link_id(value.place().link_id());
  wanted.clear_former();
  if (!wanted.has_named_by()) {
    *wanted.mutable_named_by() = value.stamp();
  }
  claim.set_is_pinned(pin != nullptr);
  claim.set_competes(value.competes());
  if (pin != nullptr && pin->record().has_conflict()) {
    *claim.mutable_origin() = pin->record().conflict();
  }
  return claim;
}

// Only the contents of the first tier that has any compete for the file.
enum class Tier : uint8_t {
  kWork,       // somebody has written it, and nobody has deleted it since
  kLastShown,  // spare, but the file had it when it was deleted
  kSpare,      // holds no work of its own
  kPinned,     // an operation has seen it as a copy, so it stays one (rule 7)
};

// Of the contents of one tier, the greatest stays in the file.
struct ContentRank {
  bool belongs_to_winner = false;   // A WAL or journal follows its database (rule 9).
  bool has_bytes = false;           // An empty save never displaces content.
  client::HybridTime saved_at = 0;  // The latest save wins.

  auto operator<=>(const ContentRank&) const = default;
};

// The steps of ViewFile().
class FileViewer {
 public:
  FileViewer(const InodeFacts& file, const DatabaseLookup& lookup) : file_(file), lookup_(lookup) {}

  InodeView Run() {
    const pb::Fact* const attributes = Latest(file_.own, pb::Fact::ATTRIBUTES);
    if (attributes != nullptr) {
      ClaimNames();
    }
    view_.is_alive = !view_.claims.empty();
    ReadContents(attributes != nullptr ? attributes->record().mode() : 0);
    const std::vector<const Content*> ranked = attributes != nullptr ? Rank() : Contents();
    ShowWinner(ranked.empty() ? nullptr : ranked.front());
    for (const Content& content : contents_) {
      if (!ranked.empty() && &content == ranked.front()) {
        continue;
      }
      if (content.pin != nullptr || (view_.is_alive && std::ranges::contains(ranked, &content))) {
        ShowCopy(content);
      } else {
        view_.absorbed.push_back(content.subject.stamp);
      }
    }
    for (pb::Claim& claim : view_.claims) {
      if (claim.link() == 0 || claim.link() == view_.claims.front().link()) {
        FollowDatabase(view_.SubjectOf(claim.ino()).record, &claim);
      }
    }
    return std::move(view_);
  }

 private:
  struct Content {
    const pb::Fact* value = nullptr;
    const pb::Fact* pin = nullptr;
    const pb::Fact* spare = nullptr;
    Subject subject;  // with only the content
  };
  using Contents = std::vector<const Content*>;

  // Concurrent renames leave a link with several places, which show as hard links.
  void ClaimNames() {
    const Ino ino = file_.ref.ino;
    for (const auto& [link, part] : file_.links) {
      bool is_latest = true;
      for (const pb::Fact* value : ValuesOf(part, pb::Fact::PLACE)) {
        const pb::Fact* const pin = FindAnnotation(part, pb::Fact::PIN, *value);
        pb::Claim claim = ClaimOf(pb::Claim::LINK, ino, *value, value->place(), pin);
        // Each name needs a link id of its own, so only the latest place keeps the register's.
        claim.mutable_place()->set_link_id(
            std::exchange(is_latest, false) ? link : DerivedLinkId(ino, link, SeatId(claim)));
        view_.claims.push_back(std::move(claim));
      }
    }
    const auto revives = [this](const pb::Fact* mark) { return Revives(*mark); };
    if (view_.claims.empty() && std::ranges::any_of(ValuesOf(file_.own, pb::Fact::MARK), revives)) {
      const pb::Fact* const mark = Latest(file_.own, pb::Fact::MARK);
      view_.claims.push_back(ClaimOf(pb::Claim::REVIVED, ino, *mark, mark->place(),
                                     FindAnnotation(file_.own, pb::Fact::PIN, *mark)));
    }
  }

  // A deletion makes all contents spare that it has seen.
  bool Revives(const pb::Fact& mark) const {
    const auto is_deleted_later = [&](const pb::Fact* content) {
      const pb::Fact* const spare = FindAnnotation(file_.own, pb::Fact::SPARE, *content);
      return spare != nullptr && StampOf(mark) < StampOf(*spare);
    };
    return !mark.is_for_group() ||
           !std::ranges::all_of(ValuesOf(file_.own, pb::Fact::CONTENT), is_deleted_later);
  }

  // The writer of a draft shows that, and the other machines what it is to replace.
  std::vector<const pb::Fact*> ContentsForViewer() const {
    std::vector<const pb::Fact*> values = ValuesOf(file_.own, pb::Fact::CONTENT);
    const auto is_withheld = [this](const pb::Fact* value) {
      const uint64_t writer = DraftWriterOf(file_, *value);
      return (writer != 0 && writer != file_.viewer) || IsFormerFor(file_.viewer, file_, *value);
    };
    if (!std::ranges::all_of(values, is_withheld)) {
      std::erase_if(values, is_withheld);
    }
    return values;
  }

  void ReadContents(uint32_t mode) {
    for (const pb::Fact* value : ContentsForViewer()) {
      Content& content = contents_.emplace_back();
      content.value = value;
      content.pin = FindAnnotation(file_.own, pb::Fact::PIN, *value);
      content.spare = FindAnnotation(file_.own, pb::Fact::SPARE, *value);
      content.subject.bytes = value->value();
      content.subject.withheld = value->withheld();
      content.subject.stamp = StampOf(*value);
      pb::Inode& record = content.subject.record = value->record();
      record.set_ino(file_.ref.ino);
      record.set_mode(mode);
      if (const pb::Fact* const lineage = FindAnnotation(file_.own, pb::Fact::LINEAGE, *value)) {
        record.clear_ancestry();
        record.clear_edition();
        record.clear_earlier();
        record.MergeFrom(lineage->record());
      }
      for (const pb::Family::Member& member : record.family().companions()) {
        view_.companions.insert(member.ino());
      }
    }
  }

  // Returns the database of a companion, if that lists it.
  const InodeView* DatabaseOf(const pb::Inode& record) {
    const pb::Family::Member& member = record.family().database();
    if (!lookup_ || member.ino() == member.home() || member.ino() == 0 || record.size() == 0) {
      return nullptr;
    }
    const auto [at, is_new] = databases_.try_emplace(member.ino());
    if (is_new) {
      at->second = lookup_({.ino = member.ino(), .home = member.home()});
    }
    return at->second.companions.contains(file_.ref.ino) ? &at->second : nullptr;
  }

  // The side whose database has won keeps its companion's inode, and so its descriptors.
  bool BelongsToWinner(const pb::Inode& record) {
    const InodeView* const database = DatabaseOf(record);
    return database != nullptr && database->self.has_value() &&
           database->self->record.family().commit() == record.family().commit();
  }

  // Returns the contents that no other absorbs, the best first. Pinned ones count only if a live
  // file has no other, and spare ones only if it has no other that is not pinned.
  Contents Rank() {
    const auto tier = [](const Content& one) {
      if (one.pin != nullptr) {
        return Tier::kPinned;
      }
      if (one.spare == nullptr) {
        return Tier::kWork;
      }
      return one.spare->was_shown() ? Tier::kLastShown : Tier::kSpare;
    };
    Tier best = view_.is_alive ? Tier::kPinned : Tier::kSpare;
    for (const Content& content : contents_) {
      best = std::min(best, tier(content));
    }
    Contents rivals;
    for (const Content& content : contents_) {
      if (tier(content) == best) {
        rivals.push_back(&content);
      }
    }
    if (rivals.size() < 2) {
      return rivals;
    }
    // Stable, so that the order of the facts breaks a tie, which is the same on every machine.
    std::ranges::stable_sort(rivals, std::greater(), [this](const Content* one) {
      const SaveRank save = RankOf(one->subject.record);
      return ContentRank{.belongs_to_winner = BelongsToWinner(one->subject.record),
                         .has_bytes = save.has_bytes,
                         .saved_at = save.saved_at};
    });
    const Reduction reduction = Reduce(rivals.size(), [&](size_t heir, size_t version) {
      return Absorbs(rivals[heir]->subject, rivals[version]->subject);
    });
    Contents ranked;
    for (const size_t kept : reduction.kept) {
      ranked.push_back(rivals[kept]);
    }
    assert(!ranked.empty() && "a content is left out only for an heir that is kept");
    if (best != Tier::kWork) {
      return {ranked.front()};  // only work is worth a new copy
    }
    return ranked;
  }

  void ShowWinner(const Content* winner) {
    std::vector<client::HybridTime> outvoted;
    for (const Content& content : contents_) {
      if (&content != winner) {
        outvoted.push_back(content.subject.record.mtime().set_at());
      }
    }
    view_.self = JoinAttributes(file_, outvoted);
    if (!view_.self.has_value() || winner == nullptr) {
      return;
    }
    CopyContent(winner->subject.record, &view_.self->record);
    view_.self->bytes = winner->subject.bytes;
    view_.self->withheld = winner->subject.withheld;
    view_.self->stamp = winner->subject.stamp;
    if (ValuesOf(file_.own, pb::Fact::ATTRIBUTES).size() > 1) {
      JoinTime(view_.self->record.mutable_mtime(), winner->subject.record.mtime());
    }
    if (DraftWriterOf(file_, *winner->value) != 0) {  // its times wait with it
      JoinTime(view_.self->record.mutable_mtime(), winner->subject.record.mtime());
      JoinTime(view_.self->record.mutable_ctime(), winner->subject.record.mtime());
    }
  }

  // A copy has the winner's attributes, until a pin has saved those of that moment.
  void ShowCopy(const Content& content) {
    const VersionStamp& stamp = content.subject.stamp;
    Subject copy = content.subject;
    const Subject owner =
        content.pin != nullptr ? SavedIn(*content.pin) : view_.self.value_or(copy);
    copy.source = file_.ref.ino;
    copy.xattrs = owner.xattrs;
    // A copy gets no privileges: neither capabilities nor, below, the set-id bits.
    copy.xattrs.erase(Bytes(kCapabilityName));
    pb::Inode& record = copy.record;
    record.set_ino(CopyIno(file_.ref.ino, stamp.dot));
    record.set_home(file_.ref.home);
    const uint32_t type = S_ISLNK(owner.record.mode()) ? S_IFLNK : S_IFREG;
    record.set_mode(type | (owner.record.mode() & (S_IRWXU | S_IRWXG | S_IRWXO | S_ISVTX)));
    record.set_uid(owner.record.uid());
    record.set_gid(owner.record.gid());
    record.set_realm(owner.record.realm());
    *record.mutable_btime() = owner.record.btime();
    *record.mutable_atime() = *record.mutable_ctime() = record.mtime();
    *record.mutable_conflict() = OriginOf(file_.ref.ino, stamp);
    AlignXattrs(&copy);

    pb::Place beside = view_.is_alive ? view_.claims.front().place() : pb::Place();
    beside.set_is_beside(true);
    beside.clear_named_by();
    pb::Claim claim = ClaimOf(pb::Claim::COPY, record.ino(), *content.value, beside, content.pin);
    claim.mutable_place()->set_link_id(DerivedLinkId(record.ino(), 0, {}));
    *claim.mutable_origin() = record.conflict();
    view_.claims.push_back(std::move(claim));
    view_.copies.push_back(std::move(copy));
  }

  static Subject SavedIn(const pb::Fact& pin) {
    Subject saved;
    saved.record = pin.record();
    for (const pb::Xattr& xattr : pin.xattrs()) {
      saved.xattrs[xattr.name()] = xattr.value();
    }
    return saved;
  }

  // A WAL or journal would corrupt any version of the database but the one of its own commit.
  void FollowDatabase(const pb::Inode& record, pb::Claim* claim) {
    const InodeView* const database = claim->is_pinned() ? nullptr : DatabaseOf(record);
    const auto companion =
        database != nullptr ? sqlite::ParseCompanion(claim->place().name()) : std::nullopt;
    if (!companion.has_value()) {
      return;
    }
    const Bytes suffix = sqlite::NameOfCompanion({}, companion->kind);
    for (const pb::Claim& leader : database->claims) {
      if (database->SubjectOf(leader.ino()).record.family().commit() != record.family().commit()) {
        continue;
      }
      if (leader.place().name().size() + suffix.size() > kMaxNameBytes) {
        break;
      }
      claim->mutable_place()->set_parent(leader.place().parent());
      claim->mutable_place()->set_name(leader.place().name() + suffix);
      claim->mutable_place()->set_is_beside(false);
      claim->set_leader(leader.ino());
      claim->set_suffix(suffix);
      return;
    }
    claim->mutable_place()->set_is_beside(claim->place().is_beside() || database->is_alive);
  }

  const InodeFacts& file_;
  const DatabaseLookup& lookup_;
  InodeView view_;
  std::vector<Content> contents_;  // the latest first
  std::map<Ino, InodeView> databases_;
};

pb::Claim LastResort(Ino directory) {
  pb::Fact none;
  pb::Place& place = *none.mutable_place();
  const bool is_lost_and_found = directory == kLostAndFoundIno;
  place.set_parent(is_lost_and_found ? kRootIno : kLostAndFoundIno);
  place.set_name(is_lost_and_found ? "lost+found" : "#" + std::to_string(directory));
  place.set_link_id(DerivedLinkId(directory, 0, {}));
  return ClaimOf(pb::Claim::DIRECTORY, directory, none, place, nullptr);
}

// Present places come before removed ones, and all of them before the former ones.
void ListPlaces(const InodeFacts& directory, InodeView* view) {
  const Ino ino = directory.ref.ino;
  std::vector<const pb::Fact*> values = ValuesOf(directory.own, pb::Fact::PLACE);
  std::stable_partition(values.begin(), values.end(),
                        [](const pb::Fact* one) { return !one->place().is_removed(); });
  for (const pb::Fact* value : values) {
    const pb::Fact* const pin = FindAnnotation(directory.own, pb::Fact::PIN, *value);
    if (pin != nullptr) {
      view->places.push_back(ClaimOf(pb::Claim::DIRECTORY, ino, *value, value->place(), pin));
    }
    view->places.push_back(ClaimOf(pb::Claim::DIRECTORY, ino, *value, value->place(), nullptr));
    view->is_alive |= pin != nullptr || !value->place().is_removed();
  }
  for (const pb::Fact* value : values) {
    for (const pb::Place& former : value->place().former()) {
      view->places.push_back(ClaimOf(pb::Claim::DIRECTORY, ino, *value, former, nullptr));
    }
  }
  view->places.push_back(LastResort(ino));
}

}  // namespace

const Subject& InodeView::SubjectOf(Ino ino) const {
  if (self.has_value() && self->record.ino() == ino) {
    return *self;
  }
  const auto copy =
      std::ranges::find(copies, ino, [](const Subject& one) { return one.record.ino(); });
  assert(copy != copies.end() && "each claim has a subject");
  return *copy;
}

Bytes SeatId(const pb::Claim& claim) {
  Bytes id(1, static_cast<char>(claim.kind()));
  if (claim.kind() == pb::Claim::LINK || claim.kind() == pb::Claim::COPY) {
    PutVarint64(&id, claim.link());
    PutFixed64(&id, claim.value().actor());
    PutVarint64(&id, claim.value().counter());
  }
  return id;
}

InodeView ViewFile(const InodeFacts& file, const DatabaseLookup& lookup) {
  if (WantsName(file) && Latest(file.own, pb::Fact::CONTENT) == nullptr) {
    return {};  // it would look empty, until the machine that has kept it states its content again
  }
  return FileViewer(file, lookup).Run();
}

std::vector<InodeRef> CompanionsOf(const InodeFacts& file) {
  std::vector<InodeRef> companions;
  for (const pb::Fact* content : ValuesOf(file.own, pb::Fact::CONTENT)) {
    for (const pb::Family::Member& member : content->record().family().companions()) {
      if (member.ino() != member.home() && member.ino() != 0) {
        companions.push_back({.ino = member.ino(), .home = member.home()});
      }
    }
  }
  return companions;
}

InodeView ViewDirectory(const InodeFacts& directory, const InodeFacts& root) {
  InodeView view;
  view.self = JoinAttributes(directory);
  if (!view.self.has_value() && directory.ref.ino != kRootIno) {
    const pb::Inode owner = JoinAttributes(root).value_or(Subject()).record;
    pb::Inode& record = view.self.emplace().record;
    record.set_ino(directory.ref.ino);
    record.set_home(directory.ref.ino);
    record.set_mode(S_IFDIR | S_IRWXU);
    record.set_uid(owner.uid());
    record.set_gid(owner.gid());
  }
  view.is_alive = Latest(directory.own, pb::Fact::MARK) != nullptr;
  ListPlaces(directory, &view);
  const pb::Fact* const limits = Latest(directory.own, pb::Fact::QUOTA);
  if (pb::Quota quota;
      limits != nullptr && !limits->value().empty() && quota.ParseFromString(limits->value())) {
    view.quota = std::move(quota);
  }
  return view;
}

}  // namespace kvfs::fs::derive
