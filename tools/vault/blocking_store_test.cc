#include "tools/vault/blocking_store.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <cstdlib>
#include <filesystem>
#include <format>
#include <utility>

#include "tools/vault/sftp_packet.h"

namespace kvfs::tools {
namespace {

Status OpenGate(uint64_t /*bytes*/) { return Status::Ok(); }

// A server that answers each flight of requests only when it has all of it. So a client that waits
// for a reply too early finds the connection ended.
class ScriptedServer {
 public:
  ScriptedServer() { Answer(kHeadBytes, Packet(sftp::Type::kVersion, 3, "")); }

  // The sizes of requests, for paths and handles of one letter.
  static constexpr size_t kHeadBytes = 9;
  static constexpr size_t kOpenAndStatBytes = 2 * (kHeadBytes + 5) + 8;
  static constexpr size_t kReadBytes = kHeadBytes + 5 + 12;

  // These return the reply to the next request.
  Bytes Opened(uint64_t size) {
    const Bytes handle = Packet(sftp::Type::kHandle, ++id_, sftp::String("h"));
    return handle +
           Packet(sftp::Type::kAttributes, ++id_, sftp::Number32(1) + sftp::Number64(size));
  }
  Bytes Data(ByteView data) { return Packet(sftp::Type::kData, ++id_, sftp::String(data)); }
  Bytes Failure(uint32_t code) { return Packet(sftp::Type::kStatus, ++id_, sftp::Number32(code)); }

  void Answer(size_t request_bytes, ByteView replies) {
    script_ += std::format("timeout --foreground 60 dd bs=1 count={} status=none >/dev/null",
                           request_bytes);
    script_ += "; printf '";
    for (const char byte : replies) {
      script_ += std::format("\\{:03o}", static_cast<unsigned char>(byte));
    }
    script_ += "'; ";
  }
  std::unique_ptr<BlockingStore> Connect() const {
    return NewSftpStore({"sh", "-ec", script_ + "exec cat >/dev/null"}, OpenGate);
  }

 private:
  static Bytes Packet(sftp::Type type, uint32_t id, const Bytes& body) {
    return sftp::String(static_cast<char>(type) + sftp::Number32(id) + body);
  }

  std::string script_;
  uint32_t id_ = 3;  // the version has taken the place of an id
};

TEST(DirectoryStore, CreatesOnceReadsRangesAndDeletes) {
  std::string top = ::testing::TempDir() + "kvfs-vault-XXXXXX";
  ASSERT_NE(mkdtemp(top.data()), nullptr);
  const auto store = NewDirectoryStore(OpenGate);
  EXPECT_EQ(store->MakeDirectory(top + "/a/b").code(), Code::kNotFound);
  EXPECT_TRUE(store->Create(top + "/f", "0123456789").ok());
  EXPECT_EQ(store->Create(top + "/f", "other").code(), Code::kAlreadyExists);
  EXPECT_EQ(*store->ReadRanges({{top + "/f", 8, 100}})->at(0), "89");
  EXPECT_EQ(store->List(top)->at(0).size, 10U);
  EXPECT_TRUE(store->Delete(top + "/f").ok() && store->Delete(top + "/f").ok());
  EXPECT_EQ(store->ReadRanges({{top + "/f", 0, 1}})->at(0).status().code(), Code::kNotFound);
  std::filesystem::remove_all(top);
}

TEST(SftpStore, ReportsWhatItsProgramSays) {
  const auto store = NewSftpStore({"sh", "-c", "echo Permission denied >&2"}, OpenGate);
  EXPECT_EQ(store->List("x").status().message(), "Permission denied");
}

TEST(SftpStore, EndsWithItsProgramAlthoughAChildHoldsTheConnection) {
  const auto store = NewSftpStore({"sh", "-c", "exec 3<&0; cat <&3 >/dev/null 2>&1 &"}, OpenGate);
  EXPECT_EQ(store->List("x").status().code(), Code::kUnavailable);
}

TEST(SftpStore, TellsARefusalFromAnOutage) {
  const auto code_after = [](const std::string& said) {
    return NewSftpStore({"sh", "-c", "echo \"$0\" >&2", said}, OpenGate)->List("x").status().code();
  };
  EXPECT_EQ(code_after("me@nas: Permission denied (publickey)."), Code::kInvalidArgument);
  EXPECT_EQ(code_after("Host key verification failed."), Code::kInvalidArgument);
  EXPECT_EQ(code_after("ssh: connect to host nas port 22: No route to host"), Code::kUnavailable);
}

TEST(SftpStore, TakesAFileThatCannotBeCreatedForAFullDisk) {
  ScriptedServer server;
  Bytes replies = server.Failure(sftp::kNoSuchFile);
  replies += server.Failure(sftp::kFailure);
  server.Answer(ScriptedServer::kOpenAndStatBytes + 4, replies);
  EXPECT_EQ(server.Connect()->Create("a", "content").code(), Code::kNoSpace);
}

TEST(DirectoryStore, LetsAnotherUserOfTheDiskReadAndAdd) {
  using std::filesystem::perms;
  std::string top = ::testing::TempDir() + "kvfs-vault-XXXXXX";
  ASSERT_NE(mkdtemp(top.data()), nullptr);
  std::filesystem::permissions(top, perms::all);
  const auto store = NewDirectoryStore(OpenGate);
  const mode_t mask = umask(077);
  EXPECT_TRUE(store->MakeDirectory(top + "/v").ok() && store->Create(top + "/v/f", "x").ok());
  umask(mask);
  EXPECT_EQ(std::filesystem::status(top + "/v").permissions(), perms::all);
  EXPECT_EQ(std::filesystem::status(top + "/v/f").permissions(), perms{0644});
  std::filesystem::remove_all(top);
}

TEST(SftpStore, ReadsManyRangesOfSeveralFilesInTwoRoundTrips) {
  constexpr size_t kRanges = 300;
  ScriptedServer server;
  Bytes replies = server.Opened(10'000);
  replies += server.Failure(sftp::kNoSuchFile);
  replies += server.Failure(sftp::kNoSuchFile);
  replies += server.Opened(2);
  server.Answer(3 * ScriptedServer::kOpenAndStatBytes, std::exchange(replies, {}));
  std::vector<BlockingStore::FileRange> ranges;
  for (size_t i = 0; i < kRanges; ++i) {
    ranges.push_back({"a", 10 * i, 3});
    replies += server.Data(std::to_string(100 + i));
  }
  ranges.insert(ranges.end(), {{"b", 0, 1}, {"c", 0, 100}});
  replies += server.Data("cc");
  server.Answer((kRanges + 1) * ScriptedServer::kReadBytes, replies);

  const auto pieces = server.Connect()->ReadRanges(ranges);
  ASSERT_TRUE(pieces.ok()) << pieces.status().ToString();
  for (size_t i = 0; i < kRanges; ++i) {
    EXPECT_EQ(*pieces->at(i), std::to_string(100 + i));
  }
  EXPECT_EQ(pieces->at(kRanges).status().code(), Code::kNotFound);
  EXPECT_EQ(*pieces->at(kRanges + 1), "cc");
}

TEST(SftpStore, AsksForTheRestOfAShortReadUntilTheFileEnds) {
  ScriptedServer server;
  server.Answer(ScriptedServer::kOpenAndStatBytes, server.Opened(100));
  server.Answer(ScriptedServer::kReadBytes, server.Data("012"));
  server.Answer(ScriptedServer::kReadBytes, server.Data("34"));
  server.Answer(ScriptedServer::kReadBytes, server.Failure(sftp::kEndOfFile));
  const auto pieces = server.Connect()->ReadRanges({{"a", 0, 10}});
  ASSERT_TRUE(pieces.ok()) << pieces.status().ToString();
  EXPECT_EQ(*pieces->at(0), "01234");
}

TEST(SftpStore, RefusesFarMoreDataThanItHasAskedFor) {
  ScriptedServer server;
  server.Answer(ScriptedServer::kOpenAndStatBytes, server.Opened(100));
  server.Answer(ScriptedServer::kReadBytes, server.Data(Bytes(5000, 'x')));
  EXPECT_EQ(server.Connect()->ReadRanges({{"a", 0, 10}}).status().code(), Code::kIoError);
}

TEST(SftpStore, RefusesAHandleThatIsLongerThanTheProtocolAllows) {
  const Bytes head = static_cast<char>(sftp::Type::kHandle) + sftp::Number32(1);
  EXPECT_TRUE(sftp::ParseReply(head + sftp::String(Bytes(256, 'h'))).has_value());
  EXPECT_FALSE(sftp::ParseReply(head + sftp::String(Bytes(257, 'h'))).has_value());
}

TEST(SftpStore, RefusesAServerThatPrintsText) {
  const auto store = NewSftpStore({"sh", "-c", "echo Welcome; exec cat"}, OpenGate);
  EXPECT_EQ(store->List("x").status().code(), Code::kIoError);
}

}  // namespace
}  // namespace kvfs::tools
