// Encrypted stores: nothing readable on the disk, whose key opens them, and that forged bytes are
// named. That they survive crashes, db_crash_test shows.
#include <gtest/gtest.h>

#include "kvcore/base/coding.h"
#include "kvcore/base/crc32c.h"
#include "kvcore/engine/db/db_crash_test_support.h"
#include "kvcore/engine/db/dump.h"
#include "kvcore/engine/db/store_key.h"
#include "kvcore/engine/util/file_names.h"

namespace kvfs::engine::testing {
namespace {

constexpr char kSecret[] = "the plan nobody shall read";

std::shared_ptr<const SecretKey> NewKey() {
  return std::make_shared<const SecretKey>(SecretKey::Random());
}

class DbEncryptionTest : public ::testing::Test {
 protected:
  Status Open(std::shared_ptr<const SecretKey> key, const std::string& directory = kDirectory) {
    db_.reset();
    options_.encryption_key = std::move(key);
    auto opened = Db::Open(options_, machine_.env(), directory);
    if (opened.ok()) {
      db_ = std::move(*opened);
    }
    return opened.status();
  }

  // Small and large values, in log, tables and blob files, under keys that tell much themselves.
  void Fill() {
    Bytes large;
    while (large.size() < 100'000) {
      large += kSecret + std::to_string(large.size());
    }
    for (int i = 0; i < 50; ++i) {
      WriteBatch batch;
      const Bytes key = kSecret + std::to_string(i);
      if (i % 5 == 0) {
        const auto pointer = db_->PutBlob(large);
        ASSERT_TRUE(pointer.ok());
        batch.PutBlob(key, *pointer);
        contents_[key] = large;
      } else {
        contents_[key] = kSecret + Bytes(static_cast<size_t>(i) * 30, 'x');
        batch.Put(key, contents_[key]);
      }
      ASSERT_TRUE(db_->Write(batch).ok());
      machine_.scheduler->RunUntilIdle();
    }
    ASSERT_TRUE(machine_.scheduler->Run(db_->Sync(db_->LastPosition())).ok());
  }

  void ExpectContents() {
    Contents read;
    ASSERT_TRUE(ReadAll(db_.get(), {}, &read));
    EXPECT_TRUE(Same(contents_, read));
    const Status verified = machine_.scheduler->Run(db_->Verify());
    EXPECT_TRUE(verified.ok()) << verified.ToString();
  }

  std::vector<std::string> Files(const std::string& directory = kDirectory) {
    return *machine_.files->List(directory);
  }

  Machine machine_{1};
  Options options_ = SmallOptions();
  std::unique_ptr<Db> db_;
  Contents contents_;
};

TEST_F(DbEncryptionTest, NothingIsReadable) {
  ASSERT_TRUE(Open(NewKey()).ok());
  Fill();
  ExpectContents();
  const Bytes part(kSecret + 4, 8);  // compression leaves at least so much of a literal
  size_t searched = 0;
  for (const std::string& name : Files()) {
    const Bytes bytes = *machine_.files->ReadFile(std::string(kDirectory) + "/" + name);
    EXPECT_EQ(bytes.find(part), Bytes::npos) << name;
    searched += bytes.size();
  }
  EXPECT_GT(searched, 100'000u);
  // The search finds it where nothing is encrypted.
  ASSERT_TRUE(Open(nullptr, "/plain").ok());
  Fill();
  size_t found = 0;
  for (const std::string& name : Files("/plain")) {
    found += machine_.files->ReadFile("/plain/" + name)->find(part) != Bytes::npos ? 1 : 0;
  }
  EXPECT_GT(found, 2u);
}

TEST_F(DbEncryptionTest, OnlyItsKeyOpensIt) {
  const auto key = NewKey();
  ASSERT_TRUE(Open(key).ok());
  Fill();
  db_.reset();
  const auto before = Files();
  const Status wrong = Open(NewKey());
  EXPECT_EQ(wrong.code(), Code::kInvalidArgument) << wrong.ToString();
  EXPECT_NE(wrong.message().find("wrong encryption key for"), std::string::npos)
      << wrong.ToString();
  const Status none = Open(nullptr);
  EXPECT_EQ(none.code(), Code::kInvalidArgument) << none.ToString();
  EXPECT_EQ(Files(), before);
  ASSERT_TRUE(Open(key).ok());
  ExpectContents();

  ASSERT_TRUE(Open(nullptr, "/plain").ok());
  const Status plain = Open(key, "/plain");
  EXPECT_EQ(plain.code(), Code::kInvalidArgument) << plain.ToString();
}

// While it is open, too; no other file is written for it.
TEST_F(DbEncryptionTest, TheKeyCanBeChanged) {
  const auto old_key = NewKey();
  const auto new_key = NewKey();
  ASSERT_TRUE(Open(old_key).ok());
  Fill();
  EXPECT_EQ(RotateKey(machine_.files.get(), kDirectory, *new_key, *old_key).code(),
            Code::kInvalidArgument);
  ASSERT_TRUE(RotateKey(machine_.files.get(), kDirectory, *old_key, *new_key).ok());
  ExpectContents();
  EXPECT_FALSE(Open(old_key).ok());
  ASSERT_TRUE(Open(new_key).ok());
  ExpectContents();
}

TEST_F(DbEncryptionTest, ACheckpointHasTheSameKey) {
  const auto key = NewKey();
  ASSERT_TRUE(Open(key).ok());
  Fill();
  ASSERT_TRUE(machine_.scheduler->Run(db_->Checkpoint("/copy")).ok());
  EXPECT_FALSE(Open(nullptr, "/copy").ok());
  ASSERT_TRUE(Open(key, "/copy").ok());
  ExpectContents();
}

// A crash between the KEY file and the FORMAT file leaves no store; the next may be a plain one.
TEST_F(DbEncryptionTest, MakingAStoreCanBeInterruptedAnywhere) {
  const auto key = NewKey();
  for (uint64_t n = 1;; ++n) {
    const std::string directory = "/store" + std::to_string(n);
    machine_.files->Inject(FromNowOn(n));
    const bool done = Open(key, directory).ok();
    db_.reset();
    machine_.files->Crash(machine_.random, CrashMode::kPowerLoss);
    machine_.Boot();
    const bool is_store = *machine_.files->Exists(directory + "/FORMAT");
    ASSERT_TRUE(Open(is_store ? key : nullptr, directory).ok()) << n;
    ASSERT_TRUE(Open(is_store ? key : nullptr, directory).ok()) << n;
    if (done) {
      EXPECT_GT(n, 5u);
      break;
    }
  }
}

// One who can write to the disk knows how checksums are made, but not the key.
TEST_F(DbEncryptionTest, ForgedBytesAreNamed) {
  const auto key = NewKey();
  ASSERT_TRUE(Open(key).ok());
  Fill();
  ASSERT_TRUE(machine_.scheduler->Run(db_->CompactAll()).ok());
  db_.reset();
  int forged = 0;
  for (const std::string& name : Files()) {
    const auto parsed = ParseFileName(name);
    if (!parsed || parsed->kind != FileKind::kTable) {
      continue;
    }
    // The first block ends where a checksum fits what precedes it.
    const std::string path = std::string(kDirectory) + "/" + name;
    Bytes bytes = *machine_.files->ReadFile(path);
    char place[16];
    EncodeFixed64(place, parsed->number);
    EncodeFixed64(place + 8, 0);
    const auto checksum = [&](size_t size) {
      return crc32c::Mask(
          crc32c::Extend(crc32c::Value(ByteView(bytes).substr(0, size)), {place, sizeof(place)}));
    };
    size_t end = 1;
    while (end + 4 < bytes.size() && checksum(end) != DecodeFixed32(bytes.data() + end)) {
      ++end;
    }
    ASSERT_LT(end + 4, bytes.size());
    bytes[end / 2] = static_cast<char>(bytes[end / 2] ^ 1);
    EncodeFixed32(bytes.data() + end, checksum(end));
    auto file = machine_.files->OpenWritable(path, env::FileSystem::Create::kKeep);
    ASSERT_TRUE((*file)->WriteAt(0, bytes).ok());
    ++forged;
  }
  ASSERT_GT(forged, 0);
  ASSERT_TRUE(Open(key).ok());
  const Status verified = machine_.scheduler->Run(db_->Verify());
  EXPECT_EQ(verified.code(), Code::kCorruption);
  EXPECT_NE(verified.message().find(".sst at 0: block fails authentication"), std::string::npos)
      << verified.ToString();
}

TEST_F(DbEncryptionTest, DumpsNeedTheKey) {
  const auto key = NewKey();
  ASSERT_TRUE(Open(key).ok());
  Fill();
  const auto cipher = *OpenCipher(machine_.files.get(), kDirectory, key.get());
  for (const std::string& name : Files()) {
    const auto parsed = ParseFileName(name);
    if (!parsed || parsed->number == 0) {
      continue;
    }
    const std::string path = std::string(kDirectory) + "/" + name;
    const auto nothing = [](const std::string&) {};
    const Status with = DumpFile(machine_.files.get(), path, nothing, cipher);
    EXPECT_TRUE(with.ok()) << name << ": " << with.ToString();
    if (parsed->kind == FileKind::kTable || parsed->kind == FileKind::kManifest) {
      EXPECT_FALSE(DumpFile(machine_.files.get(), path, nothing).ok()) << name;
    }
  }
}

}  // namespace
}  // namespace kvfs::engine::testing
