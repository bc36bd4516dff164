// The BlockingStore of an SSH account. It connects when it is needed, and keeps enough requests
// open that the round trip does not limit a transfer.
#include <algorithm>
#include <array>
#include <deque>
#include <filesystem>
#include <map>
#include <ranges>
#include <span>
#include <thread>
#include <utility>

#include "kvcore/base/coding.h"
#include "tools/vault/blocking_store.h"
#include "tools/vault/sftp_session.h"

namespace kvfs::tools {
namespace {

using sftp::Number32;
using sftp::Number64;
using sftp::Reply;
using sftp::String;
using sftp::Type;

constexpr uint32_t kSftpBlockBytes = 32U << 10;  // what every server must take
constexpr size_t kOpenRequests = 96;             // of whole blocks
constexpr size_t kOpenSmallReads = 512;
constexpr size_t kOpenFiles = 32;  // a server has a limit of handles
constexpr uint32_t kOpenToRead = 0x01;
constexpr uint32_t kOpenToCreate = 0x02 | 0x08 | 0x20;  // write, create, exclusive

Bytes WithMode(uint32_t mode) { return Number32(4) + Number32(mode); }

bool IsEnd(const Reply& reply) {
  return reply.type == Type::kStatus && reply.code == sftp::kEndOfFile;
}

Status Expect(const Reply& reply, Type type, const std::string& action, const std::string& path) {
  const bool is_error = reply.type == Type::kStatus && reply.code != sftp::kOk;
  if (reply.type == type && !is_error) {
    return Status::Ok();
  }
  const std::string what = "cannot " + action + " " + path + " on the server: ";
  if (!is_error) {
    return Status::IoError(what + "its reply makes no sense");
  }
  // The protocol has no code for a full disk.
  if (reply.code == sftp::kFailure && (action == "write" || action == "create")) {
    return Status::NoSpace(what + "its disk or the account's quota may be full");
  }
  if (reply.code == sftp::kPermissionDenied) {
    return Status::InvalidArgument(what + "Permission denied");
  }
  return {reply.code == sftp::kNoSuchFile ? Code::kNotFound : Code::kIoError,
          what + reply.text.substr(0, 200)};
}

class SftpStore final : public BlockingStore {
 public:
  SftpStore(std::vector<std::string> command, TransferGate gate, std::chrono::seconds patience)
      : command_(std::move(command)), gate_(std::move(gate)), patience_(patience) {}

  Result<Listing> List(const std::string& directory) override {
    return Repeating([&] { return ListEntries(directory); });
  }
  Result<Pieces> ReadRanges(const std::vector<FileRange>& ranges) override {
    return Repeating([&]() -> Result<Pieces> {
      Pieces pieces;
      while (pieces.size() < ranges.size()) {
        KVFS_RETURN_IF_ERROR(ReadSomeFiles(std::span(ranges).subspan(pieces.size()), &pieces));
      }
      return pieces;
    });
  }
  Status Create(const std::string& path, ByteView content) override {
    return InSession([&] { return WriteNew(path, content); });
  }

  Status MakeDirectory(const std::string& directory) override {
    return InSession([&]() -> Status {
      const uint32_t making =
          session_->Send(Type::kMakeDirectory, String(directory) + WithMode(0775));
      const uint32_t looking = session_->Send(Type::kStat, String(directory));
      KVFS_ASSIGN_OR_RETURN(const Reply made, session_->Await(making));
      KVFS_ASSIGN_OR_RETURN(const Reply found, session_->Await(looking));
      if (const Status status = Expect(made, Type::kStatus, "create", directory); !status.ok()) {
        return found.type == Type::kAttributes ? Status::Ok() : status;
      }
      return SyncDirectoryOf(directory);
    });
  }

  Status Delete(const std::string& path) override {
    const Status deleted = InSession([&] {
      return Finish(session_->Send(Type::kRemove, String(path)), Type::kStatus, "delete", path)
          .status();
    });
    return deleted.code() == Code::kNotFound ? Status::Ok() : deleted;
  }

  std::optional<uint64_t> FreeBytes(const std::string& directory) override {
    const Result<Reply> reply = InSession([&] {
      return session_->Await(
          session_->Send(Type::kExtended, String("statvfs@openssh.com") + String(directory)));
    });
    if (!reply.ok() || reply->type != Type::kExtendedReply) {
      return std::nullopt;
    }
    std::array<uint64_t, 5> fields{};  // the first ones of struct statvfs
    ByteView rest = reply->text;
    const bool is_whole = std::ranges::all_of(
        fields, [&rest](uint64_t& field) { return GetBigEndian64(&rest, &field); });
    const auto [block_bytes, fragment_bytes, blocks, free_blocks, available_blocks] = fields;
    return is_whole && blocks > 0 ? std::optional(available_blocks * fragment_bytes) : std::nullopt;
  }

  void Rest() override { session_.reset(); }

 private:
  struct RemoteFile {
    std::string path;
    uint32_t opening = 0;  // the ids of the two requests
    uint32_t looking = 0;
    Bytes handle;    // as a request has it; empty if it is not open
    Status absence;  // kNotFound, or OK
    uint64_t size = 0;
  };
  // A part of a range, for one request.
  struct Block {
    const RemoteFile* file = nullptr;
    uint64_t offset = 0;  // in the file
    uint32_t size = 0;
    size_t piece = 0;
    uint64_t start = 0;  // in the piece
  };

  static Status StatusIn(const Status& status) { return status; }
  template <typename T>
  static Status StatusIn(const Result<T>& result) {
    return result.status();
  }

  // Most failures leave handles or requests open, so the next call starts afresh.
  template <typename Call>
  std::invoke_result_t<Call> InSession(Call call) {
    if (session_ == nullptr) {
      KVFS_ASSIGN_OR_RETURN(session_, SftpSession::Start(command_, &gate_));
      has_connected_ = true;
    }
    auto outcome = call();
    session_->ForgetOpen();
    if (const Status status = StatusIn(outcome); !status.ok() && status.code() != Code::kNotFound) {
      session_.reset();
    }
    return outcome;
  }

  // For calls that change nothing. A visit begins with one, and so renews a session that the server
  // has closed for being idle.
  template <typename Call>
  std::invoke_result_t<Call> Repeating(Call call) {
    const auto has_broken = [this](const auto& outcome) {
      const Code code = outcome.status().code();
      return (code == Code::kUnavailable || code == Code::kOutcomeUnknown) && gate_(0).ok();
    };
    const bool was_open = session_ != nullptr;
    auto outcome = InSession(call);
    if (was_open && has_broken(outcome)) {
      outcome = InSession(call);
    }
    const auto deadline = std::chrono::steady_clock::now() + patience_;
    while (has_connected_ && has_broken(outcome) && std::chrono::steady_clock::now() < deadline) {
      std::this_thread::sleep_for(std::chrono::seconds(2));
      outcome = InSession(call);
    }
    if (has_broken(outcome)) {
      has_connected_ = false;  // the calls that are queued must not each wait as long
    }
    return outcome;
  }

  Result<Reply> Finish(uint32_t id, Type type, const std::string& action, const std::string& path) {
    KVFS_ASSIGN_OR_RETURN(Reply reply, session_->Await(id));
    KVFS_RETURN_IF_ERROR(Expect(reply, type, action, path));
    return reply;
  }

  Result<Listing> ListEntries(const std::string& directory) {
    constexpr size_t kPagesAhead = 3;
    KVFS_ASSIGN_OR_RETURN(const Reply opened,
                          Finish(session_->Send(Type::kOpenDirectory, String(directory)),
                                 Type::kHandle, "list", directory));
    Listing listing;
    std::deque<uint32_t> pages;
    for (size_t entries = 0; entries < kMaxListedFiles; pages.pop_front()) {
      while (pages.size() < kPagesAhead) {
        pages.push_back(session_->Send(Type::kReadDirectory, String(opened.text)));
      }
      KVFS_ASSIGN_OR_RETURN(Reply page, session_->Await(pages.front()));
      if (IsEnd(page)) {
        session_->Send(Type::kClose, String(opened.text));
        return listing;
      }
      KVFS_RETURN_IF_ERROR(Expect(page, Type::kName, "list", directory));
      entries += page.names.size() + 1;
      for (journal::vault::Listed& entry : page.names) {
        if (entry.name != "." && entry.name != ".." && entry.name.size() < 256) {
          listing.push_back(std::move(entry));
        }
      }
    }
    return Status::IoError(directory + " on the server has too many entries");
  }

  Status AwaitOpening(RemoteFile* file) {
    KVFS_ASSIGN_OR_RETURN(const Reply opened, session_->Await(file->opening));
    KVFS_ASSIGN_OR_RETURN(const Reply found, session_->Await(file->looking));
    Status status = Expect(opened, Type::kHandle, "read", file->path);
    if (status.ok()) {
      file->handle = String(opened.text);
      file->size = found.size;
      status = Expect(found, Type::kAttributes, "read", file->path);
    }
    if (status.code() == Code::kNotFound) {
      file->absence = std::exchange(status, Status::Ok());
    }
    return status;
  }

  // Appends the pieces of the first ranges, as far as their files can be open at once.
  Status ReadSomeFiles(std::span<const FileRange> ranges, Pieces* pieces) {
    std::map<std::string, RemoteFile> files;
    size_t count = 0;
    for (; count < ranges.size(); ++count) {
      const std::string& path = ranges[count].path;
      if (files.contains(path)) {
        continue;
      }
      if (files.size() == kOpenFiles) {
        break;
      }
      RemoteFile& file = files[path];
      file.path = path;
      file.opening =
          session_->Send(Type::kOpen, String(path) + Number32(kOpenToRead) + Number32(0));
      file.looking = session_->Send(Type::kStat, String(path));
    }
    for (RemoteFile& file : files | std::views::values) {
      KVFS_RETURN_IF_ERROR(AwaitOpening(&file));
    }
    std::deque<Block> blocks;
    for (const FileRange& range : ranges.first(count)) {
      const RemoteFile& file = files.at(range.path);
      if (!file.absence.ok()) {
        pieces->emplace_back(file.absence);
        continue;
      }
      const uint64_t size = std::min(range.size, file.size - std::min(file.size, range.offset));
      for (uint64_t start = 0; start < size; start += kSftpBlockBytes) {
        const auto part = static_cast<uint32_t>(std::min<uint64_t>(kSftpBlockBytes, size - start));
        blocks.push_back({&file, range.offset + start, part, pieces->size(), start});
      }
      pieces->emplace_back(Bytes(size, '\0'));
    }
    KVFS_RETURN_IF_ERROR(ReadBlocks(std::move(blocks), pieces));
    for (const RemoteFile& file : files | std::views::values) {
      if (!file.handle.empty()) {
        session_->Send(Type::kClose, file.handle);
      }
    }
    return Status::Ok();
  }

  // Fills the pieces, and cuts them where their files end.
  Status ReadBlocks(std::deque<Block> unasked, Pieces* pieces) {
    constexpr uint32_t kStatusBytes = 4096;
    std::deque<std::pair<uint32_t, Block>> asked;  // with the id
    uint64_t asked_bytes = 0;
    while (!unasked.empty() || !asked.empty()) {
      for (; !unasked.empty() && asked.size() < kOpenSmallReads &&
             asked_bytes < kOpenRequests * kSftpBlockBytes;
           unasked.pop_front()) {
        const Block& next = unasked.front();
        KVFS_RETURN_IF_ERROR(gate_(next.size));
        const Bytes request = next.file->handle + Number64(next.offset) + Number32(next.size);
        asked.emplace_back(session_->Send(Type::kRead, request, next.size + kStatusBytes), next);
        asked_bytes += next.size;
        KVFS_RETURN_IF_ERROR(session_->Flush());
      }
      auto [id, block] = asked.front();
      asked.pop_front();
      asked_bytes -= block.size;
      KVFS_ASSIGN_OR_RETURN(const Reply data, session_->Await(id));
      Bytes& bytes = *(*pieces)[block.piece];
      const bool is_end = IsEnd(data) || (data.type == Type::kData && data.text.empty());
      if (is_end || block.start >= bytes.size()) {
        bytes.resize(std::min<uint64_t>(block.start, bytes.size()));
        continue;
      }
      KVFS_RETURN_IF_ERROR(Expect(data, Type::kData, "read", block.file->path));
      const auto got = static_cast<uint32_t>(data.text.copy(&bytes[block.start], block.size));
      if (got < block.size) {  // a server may send less
        block.offset += got;
        block.start += got;
        block.size -= got;
        unasked.push_front(block);
      }
    }
    return Status::Ok();
  }

  Status WriteNew(const std::string& path, ByteView content) {
    const uint32_t looking = session_->Send(Type::kStat, String(path));
    const uint32_t opening =
        session_->Send(Type::kOpen, String(path) + Number32(kOpenToCreate) + WithMode(0664));
    KVFS_ASSIGN_OR_RETURN(const Reply found, session_->Await(looking));
    const Result<Reply> opened = Finish(opening, Type::kHandle, "create", path);
    if (!opened.ok()) {
      return found.type == Type::kAttributes ? Status::AlreadyExists(path + " exists on the server")
                                             : opened.status();
    }
    const Bytes handle = String(opened->text);
    std::deque<uint32_t> open;
    for (size_t offset = 0; offset < content.size(); offset += kSftpBlockBytes) {
      const ByteView block = content.substr(offset, kSftpBlockBytes);
      KVFS_RETURN_IF_ERROR(gate_(block.size()));
      open.push_back(session_->Send(Type::kWrite, handle + Number64(offset) + String(block)));
      KVFS_RETURN_IF_ERROR(session_->Flush());
      if (open.size() == kOpenRequests) {
        KVFS_RETURN_IF_ERROR(Finish(open.front(), Type::kStatus, "write", path).status());
        open.pop_front();
      }
    }
    if (session_->can_sync()) {
      open.push_back(session_->Send(Type::kExtended, String("fsync@openssh.com") + handle));
    }
    open.push_back(session_->Send(Type::kClose, handle));
    for (const uint32_t id : open) {
      KVFS_RETURN_IF_ERROR(Finish(id, Type::kStatus, "write", path).status());
    }
    return SyncDirectoryOf(path);
  }

  // OpenSSH opens a directory like a file. Another server may refuse, which is no error.
  Status SyncDirectoryOf(const std::string& path) {
    if (!session_->can_sync()) {
      return Status::Ok();
    }
    const std::string parent = std::filesystem::path(path).parent_path();
    const Bytes request =
        String(parent.empty() ? "." : parent) + Number32(kOpenToRead) + Number32(0);
    KVFS_ASSIGN_OR_RETURN(const Reply opened,
                          session_->Await(session_->Send(Type::kOpen, request)));
    if (opened.type != Type::kHandle) {
      return Status::Ok();
    }
    const uint32_t syncing =
        session_->Send(Type::kExtended, String("fsync@openssh.com") + String(opened.text));
    session_->Send(Type::kClose, String(opened.text));
    return session_->Await(syncing).status();
  }

  const std::vector<std::string> command_;
  const TransferGate gate_;
  const std::chrono::seconds patience_;
  bool has_connected_ = false;
  std::unique_ptr<SftpSession> session_;  // null while it is not connected
};

}  // namespace

std::unique_ptr<BlockingStore> NewSftpStore(std::vector<std::string> command, TransferGate gate,
                                            std::chrono::seconds patience) {
  return std::make_unique<SftpStore>(std::move(command), std::move(gate), patience);
}

}  // namespace kvfs::tools
