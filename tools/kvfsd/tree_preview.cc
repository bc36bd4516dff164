#include "tools/kvfsd/tree_preview.h"

#include <sys/stat.h>

#include <map>

#include "fs/content/content.h"
#include "fs/content/patch.h"
#include "fs/history/moments/moments.pb.h"
#include "fs/local/ignore_list.h"
#include "fs/model/conflict.h"
#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {
namespace {

constexpr size_t kMaxPreviewPaths = 900'000;  // they fill one message

class Previewer {
 public:
  Previewer(const journal::Shared* shared, Bytes code) : shared_(shared), code_(std::move(code)) {}

  Task<Result<Bytes>> Run() {
    for (open_ = {{.ino = fs::kRootIno}}; !open_.empty() && marks_.size() <= kMaxPreviewPaths;) {
      KVFS_CO_RETURN_IF_ERROR(shared_->journal->ReadTree([this] { return ListPage(); }));
      co_await env::SleepFor(shared_->scheduler, 0);
    }
    const Status added = co_await AddDeleted();
    KVFS_CO_RETURN_IF_ERROR(added);
    if (marks_.size() > kMaxPreviewPaths) {
      co_return Status::InvalidArgument("the inviting machine has over 900,000 files to compare");
    }
    admin::TreePreview preview;
    if (ignore_list_.has_value()) {
      preview.set_ignore_list(*ignore_list_);
    }
    for (const auto& [path, mark] : marks_) {
      preview.add_paths(path);
      preview.add_contents(mark);
    }
    co_return preview.SerializeAsString();
  }

 private:
  struct Directory {
    fs::Ino ino = 0;
    Bytes path{};
    Bytes next = fs::keys::DentryPrefix();
  };

  const journal::TreeStore& tree() const { return *shared_->journal->tree(); }

  Result<uint64_t> MarkOf(const fs::pb::Dentry& entry) const {
    const Bytes pk = fs::keys::DirectoryPk(entry.home());
    KVFS_ASSIGN_OR_RETURN(const auto item, tree().Get(pk, fs::keys::Inode(entry.ino())));
    KVFS_ASSIGN_OR_RETURN(const fs::pb::Inode record,
                          fs::DecodeInode(item.has_value() ? item->value() : Bytes()));
    if (!record.digest().empty()) {
      return PreviewOfContent(record.digest());
    }
    // A standalone mount has written it.
    if (record.content().overlay() != 0 || record.content().patch() != 0) {
      return uint64_t{kIsUnknown};
    }
    KVFS_ASSIGN_OR_RETURN(const auto stored, tree().Get(pk, fs::keys::Inline(entry.ino())));
    const auto bytes = stored.has_value() ? fs::InlineBytesOf(record, *stored) : std::nullopt;
    return PreviewOfContent(fs::ContentDigest(record, bytes.value_or(Bytes())));
  }

  // A list is at most one chunk long, so it needs no reader of content trees.
  Result<Bytes> ReadList(const fs::pb::Dentry& entry) const {
    const fs::Geometry geometry;
    const Bytes pk = fs::keys::DirectoryPk(entry.home());
    KVFS_ASSIGN_OR_RETURN(const auto item, tree().Get(pk, fs::keys::Inode(entry.ino())));
    KVFS_ASSIGN_OR_RETURN(const fs::pb::Inode record,
                          fs::DecodeInode(item.has_value() ? item->value() : Bytes()));
    KVFS_ASSIGN_OR_RETURN(const fs::Content content, fs::ParseContent(record, geometry));
    if (!S_ISREG(record.mode()) || content.size > fs::kMaxIgnoreFileBytes || content.overlay != 0 ||
        content.tree.depth != 0) {
      return Status::InvalidArgument("it is no plain, small file");
    }
    KVFS_ASSIGN_OR_RETURN(const auto stored, tree().Get(pk, fs::keys::Inline(entry.ino())));
    const Bytes small =
        stored.has_value() ? fs::InlineBytesOf(record, *stored).value_or(Bytes()) : Bytes();
    if (!content.chunked) {
      return small.substr(0, content.size);
    }
    Bytes text;
    if (!content.tree.list.empty() && content.tree.list.front() != fs::kHole) {
      const Bytes key = replication::ChunkDataKey(content.tree.list.front());
      KVFS_ASSIGN_OR_RETURN(text, shared_->journal->store()->Get(key));
    }
    text.resize(content.size);
    if (content.patch != 0) {
      KVFS_ASSIGN_OR_RETURN(const auto runs,
                            fs::ParsePatch(small, content.size, geometry.chunk_bytes));
      for (const fs::PatchRun& run : runs) {
        text.replace(run.offset, run.bytes.size(), run.bytes);
      }
    }
    return text;
  }

  Status ListPage() {
    constexpr uint32_t kEntriesPerPage = 256;
    const Directory directory = std::move(open_.back());
    open_.pop_back();
    KVFS_ASSIGN_OR_RETURN(const client::ScanPage page,
                          tree().Scan(fs::keys::DirectoryPk(directory.ino), directory.next,
                                      fs::keys::DentryEnd(), kEntriesPerPage));
    if (page.more) {
      open_.push_back({directory.ino, directory.path, page.items.back().ck + '\0'});
    }
    for (const client::Item& item : page.items) {
      KVFS_ASSIGN_OR_RETURN(const fs::pb::Dentry entry, fs::DecodeDentry(item.value()));
      const auto key = fs::keys::ParseDentry(item.ck);
      if (!key.has_value()) {
        return Status::Corruption("the key of a directory entry is malformed");
      }
      Bytes path = directory.path + "/" + Bytes(key->name);
      uint64_t& mark = marks_[PreviewOfPath(code_, path)] = kIsDirectory;
      if (entry.ino() == entry.home()) {
        open_.push_back({.ino = entry.ino(), .path = std::move(path)});
      } else {
        KVFS_ASSIGN_OR_RETURN(mark, MarkOf(entry));
      }
      if (directory.ino == fs::kRootIno && key->name == fs::kIgnoreFileName) {
        const Result<Bytes> list = ReadList(entry);  // the asker reports a failure
        ignore_list_ = list.ok() ? std::optional(*list) : std::nullopt;
      }
    }
    return Status::Ok();
  }

  Task<Status> AddDeleted() {
    if (!shared_->journal->history()->is_on()) {
      co_return Status::Ok();
    }
    fs::pb::MomentRequest request;
    request.mutable_list()->mutable_path();  // the root, as the superuser
    request.mutable_list()->set_limit(kMaxPreviewPaths);
    Bytes body = request.SerializeAsString();
    const Result<Bytes> answer =
        co_await shared_->journal->history()->Serve(std::move(body), /*joined_wall_micros=*/0);
    KVFS_CO_ASSIGN_OR_RETURN(const auto reply, journal::ParseMessage<fs::pb::MomentReply>(answer));
    for (const fs::pb::MomentReply::Version& version : reply.versions()) {
      marks_.try_emplace(PreviewOfPath(code_, version.path()), kWasDeleted);
    }
    co_return Status::Ok();
  }

  const journal::Shared* const shared_;
  const Bytes code_;
  std::vector<Directory> open_;
  std::optional<Bytes> ignore_list_ = Bytes();  // as in admin::TreePreview
  std::map<uint64_t, uint64_t> marks_;          // by path; their order tells nothing of the tree
};

}  // namespace

uint64_t PreviewOfPath(ByteView code, ByteView path) {
  return DecodeFixed64(AsBytes(Sha256(Bytes(code).append(path))).data());
}

uint64_t PreviewOfContent(ByteView digest) {
  constexpr uint64_t kNoMark = uint64_t{1} << 63;
  return DecodeFixed64(AsBytes(Sha256(digest)).data()) | kNoMark;
}

Task<Result<Bytes>> PreviewTree(node::ClusterNode* node, Bytes code) {
  const journal::Shared& shared = node->journal()->shared();
  if (shared.mode() != journal::Mode::kLocal || !shared.journal->is_derived()) {
    co_return Status::InvalidArgument(
        "the inviting machine has no local-first copy of all names to compare with yet");
  }
  Previewer previewer(&shared, std::move(code));
  co_return co_await previewer.Run();
}

}  // namespace kvfs::tools
