// The BlockingStore of an SSH account. It connects when it is needed, and keeps enough requests
// open that the round trip does not limit a transfer.
#include <algorithm>
#include <deque>
#include <filesystem>
#include <utility>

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
constexpr size_t kOpenRequests = 96;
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
  if (reply.code == sftp::kFailure && action == "write") {
    return Status::NoSpace(what + "its disk or the account's quota may be full");
  }
  return {reply.code == sftp::kNoSuchFile ? Code::kNotFound : Code::kIoError,
          what + reply.text.substr(0, 200)};
}

class SftpStore final : public BlockingStore {
 public:
  SftpStore(std::vector<std::string> command, TransferGate gate)
      : command_(std::move(command)), gate_(std::move(gate)) {}

  Result<Listing> List(const std::string& directory) override {
    return InSession([&] { return ListEntries(directory); });
  }
  Result<Bytes> Read(const std::string& path, uint64_t offset, uint64_t size) override {
    return InSession([&] { return ReadRange(path, offset, size); });
  }
  Status Create(const std::string& path, ByteView content) override {
    return InSession([&] { return WriteNew(path, content); });
  }

  Status MakeDirectory(const std::string& directory) override {
    return InSession([&]() -> Status {
      const uint32_t making =
          session_->Send(Type::kMakeDirectory, String(directory) + WithMode(0770));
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

  void Rest() override { session_.reset(); }

 private:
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
    }
    auto outcome = call();
    session_->ForgetOpen();
    if (const Status status = StatusIn(outcome); !status.ok() && status.code() != Code::kNotFound) {
      session_.reset();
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

  Result<Bytes> ReadRange(const std::string& path, uint64_t offset, uint64_t size) {
    const uint32_t opening =
        session_->Send(Type::kOpen, String(path) + Number32(kOpenToRead) + Number32(0));
    const uint32_t looking = session_->Send(Type::kStat, String(path));
    KVFS_ASSIGN_OR_RETURN(const Reply opened, Finish(opening, Type::kHandle, "read", path));
    KVFS_ASSIGN_OR_RETURN(const Reply found, Finish(looking, Type::kAttributes, "read", path));
    size = std::min(size, found.size - std::min(found.size, offset));
    Bytes bytes;
    std::deque<std::pair<uint32_t, uint32_t>> blocks;  // the id and size of each request
    for (uint64_t asked = 0; bytes.size() < size;) {
      while (asked < size && blocks.size() < kOpenRequests) {
        const auto block = static_cast<uint32_t>(std::min<uint64_t>(kSftpBlockBytes, size - asked));
        KVFS_RETURN_IF_ERROR(gate_(block));
        const Bytes request = String(opened.text) + Number64(offset + asked) + Number32(block);
        blocks.emplace_back(session_->Send(Type::kRead, request), block);
        KVFS_RETURN_IF_ERROR(session_->Flush());
        asked += block;
      }
      const auto [id, wanted] = blocks.front();
      blocks.pop_front();
      KVFS_ASSIGN_OR_RETURN(const Reply data, session_->Await(id));
      if (IsEnd(data) || (data.type == Type::kData && data.text.empty())) {
        break;
      }
      KVFS_RETURN_IF_ERROR(Expect(data, Type::kData, "read", path));
      bytes.append(data.text, 0, wanted);
      if (data.text.size() < wanted) {  // the later blocks no longer fit on
        session_->ForgetOpen();
        blocks.clear();
        asked = bytes.size();
      }
    }
    session_->Send(Type::kClose, String(opened.text));
    return bytes;
  }

  Status WriteNew(const std::string& path, ByteView content) {
    const uint32_t looking = session_->Send(Type::kStat, String(path));
    const uint32_t opening =
        session_->Send(Type::kOpen, String(path) + Number32(kOpenToCreate) + WithMode(0660));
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
  std::unique_ptr<SftpSession> session_;  // null while it is not connected
};

}  // namespace

std::unique_ptr<BlockingStore> NewSftpStore(std::vector<std::string> command, TransferGate gate) {
  return std::make_unique<SftpStore>(std::move(command), std::move(gate));
}

}  // namespace kvfs::tools
