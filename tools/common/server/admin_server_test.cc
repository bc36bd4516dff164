#include "tools/common/server/admin_server.h"

#include <gtest/gtest.h>
#include <sys/socket.h>

#include <filesystem>

#include "kvcore/base/coding.h"
#include "kvcore/base/protocol.h"

namespace kvfs::tools {
namespace {

class Echo final : public ops::AdminHandler {
 public:
  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override {
    ops::AdminResponse response;
    response.mutable_explain()->set_path(request.explain().path());
    co_return response;
  }
};

class AdminServerTest : public testing::Test {
 protected:
  void SetUp() override {
    char name[] = "/tmp/kvfs_admin_XXXXXX";
    ASSERT_NE(mkdtemp(name), nullptr);
    // Longer than sockaddr_un could hold.
    directory_ = std::string(name) + "/" + std::string(120, 'd');
    std::filesystem::create_directory(directory_);
    service_.Register(ops::AdminCommand::kExplain, &echo_);
  }
  void TearDown() override {
    std::filesystem::remove_all(std::filesystem::path(directory_).parent_path());
  }

  std::string directory_;
  Echo echo_;
  ops::AdminService service_;
};

TEST_F(AdminServerTest, AnswersSeveralRequestsOfSeveralClients) {
  auto server = AdminServer::Start(directory_, &service_);
  ASSERT_TRUE(server.ok()) << server.error().ToString();
  for (int client = 0; client < 20; ++client) {
    auto socket = ConnectInDirectory(directory_);
    ASSERT_TRUE(socket.ok()) << socket.error().ToString();
    for (const char* path : {"/a", "/b"}) {
      ops::AdminRequest request;
      request.mutable_explain()->set_path(path);
      ASSERT_TRUE(SendFrame(socket->fd(), WrapAdminMessage(request.SerializeAsString())).ok());
      auto answer = ReceiveFrame(socket->fd(), ops::kMaxAdminResponseBytes);
      ASSERT_TRUE(answer.ok()) << answer.error().ToString();
      ops::AdminResponse response;
      ASSERT_TRUE(response.ParseFromString(UnwrapAdminMessage(*answer).body));
      EXPECT_EQ(response.explain().path(), path);
    }
  }
}

TEST_F(AdminServerTest, CarriesOutNoRequestOfAnotherProtocolVersion) {
  auto server = AdminServer::Start(directory_, &service_);
  ASSERT_TRUE(server.ok());
  auto socket = ConnectInDirectory(directory_);
  ASSERT_TRUE(socket.ok());
  ops::AdminRequest request;
  request.mutable_explain()->set_path("/a");
  admin::AdminFrame later;
  later.set_protocol(kProtocolVersion + 1);
  later.set_body(request.SerializeAsString());
  for (const Bytes& frame : {request.SerializeAsString(), later.SerializeAsString()}) {
    ASSERT_TRUE(SendFrame(socket->fd(), frame).ok());
    ops::AdminResponse response;
    ASSERT_TRUE(response.ParseFromString(ReceiveFrame(socket->fd(), 1000).value()));
    EXPECT_EQ(ops::StatusOf(response).code(), Code::kConflict);
    EXPECT_FALSE(response.has_explain());
  }
}

TEST_F(AdminServerTest, AnOversizedFrameEndsTheConnection) {
  auto server = AdminServer::Start(directory_, &service_);
  ASSERT_TRUE(server.ok());
  auto socket = ConnectInDirectory(directory_);
  ASSERT_TRUE(socket.ok());
  // Its length alone: the server hangs up on it, at times before the bytes behind it could be sent.
  Bytes head;
  PutFixed32(&head, ops::kMaxAdminRequestBytes + kAdminFrameOverhead + 1);
  ASSERT_EQ(send(socket->fd(), head.data(), head.size(), MSG_NOSIGNAL), ssize_t(head.size()));
  EXPECT_FALSE(ReceiveFrame(socket->fd(), ops::kMaxAdminResponseBytes).ok());
}

TEST_F(AdminServerTest, EndsWithAClientConnectedAndLeavesNoSocket) {
  auto server = AdminServer::Start(directory_, &service_);
  ASSERT_TRUE(server.ok());
  auto socket = ConnectInDirectory(directory_);
  ASSERT_TRUE(socket.ok());
  server->reset();
  EXPECT_EQ(ConnectInDirectory(directory_).error().code(), Code::kNotFound);
}

}  // namespace
}  // namespace kvfs::tools
