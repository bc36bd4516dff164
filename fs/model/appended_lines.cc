#include "fs/model/appended_lines.h"

#include <algorithm>
#include "fs/model/git_format.h"
#include "fs/model/lineage.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs::appended_lines {
namespace {

using Writer = pb::Appends::Writer;

uint64_t BytesBy(const pb::Appends& appends, uint32_t id) {
  const auto found = std::ranges::find(appends.writers(), id, &Writer::id);
  return found == appends.writers().end() ? 0 : found->bytes();
}

void SetBytesBy(uint32_t id, uint64_t bytes, pb::Appends* appends) {
  const auto found = std::ranges::find(*appends->mutable_writers(), id, &Writer::id);
  Writer* const writer =
      found == appends->mutable_writers()->end() ? appends->add_writers() : &*found;
  writer->set_id(id);
  writer->set_bytes(bytes);
}

bool IsBinary(unsigned char byte) {
  return byte < '\a' || (byte > '\r' && byte < ' ' && byte != '\x1b');
}

void AddRun(uint32_t writer, uint64_t bytes, pb::Appends* appends) {
  constexpr int kMaxRuns = 32;
  auto& runs = *appends->mutable_runs();
  if (runs.empty() || runs.rbegin()->writer() != writer) {
    runs.DeleteSubrange(0, runs.size() >= kMaxRuns ? 1 : 0);
    runs.Add()->set_writer(writer);
  }
  runs.rbegin()->set_bytes(runs.rbegin()->bytes() + bytes);
}

}  // namespace

uint32_t Count(uint64_t machine, uint64_t bytes, pb::Inode* record) {
  // Two files can be joined too, so a machine is a different writer in each.
  const auto writer = static_cast<uint32_t>(SipHash24({machine, record->ino()}, {}));
  const uint64_t before = BytesBy(record->appends(), writer);
  if (!record->has_appends() || (before == 0 && record->appends().writers_size() >= kMaxWriters)) {
    record->clear_appends();
    record->mutable_appends()->set_base_revision(RevisionOf(*record));
    record->mutable_appends()->set_base_size(record->size());
  }
  SetBytesBy(writer, before + bytes, record->mutable_appends());
  return writer;
}

bool HaveSameBase(const pb::Inode& a, const pb::Inode& b) {
  const auto is_counted = [](const pb::Inode& record) {
    return record.has_appends() &&
           record.appends().base_size() + MissingBytes({}, record.appends()) == record.size();
  };
  return is_counted(a) && is_counted(b) && a.appends().base_size() == b.appends().base_size() &&
         a.appends().base_revision() == b.appends().base_revision() &&
         (a.ino() == b.ino() || a.appends().base_size() == 0);
}

bool ShareWriter(const pb::Appends& a, const pb::Appends& b) {
  return std::ranges::any_of(a.writers(),
                             [&b](const Writer& writer) { return BytesBy(b, writer.id()) > 0; });
}

uint64_t MissingBytes(const pb::Appends& own, const pb::Appends& other) {
  uint64_t missing = 0;
  for (const Writer& writer : other.writers()) {
    missing += writer.bytes() - std::min(writer.bytes(), BytesBy(own, writer.id()));
  }
  return missing;
}

// Each append since the last join of `other` was made on top of all bytes before it. If `own` has
// everything up to that join, what it has of `other` is therefore a prefix.
std::optional<pb::Appends> Join(const pb::Appends& own, const pb::Appends& other) {
  pb::Appends joined = own;
  for (const Writer& writer : other.writers()) {
    const uint64_t known = BytesBy(own, writer.id());
    if (known < writer.joined_bytes()) {
      return std::nullopt;
    }
    SetBytesBy(writer.id(), std::max(known, writer.bytes()), &joined);
  }
  if (MissingBytes(own, other) > 0) {
    for (Writer& writer : *joined.mutable_writers()) {
      writer.set_joined_bytes(writer.bytes());
    }
  }
  return joined.writers_size() <= kMaxWriters ? std::optional(joined) : std::nullopt;
}

// The copy of a reflog may be the only sign of a commit that is on no branch.
bool AreLines(ByteView text) {
  return text.empty() ||
         (text.ends_with('\n') && std::ranges::none_of(text, IsBinary) && !git::IsReflog(text));
}

void Describe(uint32_t writer, ByteView text, pb::Appends* appends) {
  AddRun(writer, text.size(), appends);
  appends->set_ends_line(text.ends_with('\n'));
  appends->set_has_binary(appends->has_binary() || std::ranges::any_of(text, IsBinary) ||
                          git::IsReflog(text));
}

std::optional<JoinPlan> PlanJoin(const pb::Inode& own, const pb::Inode& other) {
  constexpr uint64_t kMaxJoinedBytes = 8U << 20;
  // What was appended before the tree was derived has no runs. Only its bytes tell whether it is
  // text.
  const auto is_text = [](const pb::Appends& one) {
    return (one.ends_line() || one.runs().empty()) && !one.has_binary();
  };
  const pb::Appends& known = own.appends();
  if (!HaveSameBase(own, other) || !is_text(known) || !is_text(other.appends()) ||
      MissingBytes(known, other.appends()) > kMaxJoinedBytes) {
    return std::nullopt;
  }
  // Takes the runs off the end of `other`, and collects the parts of them that are missing.
  pb::Appends rest = other.appends();
  uint64_t end = other.size();
  std::vector<std::pair<uint32_t, Piece>> missing;
  for (auto run = other.appends().runs().rbegin(); run != other.appends().runs().rend(); ++run) {
    const uint64_t count = BytesBy(rest, run->writer());
    if (run->bytes() > count) {
      return std::nullopt;
    }
    const uint64_t size =
        std::min(run->bytes(), count - std::min(count, BytesBy(known, run->writer())));
    if (size > 0) {
      missing.emplace_back(run->writer(), Piece{end - size, size});
    }
    SetBytesBy(run->writer(), count - run->bytes(), &rest);
    end -= run->bytes();
  }
  // What precedes the runs is joined as one piece, under the condition of Join().
  for (Writer& writer : *rest.mutable_writers()) {
    writer.set_joined_bytes(std::min(writer.joined_bytes(), writer.bytes()));
  }
  std::optional<pb::Appends> joined = Join(known, rest);
  if (!joined.has_value()) {
    return std::nullopt;
  }
  JoinPlan plan{.pieces = {}, .joined = std::move(*joined)};
  if (const uint64_t size = MissingBytes(known, rest); size > 0) {
    plan.pieces.push_back({end - size, size});
    plan.joined.clear_runs();
  }
  for (auto one = missing.rbegin(); one != missing.rend(); ++one) {
    const auto& [writer, piece] = *one;
    plan.pieces.push_back(piece);
    SetBytesBy(writer, BytesBy(plan.joined, writer) + piece.size, &plan.joined);
    AddRun(writer, piece.size, &plan.joined);
  }
  for (Writer& writer : *plan.joined.mutable_writers()) {
    writer.set_joined_bytes(writer.bytes());
  }
  return plan;
}

}  // namespace kvfs::fs::appended_lines
