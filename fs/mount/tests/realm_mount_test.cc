// A mount whose client is limited to a realm asks for nothing outside.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>

#include "fs/model/keys.h"
#include "fs/names/realms.h"
#include "fs/subtrees/quotas.h"
#include "kvcore/api/forwarding_client.h"
#include "tests/support/test_vfs.h"

namespace kvfs::fs {
namespace {

// Refuses as nodes do, and remembers what.
class LimitedClient final : public client::ForwardingClient {
 public:
  LimitedClient(client::Client* base, Ino top) : ForwardingClient(base), info_(base->info()) {
    info_.realm = {.number = top, .first_of_home = uint64_t{1} << 51};
  }

  const client::StoreInfo& info() const override { return info_; }
  Task<client::CommitResult> Submit(client::Commit commit) override {
    for (const client::Txn& txn : commit.txns) {
      const bool is_new = std::any_of(txn.writes.begin(), txn.writes.end(), [](const auto& write) {
        return write.ck == client::kRealmCk;
      });
      const bool is_inside = is_new || co_await IsInside(txn.pk);
      if (!is_inside) {
        client::CommitResult result;
        result.status = Status::ReadOnly("outside");
        co_return result;
      }
    }
    co_return co_await base()->Submit(std::move(commit));
  }
  Task<Result<std::optional<client::Item>>> Get(client::ItemKey key) override {
    const bool is_inside = co_await IsInside(key.pk);
    if (!is_inside) {
      co_return Status::InvalidArgument("outside");
    }
    co_return co_await base()->Get(std::move(key));
  }
  Task<Result<std::vector<std::optional<client::Item>>>> GetMany(
      std::vector<client::ItemKey> keys) override {
    for (const client::ItemKey& key : keys) {
      const bool is_inside = co_await IsInside(key.pk);
      if (!is_inside) {
        co_return Status::InvalidArgument("outside");
      }
    }
    co_return co_await base()->GetMany(std::move(keys));
  }
  Task<Result<std::vector<std::optional<client::Item>>>> GetRecent(
      std::vector<client::ItemKey> keys) override {
    return GetMany(std::move(keys));
  }
  Task<Result<client::ScanPage>> ScanRecent(Bytes pk, Bytes begin, Bytes end,
                                            uint32_t limit) override {
    return Scan(std::move(pk), std::move(begin), std::move(end), limit);
  }
  Task<Result<client::ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override {
    const bool is_inside = co_await IsInside(pk);
    if (!is_inside) {
      co_return Status::InvalidArgument("outside");
    }
    co_return co_await base()->Scan(std::move(pk), std::move(begin), std::move(end), limit);
  }

  std::set<Bytes> refused;

 private:
  Task<bool> IsInside(Bytes pk) {
    const auto mark = co_await base()->Get({pk, client::kRealmCk});
    const bool is_inside = mark.ok() && mark->has_value() &&
                           (*mark)->value() == client::EncodeRealm(info_.realm.number);
    if (!is_inside) {
      refused.insert(pk);
    }
    co_return is_inside;
  }

  client::StoreInfo info_;
};

class RealmMountTest : public ::testing::Test {
 protected:
  RealmMountTest() {
    top_ = all_.Await(all_->MakeDirectory(kRootIno, "projects", 0755, all_.who))->attr.ino;
    all_.Await(all_->MakeDirectory(top_, "sub", 0755, all_.who)).value();
    const auto made = all_.Await(MakeRealm(all_.store().client(), top_));
    EXPECT_TRUE(made.ok() && made->reasons.empty());
    client_.emplace(all_.store().client(), top_);
    VfsOptions options;
    options.is_shared = true;
    options.trash_micros = 3'600'000'000;
    vfs_ = Vfs::Create(options, &*client_, all_.store().env());
    EXPECT_TRUE(all_.Await(vfs_->Start(all_.who)).ok());
  }
  ~RealmMountTest() override {
    EXPECT_TRUE(all_.Await(vfs_->Stop()).ok());
    EXPECT_EQ(client_->refused, std::set<Bytes>());
  }

  void Write(Ino dir, const std::string& name, size_t size) {
    const auto file = all_.Await(vfs_->CreateFile(dir, name, 0644, O_RDWR, all_.who));
    ASSERT_TRUE(file.ok()) << file.error().value();
    EXPECT_TRUE(
        all_.Await(vfs_->Write(file->attr.ino, file->open.handle, 0, Bytes(size, 'x'))).ok());
    EXPECT_TRUE(all_.Await(vfs_->Flush(file->attr.ino, file->open.handle)).ok());
    EXPECT_TRUE(all_.Await(vfs_->Release(file->attr.ino, file->open.handle)).ok());
  }
  std::map<Bytes, Ino> List(Ino dir) {
    std::map<Bytes, Ino> names;
    const auto handle = all_.Await(vfs_->OpenDirectory(dir));
    EXPECT_TRUE(all_.Await(vfs_->ReadDirectory(dir, *handle, 0, false,
                                               [&](const DirEntry& entry, const Attr*) {
                                                 names[entry.name] = entry.ref.ino;
                                                 return true;
                                               }))
                    .ok());
    return names;
  }

  testing::TestVfs all_;
  Ino top_ = 0;
  std::optional<LimitedClient> client_;
  std::unique_ptr<Vfs> vfs_;
};

TEST_F(RealmMountTest, ShowsItsTopmostDirectoryAsTheRoot) {
  const auto names = List(kRootIno);
  EXPECT_EQ(names.at("."), top_);
  EXPECT_EQ(names.at(".."), top_) << "there is nothing above";
  EXPECT_EQ(names.count("sub"), 1u);
  EXPECT_EQ(all_.Await(vfs_->Lookup(kRootIno, ".."))->attr.ino, top_);
}

TEST_F(RealmMountTest, WorksWithoutAnythingOutside) {
  const Ino dir = all_.Await(vfs_->MakeDirectory(kRootIno, "dir", 0755, all_.who))->attr.ino;
  const Ino sub = all_.Await(vfs_->Lookup(kRootIno, "sub"))->attr.ino;
  Write(kRootIno, "small", 100);
  Write(dir, "large", 300'000);
  EXPECT_TRUE(all_.Await(vfs_->Rename(kRootIno, "small", dir, "moved", RenameMode::kReplace)).ok());
  EXPECT_TRUE(all_.Await(vfs_->Rename(kRootIno, "dir", sub, "dir", RenameMode::kReplace)).ok());
  const Ino moved = all_.Await(vfs_->Lookup(dir, "moved"))->attr.ino;
  EXPECT_TRUE(all_.Await(vfs_->Link(moved, kRootIno, "linked")).ok());
  EXPECT_TRUE(all_.Await(vfs_->StatFs()).ok());
  const auto quota = all_.Await(SetQuota(&*client_, top_, QuotaState{.limit_files = 100}));
  EXPECT_TRUE(quota.ok());
  // What is deleted lies in the trash, within.
  EXPECT_TRUE(all_.Await(vfs_->Unlink(dir, "large")).ok());
  EXPECT_EQ(List(kRootIno).count(".trash"), 1u);
  EXPECT_TRUE(all_.Await(SetQuota(&*client_, top_, std::nullopt)).ok());
  all_.Advance(120'000'000);
  EXPECT_TRUE(all_.Await(vfs_->RunWorkNow()).ok());
}

}  // namespace
}  // namespace kvfs::fs
