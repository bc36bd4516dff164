#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <sstream>

#include "tests/support/noise.h"
#include "tests/support/directory_source.h"
#include "tests/support/temp_directory.h"
#include "tools/backup/earlier.h"
#include "tools/backup/load.h"
#include "tools/backup/save.h"

namespace kvfs::tools {
namespace {

namespace stdfs = std::filesystem;
using test::Noise;

void WriteFile(const std::string& path, const Bytes& content) {
  std::ofstream(path, std::ios::binary) << content;
}

Bytes ReadFile(const std::string& path) {
  std::ostringstream content;
  content << std::ifstream(path, std::ios::binary).rdbuf();
  return std::move(content).str();
}

// Everything of a tree that a backup keeps.
std::map<std::string, std::string> Describe(const std::string& top) {
  std::map<std::string, std::string> found;
  std::map<ino_t, std::string> linked;
  const auto describe = [&](const std::string& path) {
    struct stat attr {};
    EXPECT_EQ(lstat(path.c_str(), &attr), 0);
    std::string text = std::to_string(attr.st_mode) + " " + std::to_string(attr.st_uid) + " " +
                       std::to_string(attr.st_mtim.tv_sec) + "." +
                       std::to_string(attr.st_mtim.tv_nsec);
    if (S_ISREG(attr.st_mode)) {
      const std::string& first = linked.emplace(attr.st_ino, path.substr(top.size())).first->second;
      text += " " + first + " " + std::to_string(attr.st_nlink) + " " +
              ToHex(AsBytes(Sha256(ReadFile(path))));
    } else if (S_ISLNK(attr.st_mode)) {
      text += " -> " + stdfs::read_symlink(path).string();
    }
    std::array<char, 64> value{};
    const ssize_t size = lgetxattr(path.c_str(), "user.colour", value.data(), value.size());
    text += size > 0 ? " " + std::string(value.data(), static_cast<size_t>(size)) : "";
    found[path.substr(top.size())] = text;
  };
  std::set<std::string> paths{top};
  for (const auto& entry : stdfs::recursive_directory_iterator(top)) {
    paths.insert(entry.path().string());
  }
  for (const std::string& path : paths) {
    describe(path);
  }
  return found;
}

class BackupTest : public ::testing::Test {
 protected:
  BackupTest() : source(directory / "source") {
    stdfs::create_directories(source + "/sub/deep");
    stdfs::create_directory(source + "/sub-2");
    WriteFile(source + "/empty", "");
    WriteFile(source + "/small", "a few bytes");
    WriteFile(source + "/sub/large", Noise(5 * kBackupChunkBytes + 1000, 1));
    WriteFile(source + "/sub/twin", Noise(5 * kBackupChunkBytes + 1000, 1));
    WriteFile(source + "/sub-2/sparse", Noise(100, 2));
    stdfs::resize_file(source + "/sub-2/sparse", 1000 * uint64_t{kBackupChunkBytes});
    const int fd = open((source + "/sub-2/sparse").c_str(), O_WRONLY);
    EXPECT_EQ(pwrite(fd, "end", 3, 900 * off_t{kBackupChunkBytes}), 3);
    close(fd);
    stdfs::create_hard_link(source + "/sub/large", source + "/sub/deep/large too");
    stdfs::create_symlink("../nowhere", source + "/sub/link");
    EXPECT_EQ(mkfifo((source + "/pipe").c_str(), 0620), 0);
    setxattr((source + "/small").c_str(), "user.colour", "green", 5, 0);
    EXPECT_EQ(chmod((source + "/small").c_str(), 0400), 0);
    EXPECT_EQ(chmod((source + "/sub").c_str(), 0555), 0);
  }
  // Only root can empty a directory that has no write permission.
  void RemoveRestored() {
    chmod((directory / "restored/sub").c_str(), 0755);
    stdfs::remove_all(directory / "restored");
  }
  ~BackupTest() override {
    for (const std::string& top : {source, directory / "restored"}) {
      chmod((top + "/sub").c_str(), 0755);
    }
  }

  Result<SaveCounts> SaveAs(const std::string& name, const std::atomic<bool>* cancelled = nullptr) {
    KVFS_ASSIGN_OR_RETURN(const auto repository, Repository::Open(directory / "backups", true));
    SaveRequest request;
    request.source = &tree;
    request.name = name;
    request.is_cancelled = cancelled;
    return Save(request, repository.get());
  }
  Result<LoadCounts> LoadFrom(const std::string& name,
                              const std::atomic<bool>* cancelled = nullptr) {
    KVFS_ASSIGN_OR_RETURN(const auto repository, Repository::Open(directory / "backups", false));
    LoadRequest request;
    request.name = name;
    request.directory = directory / "restored";
    request.is_cancelled = cancelled;
    return Load(request, *repository);
  }
  Repository::Checked Verify() {
    return *(*Repository::Open(directory / "backups", false))->Verify();
  }

  // In memory where that can be had: a backup waits for the disk, and others may keep that busy.
  test::TempDirectory directory{stdfs::exists("/dev/shm") ? stdfs::path("/dev/shm")
                                                          : stdfs::temp_directory_path()};
  const std::string source;
  test::DirectorySource tree{source};
};

TEST_F(BackupTest, RestoredTreeIsTheSame) {
  const auto saved = SaveAs("one");
  ASSERT_TRUE(saved.ok()) << saved.error().message();
  EXPECT_EQ(saved->new_chunks, 6u + 2u);  // the twins share theirs
  const auto loaded = LoadFrom("one");
  ASSERT_TRUE(loaded.ok()) << loaded.error().message();
  EXPECT_EQ(Describe(directory / "restored"), Describe(source));
  struct stat sparse {};
  ASSERT_EQ(stat((directory / "restored/sub-2/sparse").c_str(), &sparse), 0);
  EXPECT_LT(sparse.st_blocks * 512, 2 * int64_t{kBackupChunkBytes});
  EXPECT_TRUE(Verify().problems.empty());

  const auto again = LoadFrom("one");
  ASSERT_FALSE(again.ok());
  EXPECT_EQ(again.error().code(), Code::kAlreadyExists);
  EXPECT_EQ(SaveAs("one").error().code(), Code::kAlreadyExists);
}

TEST_F(BackupTest, OnlyWhatIsNewIsReadAndWritten) {
  ASSERT_TRUE(SaveAs("one").ok());
  const auto same = SaveAs("two");
  ASSERT_TRUE(same.ok());
  EXPECT_EQ(same->read_bytes, 0u);
  EXPECT_EQ(same->new_chunks, 0u);

  Bytes changed = Noise(5 * kBackupChunkBytes + 1000, 1);
  changed[kBackupChunkBytes + 5] ^= 1;
  WriteFile(source + "/sub/twin", changed);
  const auto third = SaveAs("three");
  ASSERT_TRUE(third.ok());
  EXPECT_EQ(third->read_bytes, changed.size());
  EXPECT_EQ(third->new_chunks, 1u);
  ASSERT_TRUE(LoadFrom("three").ok());
  EXPECT_EQ(Describe(directory / "restored"), Describe(source));

  const auto repository = Repository::Open(directory / "backups", true);
  const auto freed = (*repository)->Remove("three");
  ASSERT_TRUE(freed.ok());
  EXPECT_EQ(*freed, uint64_t{kBackupChunkBytes});
  EXPECT_TRUE(Verify().problems.empty());
}

TEST_F(BackupTest, InterruptedRunsGoOn) {
  std::atomic<bool> cancelled{false};
  SaveRequest request;
  request.source = &tree;
  request.name = "one";
  request.is_cancelled = &cancelled;
  request.progress = [&](const SaveCounts& counts) { cancelled = counts.new_chunks >= 7; };
  {
    const auto repository = Repository::Open(directory / "backups", true);
    EXPECT_EQ(Save(request, repository->get()).error().code(), Code::kUnavailable);
    EXPECT_TRUE((*repository)->Names().empty());
  }
  const auto saved = SaveAs("one");
  ASSERT_TRUE(saved.ok()) << saved.error().message();
  EXPECT_LE(saved->new_chunks, 1u);
  EXPECT_TRUE(Verify().problems.empty());

  cancelled = true;
  EXPECT_EQ(LoadFrom("one", &cancelled).error().code(), Code::kUnavailable);
  LoadRequest load;
  load.name = "one";
  load.directory = directory / "restored";
  load.is_cancelled = &cancelled;
  cancelled = false;
  load.progress = [&](const LoadCounts& counts) { cancelled = counts.entries >= 8; };
  EXPECT_EQ(Load(load, **Repository::Open(directory / "backups", false)).error().code(),
            Code::kUnavailable);
  const auto loaded = LoadFrom("one");
  ASSERT_TRUE(loaded.ok()) << loaded.error().message();
  EXPECT_GT(loaded->was_there, 0u);
  EXPECT_EQ(Describe(directory / "restored"), Describe(source));
}

TEST_F(BackupTest, DamageIsNamed) {
  ASSERT_TRUE(SaveAs("one").ok());
  for (const auto& entry : stdfs::recursive_directory_iterator(directory / "backups/chunks")) {
    if (entry.is_regular_file() && entry.file_size() == kBackupChunkBytes) {
      Bytes bytes = ReadFile(entry.path());
      bytes[77] ^= 1;
      WriteFile(entry.path(), bytes);
      break;
    }
  }
  EXPECT_EQ(Verify().problems.size(), 1u);
  const auto loaded = LoadFrom("one");
  ASSERT_TRUE(loaded.ok()) << loaded.error().message();
  EXPECT_EQ(loaded->damaged.size(), 2u);  // the twins

  // One that is interrupted behind them names them when it goes on.
  RemoveRestored();
  std::atomic<bool> cancelled{false};
  LoadRequest request;
  request.name = "one";
  request.directory = directory / "restored";
  request.is_cancelled = &cancelled;
  request.progress = [&](const LoadCounts& counts) {
    EXPECT_GT(counts.whole_bytes, 2 * 5 * uint64_t{kBackupChunkBytes});
    cancelled = counts.damaged.size() == 2;
  };
  const auto repository = Repository::Open(directory / "backups", false);
  EXPECT_EQ(Load(request, **repository).error().code(), Code::kUnavailable);
  const auto rest = LoadFrom("one");
  ASSERT_TRUE(rest.ok()) << rest.error().message();
  EXPECT_EQ(rest->damaged, loaded->damaged);

  const std::string frames = directory / "backups/backups/one.kvfsb";
  stdfs::resize_file(frames, stdfs::file_size(frames) - 3);
  EXPECT_EQ(Verify().problems.size(), 2u);
  RemoveRestored();
  EXPECT_EQ(LoadFrom("one").error().code(), Code::kCorruption);
}

// What a hostile backup might say: nothing lands outside the directory.
TEST_F(BackupTest, NamesStayInside) {
  for (const std::string name : {"..", "a/b", "", "."}) {
    RemoveRestored();
    stdfs::remove_all(directory / "backups");
    const auto repository = Repository::Open(directory / "backups", true);
    ASSERT_TRUE(repository.ok());
    auto writer = FrameWriter::Create((*repository)->FramesPath("bad"));
    ASSERT_TRUE(writer.ok());
    backup::Frame frame;
    frame.mutable_header()->set_chunk_bytes(kBackupChunkBytes);
    ASSERT_TRUE(writer->Write(frame).ok());
    frame.mutable_entry()->set_mode(S_IFDIR | 0755);
    ASSERT_TRUE(writer->Write(frame).ok());
    frame.mutable_entry()->set_mode(S_IFREG | 0644);
    frame.mutable_entry()->set_depth(1);
    frame.mutable_entry()->set_name(name);
    ASSERT_TRUE(writer->Write(frame).ok());
    ASSERT_TRUE(writer->Sync().ok());
    EXPECT_EQ(LoadFrom("bad").error().code(), Code::kCorruption) << name;
  }
}

TEST(EarlierBackupTest, Order) {
  EXPECT_TRUE(ComesBefore("/a", "/a/b"));
  EXPECT_TRUE(ComesBefore("/a/b", "/a-b"));
  EXPECT_TRUE(ComesBefore("/a/\xff", "/a "));
  EXPECT_FALSE(ComesBefore("/b", "/a/b"));
  EXPECT_FALSE(ComesBefore("/a", "/a"));
}

}  // namespace
}  // namespace kvfs::tools
