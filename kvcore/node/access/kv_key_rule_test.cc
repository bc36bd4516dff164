#include "kvcore/node/access/kv_key_rule.h"

#include <gtest/gtest.h>

#include "kvcore/model/realm.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::node {
namespace {

Code KvKeyGets(const Bytes& pk, KvKeyUse use = {}) {
  admin::AdminRequest request;
  request.mutable_kv_get()->set_pk(pk);
  return CheckKvKeyRequest(use, replication::Method::kAdmin, request.SerializeAsString()).code();
}

Code KvKeyPutsByForce(const Bytes& pk, KvKeyUse use = {}) {
  admin::AdminRequest request;
  request.mutable_kv_put()->set_pk(pk);
  request.mutable_kv_put()->set_force(true);
  return CheckKvKeyRequest(use, replication::Method::kAdmin, request.SerializeAsString()).code();
}

TEST(KvKeyRuleTest, ReachesNoItemOfTheFilesystem) {
  EXPECT_EQ(KvKeyGets("cart"), Code::kOk);
  EXPECT_EQ(KvKeyPutsByForce("cart"), Code::kOk);
  for (const Bytes& pk : {replication::PkOfHome('D', 1), replication::PkOfHome('K', 7), Bytes("H"),
                          Bytes("S"), Bytes("cluster"), Bytes("cluster-locks")}) {
    EXPECT_EQ(KvKeyGets(pk), Code::kInvalidArgument) << ToHex(pk);
    EXPECT_EQ(KvKeyPutsByForce(pk), Code::kInvalidArgument) << ToHex(pk);
  }
  EXPECT_EQ(KvKeyGets("operations", {.derives_tree = true}), Code::kInvalidArgument);
}

TEST(KvKeyRuleTest, GivesNoOtherRights) {
  using replication::Method;
  for (unsigned number = 0; number <= UINT8_MAX; ++number) {
    const auto method = static_cast<Method>(number);
    EXPECT_EQ(CheckKvKeyRequest({}, method, "x").ok(), method == Method::kMembers) << number;
  }
  admin::AdminRequest request;
  request.mutable_keys();
  EXPECT_FALSE(CheckKvKeyRequest({}, Method::kAdmin, request.SerializeAsString()).ok());
  request.mutable_relay();
  EXPECT_FALSE(CheckKvKeyRequest({}, Method::kAdmin, request.SerializeAsString()).ok());
}

TEST(KvKeyRuleTest, ReadOnlyKeyChangesNothing) {
  EXPECT_EQ(KvKeyGets("cart", {.is_read_only = true}), Code::kOk);
  EXPECT_EQ(KvKeyPutsByForce("cart", {.is_read_only = true}), Code::kReadOnly);
}

}  // namespace
}  // namespace kvfs::node
