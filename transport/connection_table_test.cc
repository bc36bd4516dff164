#include "transport/connection_table.h"

#include <gtest/gtest.h>

namespace kvfs::transport {
namespace {

class ConnectionTableTest : public ::testing::Test {
 protected:
  static constexpr PublicKey kMember{1};
  static constexpr PublicKey kGuest{2};

  void Accept(int fd, const std::string& address = "a") {
    traffic_[fd] = {};
    table_.Add({.fd = fd, .inode = ++last_inode_}, address, ++now_);
  }
  void Admit(int fd, const PublicKey& key) {
    table_.NoteKey("a", key);
    traffic_[fd].has_shaken_hands = true;
  }
  void Flood(int fd) { traffic_[fd].received_bytes += ConnectionTable::kMaxBytes + 1; }
  std::vector<int> Closed() {
    std::vector<int> fds;
    for (const ConnectionTable::Verdict& verdict : table_.Sweep(now_)) {
      fds.push_back(verdict.socket.fd);
    }
    return fds;
  }

  std::map<int, ConnectionTable::Traffic> traffic_;
  std::set<PublicKey> allowed_{kMember};
  uint64_t last_inode_ = 0;
  int64_t now_ = 0;
  ConnectionTable table_{
      {.measure = [this](ConnectionTable::Socket socket) { return traffic_.at(socket.fd); },
       .has_rights = [this](const PublicKey& key) { return allowed_.contains(key); }}};
};

TEST_F(ConnectionTableTest, MemberIsNeitherLimitedNorWatched) {
  Accept(1);
  Admit(1, kMember);
  Flood(1);
  EXPECT_TRUE(Closed().empty());
  EXPECT_FALSE(table_.has_restricted());
}

TEST_F(ConnectionTableTest, NeighboursOfAMemberGainNothingAndCostItNothing) {
  Accept(1);  // never finishes its handshake
  Accept(2);
  Accept(3, "b");
  Admit(2, kMember);
  Accept(4);
  Admit(4, kGuest);
  table_.NoteKey("a", kMember);
  for (const int fd : {1, 2, 3, 4}) {
    Flood(fd);
  }
  EXPECT_EQ(Closed(), (std::vector{1, 3, 4}));
}

TEST_F(ConnectionTableTest, GuestCannotHideBehindAConcurrentHandshake) {
  Accept(1);
  table_.NoteKey("a", kMember);
  Admit(1, kGuest);
  EXPECT_TRUE(Closed().empty());
  now_ += ConnectionTable::kMaxMicros + 1;
  EXPECT_EQ(Closed(), std::vector{1});
}

TEST_F(ConnectionTableTest, RemovedKeyIsLimitedFromThenOn) {
  Accept(1);
  Admit(1, kMember);
  Flood(1);
  EXPECT_TRUE(Closed().empty());
  allowed_.clear();
  table_.ReviewKeys(now_);
  EXPECT_TRUE(Closed().empty());
  Flood(1);
  EXPECT_EQ(Closed(), std::vector{1});
}

TEST_F(ConnectionTableTest, ReusedDescriptorInheritsNoRights) {
  Accept(1);
  Admit(1, kMember);
  EXPECT_TRUE(Closed().empty());
  Accept(1);
  Flood(1);
  EXPECT_EQ(Closed(), std::vector{1});
}

TEST_F(ConnectionTableTest, SurplusIsTakenFromTheBusiestAddress) {
  constexpr int kCount = ConnectionTable::kMaxCount;
  for (int fd = 1; fd <= kCount; ++fd) {
    Accept(fd);
  }
  Accept(kCount + 1, "b");
  EXPECT_EQ(Closed(), std::vector{kCount});
}

}  // namespace
}  // namespace kvfs::transport
