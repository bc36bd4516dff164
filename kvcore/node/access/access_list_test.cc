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

Grant NodeGrant(uint8_t key, env::NodeId node) {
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

Grant Invited(uint8_t node, env::NodeId inviter, std::string name = {}) {
  Grant grant = NodeGrant(node, node);
  grant.name = std::move(name);
  grant.added_by = inviter;
  grant.storage = journal::Storage::kFilling;
  return grant;
}

TEST(AccessListTest, LaterChangeOfStorageDoesNotUndoARemoval) {
  AccessList owner({NodeGrant(1, 1), NodeGrant(2, 2)});
  AccessList thief = owner;
  ASSERT_TRUE(owner.Remove(Key(2), 1000, /*is_leaving=*/true).ok());
  ASSERT_TRUE(thief.SetStorage(2, journal::Storage::kThin).ok());
  EXPECT_TRUE(owner.Merge(thief.Shared()));
  EXPECT_EQ(Keys(owner), Numbers{1});
  ASSERT_TRUE(owner.Add(NodeGrant(2, 2), 2000).ok());
  EXPECT_EQ(owner.ToRoster().StorageOf(2), journal::Storage::kThin);
}

TEST(AccessListTest, RemovalSuspendsWhatTheRemoverDidNotKnowOf) {
  AccessList thief({NodeGrant(1, 1), NodeGrant(2, 2)});
  ASSERT_TRUE(thief.Add(Invited(3, 2), 1000).ok());
  AccessList owner = thief;
  ASSERT_TRUE(owner.Remove(Key(2), 5000, /*is_leaving=*/true).ok());
  Grant client = Client(6);
  client.added_by = 4;
  for (const Grant& grant : {Invited(4, 2), Invited(5, 4), client}) {
    ASSERT_TRUE(thief.Add(grant, /*now_millis=*/1).ok());
  }
  owner.Merge(thief.Shared());
  EXPECT_EQ(Keys(owner), (Numbers{1, 3}));
  EXPECT_EQ(owner.ToRoster().removed.size(), 3U);

  AccessList suspended({NodeGrant(1, 1), NodeGrant(2, 2)}, /*self=*/4);
  suspended.Merge(owner.Shared());
  EXPECT_EQ(Keys(suspended), (Numbers{1, 3, 4, 5, 6}));

  AccessList confirmed = owner;
  ASSERT_TRUE(confirmed.Remove(Key(4), 6000, /*is_leaving=*/true).ok());
  EXPECT_EQ(Keys(confirmed), (Numbers{1, 3}));
  ASSERT_TRUE(owner.Add(Invited(4, 1), 6000).ok());
  EXPECT_EQ(Keys(owner), (Numbers{1, 3, 4, 5, 6}));
}

TEST(AccessListTest, LaterOfTwoNamesakesGetsASuffix) {
  AccessList one({NodeGrant(1, 1), NodeGrant(2, 2)});
  AccessList other = one;
  ASSERT_TRUE(one.Add(Invited(3, 1, "laptop"), 2000).ok());
  ASSERT_TRUE(other.Add(Invited(4, 2, "laptop"), 1000).ok());
  one.Merge(other.Shared());
  other.Merge(one.Shared());
  EXPECT_EQ(one.Allowed(), other.Allowed());
  EXPECT_EQ(one.Allowed()[2].name, "laptop-2");
  EXPECT_EQ(one.Allowed()[3].name, "laptop");
}

TEST(AccessListTest, TheFileCountsWhereTheClusterSaysNothing) {
  AccessList list({NodeGrant(1, 1), Client(2)});
  EXPECT_EQ(Keys(list), (Numbers{1, 2}));
  ASSERT_TRUE(list.Add(Client(3), 1000).ok());
  ASSERT_TRUE(list.Remove(Key(2), 1000).ok());
  EXPECT_EQ(Keys(list), (Numbers{1, 3}));
  // What was removed stays so in a node that was started with the same file.
  AccessList other({NodeGrant(1, 1), Client(2)});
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
  AccessList list({NodeGrant(1, 1)});
  EXPECT_EQ(list.Add(Client(1), 5).status().code(), Code::kAlreadyExists);
  EXPECT_EQ(list.Add(NodeGrant(2, 1), 5).status().code(), Code::kAlreadyExists);
  EXPECT_EQ(list.Add(NodeGrant(2, 0), 5).status().code(), Code::kInvalidArgument);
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
    std::vector<AccessList> nodes(3, AccessList({NodeGrant(200, 1), Client(1)}));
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

TEST(AccessListTest, MachineIdentityMergesApartFromTheKeyAndOutlastsAnUndo) {
  AccessList alone({NodeGrant(1, 1)}, 1);
  ASSERT_TRUE(alone.SetOwnMachine(7).ok());
  EXPECT_TRUE(alone.Shared().empty());

  AccessList remover({NodeGrant(1, 1), NodeGrant(2, 2)}, 1);
  AccessList laptop({NodeGrant(1, 1), NodeGrant(2, 2)}, 2);
  ASSERT_TRUE(remover.Remove(Key(2), 100, true).ok());
  ASSERT_TRUE(laptop.SetOwnMachine(9).ok());
  ASSERT_TRUE(laptop.SetOwnMachine(8).ok());  // its disk has moved
  remover.Merge(DecodeGrants(EncodeGrants(0, laptop.RosterKeys()))->grants);
  EXPECT_EQ(Keys(remover), Numbers{1});
  EXPECT_EQ(remover.Leaving().at(0).machine, 8u);
  EXPECT_EQ(remover.Add(NodeGrant(2, 2), 200)->machine, 8u);
}

TEST(AccessListTest, WhatOthersSayIsChecked) {
  AccessList list;
  ASSERT_TRUE(list.Add(NodeGrant(1, 4), 77).ok());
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
