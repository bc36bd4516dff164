#include "kvcore/node/access/access_list.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>

namespace kvfs::node {
namespace {

AccessKey Key(uint8_t first) {
  AccessKey key{};
  key[0] = first;
  return key;
}

Grant Client(uint8_t key, std::string name = {}) {
  Grant grant;
  grant.key = Key(key);
  grant.name = std::move(name);
  return grant;
}

Grant Node(uint8_t key, env::NodeId node) {
  Grant grant = Client(key);
  grant.role = Role::kNode;
  grant.node = node;
  return grant;
}

std::vector<uint8_t> Keys(const AccessList& list) {
  std::vector<uint8_t> keys;
  for (const Grant& grant : list.Allowed()) {
    keys.push_back(grant.key[0]);
  }
  return keys;
}

using Numbers = std::vector<uint8_t>;

TEST(AccessListTest, TheFileCountsWhereTheClusterSaysNothing) {
  AccessList list({Node(1, 1), Client(2)});
  EXPECT_EQ(Keys(list), (Numbers{1, 2}));
  ASSERT_TRUE(list.Add(Client(3), 1000).ok());
  ASSERT_TRUE(list.Remove(Key(2), 1000).ok());
  EXPECT_EQ(Keys(list), (Numbers{1, 3}));
  // What was removed stays so in a node that was started with the same file.
  AccessList other({Node(1, 1), Client(2)});
  EXPECT_TRUE(other.Merge(list.Shared()));
  EXPECT_FALSE(other.Merge(list.Shared()));
  EXPECT_EQ(Keys(other), (Numbers{1, 3}));
  EXPECT_EQ(other.Digest(), list.Digest());
  // Until it is let in again.
  ASSERT_TRUE(other.Add(Client(2), 1).ok());  // a clock that is behind
  EXPECT_TRUE(list.Merge(other.Shared()));
  EXPECT_EQ(Keys(list), (Numbers{1, 2, 3}));
}

TEST(AccessListTest, WhatMakesNoSenseIsRefused) {
  AccessList list({Node(1, 1)});
  EXPECT_EQ(list.Add(Client(1), 5).status().code(), Code::kAlreadyExists);
  EXPECT_EQ(list.Add(Node(2, 1), 5).status().code(), Code::kAlreadyExists);
  EXPECT_EQ(list.Add(Node(2, 0), 5).status().code(), Code::kInvalidArgument);
  EXPECT_EQ(list.Add(Client(2, "a\nb"), 5).status().code(), Code::kInvalidArgument);
  EXPECT_EQ(list.Add(Client(2, std::string(65, 'a')), 5).status().code(), Code::kInvalidArgument);
  EXPECT_EQ(list.Remove(Key(2), 5).status().code(), Code::kNotFound);
  Grant alike = Client(1);
  alike.key[31] = 1;
  EXPECT_EQ(list.Add(alike, 5).status().code(), Code::kAlreadyExists);
  EXPECT_EQ(Keys(list), (Numbers{1}));
}

// Changes at three nodes, told around in any order, any number of times.
TEST(AccessListTest, AllComeToTheSame) {
  std::mt19937 random(7);
  const auto below = [&](size_t n) { return random() % n; };
  for (int round = 0; round < 50; ++round) {
    std::vector<AccessList> nodes(3, AccessList({Node(200, 1), Client(1)}));
    for (int i = 0; i < 60; ++i) {
      AccessList& node = nodes[below(3)];
      const auto key = static_cast<uint8_t>(1 + below(5));
      const auto now = static_cast<int64_t>(1 + below(100));
      if (below(2) == 0) {
        (void)node.Add(Client(key), now);
      } else {
        (void)node.Remove(Key(key), now);
      }
      (void)nodes[below(3)].Merge(nodes[below(3)].Shared());
    }
    for (int i = 0; i < 2; ++i) {
      for (size_t node = 0; node < 3; ++node) {
        (void)nodes[(node + 1) % 3].Merge(nodes[node].Shared());
      }
    }
    EXPECT_EQ(nodes[0].Digest(), nodes[1].Digest());
    EXPECT_EQ(nodes[0].Digest(), nodes[2].Digest());
    EXPECT_EQ(Keys(nodes[0]), Keys(nodes[2]));
  }
}

TEST(AccessListTest, WhatOthersSayIsChecked) {
  AccessList list;
  ASSERT_TRUE(list.Add(Node(1, 4), 77).ok());
  ASSERT_TRUE(list.Add(Client(2, "laptop"), 78).ok());
  const Bytes encoded = EncodeGrants(9, list.Shared());
  const auto told = DecodeGrants(encoded);
  ASSERT_TRUE(told.ok());
  EXPECT_EQ(told->digest, 9u);
  EXPECT_EQ(told->grants, list.Shared());
  for (size_t size = 0; size < encoded.size(); ++size) {
    (void)DecodeGrants(ByteView(encoded).substr(0, size)).ok();  // no matter what, it returns
  }
  for (const auto& spoil : std::vector<void (*)(Grant*)>{
           [](Grant* grant) { grant->stamp = 0; }, [](Grant* grant) { grant->stamp = ~0ull; },
           [](Grant* grant) { grant->role = static_cast<Role>(0); },
           [](Grant* grant) { grant->role = static_cast<Role>(4); },
           [](Grant* grant) { grant->node = 0; }, [](Grant* grant) { grant->node = 1ull << 63; },
           [](Grant* grant) { grant->name = "\x1b[2J"; }}) {
    auto grants = list.Shared();
    spoil(&grants[0]);
    EXPECT_FALSE(DecodeGrants(EncodeGrants(0, grants)).ok());
  }
}

}  // namespace
}  // namespace kvfs::node
