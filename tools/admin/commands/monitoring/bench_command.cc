#include "tools/admin/commands/monitoring/bench_command.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <random>
#include <utility>
#include <vector>

#include "tools/admin/render/print.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"
#include "tools/common/os/interrupts.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using std::chrono::steady_clock;

constexpr size_t kPieceBytes = 1u << 20;
constexpr size_t kSmallBytes = 4096;
constexpr uint32_t kSyncs = 200;
constexpr uint64_t kMostBytes = uint64_t{1} << 40;
constexpr uint32_t kMostFiles = 1'000'000;

// An open file that closes itself.
class File {
 public:
  File(const std::string& path, int flags) : fd_(open(path.c_str(), flags | O_CLOEXEC, 0600)) {}
  ~File() {
    if (fd_ >= 0) {
      close(fd_);
    }
  }
  File(const File&) = delete;
  File& operator=(const File&) = delete;

  bool IsOpen() const { return fd_ >= 0; }
  int fd() const { return fd_; }
  bool Write(const std::string& bytes) const {
    return write(fd_, bytes.data(), bytes.size()) == static_cast<ssize_t>(bytes.size());
  }
  // Written back errors come with the last close.
  bool Close() { return close(std::exchange(fd_, -1)) == 0; }

 private:
  int fd_;
};

struct BenchTest {
  const char* name;   // in JSON output; scripts select rows by it
  const char* label;  // in the table and in messages
};

constexpr BenchTest kWriteLarge{"write a large file", "write a large file"};
constexpr BenchTest kReadLarge{"read it", "read a large file"};
constexpr BenchTest kCreateSmall{"create files of 4 KiB", "create 4 KiB files"};
constexpr BenchTest kStatSmall{"stat them", "stat 4 KiB files"};
constexpr BenchTest kReadSmall{"read them", "read 4 KiB files"};
constexpr BenchTest kAppendAndSync{"append and fsync", "append and fsync"};
constexpr BenchTest kDeleteSmall{"delete files", "delete 4 KiB files"};

struct Row {
  BenchTest test;
  uint64_t count = 0;  // of operations
  uint64_t bytes = 0;  // 0: operations are what counts
  double seconds = 0;
  double p99_millis = 0;
};

class Bench {
 public:
  // A directory of its own below the one that is measured; it goes with this.
  explicit Bench(std::string place) : place_(std::move(place)) {}
  ~Bench() {
    std::error_code ignored;
    if (is_made_) {
      std::filesystem::remove_all(place_, ignored);
    }
  }
  Bench(const Bench&) = delete;
  Bench& operator=(const Bench&) = delete;

  Status Run(uint64_t large_bytes, uint32_t files);
  const std::vector<Row>& rows() const { return rows_; }

 private:
  // Does it so often, each time with the next number. `bytes`: moved by one of them, if those
  // count.
  Status Measure(const BenchTest& test, uint64_t count, uint64_t bytes,
                 const std::function<bool(uint64_t)>& operation);
  std::string Small(uint64_t number) const { return place_ + "/" + std::to_string(number); }

  const std::string place_;
  bool is_made_ = false;  // else a directory of that name belongs to somebody else
  const Interrupts interrupts_;
  ProgressLine line_;
  std::vector<Row> rows_;
};

Status Bench::Measure(const BenchTest& test, uint64_t count, uint64_t bytes,
                      const std::function<bool(uint64_t)>& operation) {
  std::vector<double> took;
  took.reserve(count);
  const auto begin = steady_clock::now();
  auto before = begin;
  for (uint64_t i = 0; i < count; ++i) {
    errno = 0;
    if (!operation(i)) {
      return ErrnoStatus(std::string("cannot ") + test.label + " in " + place_, errno);
    }
    const auto now = steady_clock::now();
    took.push_back(std::chrono::duration<double, std::milli>(now - before).count());
    before = now;
    if (i % 64 == 0) {
      if (interrupts_.Came()) {
        return Status::Unavailable("interrupted; the test files were removed");
      }
      line_.Show(std::string(test.label) + ": " + std::to_string(i) + " of " +
                 std::to_string(count));
    }
  }
  line_.Clear();
  const double seconds = std::chrono::duration<double>(before - begin).count();
  const auto p99 = took.begin() + static_cast<ptrdiff_t>(took.size() * 99 / 100);
  std::nth_element(took.begin(), p99, took.end());
  rows_.push_back({test, count, bytes * count, std::max(seconds, 1e-9), *p99});
  return Status::Ok();
}

Status Bench::Run(uint64_t large_bytes, uint32_t files) {
  if (mkdir(place_.c_str(), 0700) != 0) {
    return ErrnoStatus("cannot create " + place_, errno);
  }
  is_made_ = true;
  std::mt19937_64 random(std::random_device{}());
  std::string piece(kPieceBytes, '\0');
  std::generate(piece.begin(), piece.end(), [&random] { return static_cast<char>(random()); });
  const std::string small = piece.substr(0, kSmallBytes);
  const uint64_t pieces = std::max<uint64_t>(large_bytes / kPieceBytes, 1);
  const std::string large = place_ + "/large";
  {
    File file(large, O_CREAT | O_RDWR);
    // Each piece differs, so that none is stored by the name of another.
    KVFS_RETURN_IF_ERROR(Measure(kWriteLarge, pieces, kPieceBytes, [&](uint64_t i) {
      piece.replace(0, sizeof(i), reinterpret_cast<const char*>(&i), sizeof(i));
      return file.Write(piece) && (i + 1 < pieces || fsync(file.fd()) == 0);
    }));
    // Else the kernel answers. A filesystem may keep it all the same.
    (void)posix_fadvise(file.fd(), 0, 0, POSIX_FADV_DONTNEED);
    KVFS_RETURN_IF_ERROR(Measure(kReadLarge, pieces, kPieceBytes, [&](uint64_t i) {
      return pread(file.fd(), piece.data(), kPieceBytes, static_cast<off_t>(i * kPieceBytes)) ==
             static_cast<ssize_t>(kPieceBytes);
    }));
  }
  KVFS_RETURN_IF_ERROR(Measure(kCreateSmall, files, 0, [&](uint64_t i) {
    File file(Small(i), O_CREAT | O_EXCL | O_WRONLY);
    return file.IsOpen() && file.Write(small) && file.Close();
  }));
  KVFS_RETURN_IF_ERROR(Measure(kStatSmall, files, 0, [&](uint64_t i) {
    struct stat attr {};
    return lstat(Small(i).c_str(), &attr) == 0;
  }));
  KVFS_RETURN_IF_ERROR(Measure(kReadSmall, files, 0, [&](uint64_t i) {
    const File file(Small(i), O_RDONLY);
    char buffer[kSmallBytes];
    return file.IsOpen() && read(file.fd(), buffer, kSmallBytes) == ssize_t{kSmallBytes};
  }));
  {
    const File file(place_ + "/log", O_CREAT | O_WRONLY | O_APPEND);
    KVFS_RETURN_IF_ERROR(Measure(kAppendAndSync, kSyncs, 0, [&](uint64_t) {
      return file.Write("one line of a log\n") && fsync(file.fd()) == 0;
    }));
  }
  return Measure(kDeleteSmall, files, 0, [&](uint64_t i) { return unlink(Small(i).c_str()) == 0; });
}

std::string Rate(const Row& row) {
  char text[64];
  if (row.bytes > 0) {
    std::snprintf(text, sizeof(text), "%.0f MiB/s",
                  static_cast<double>(row.bytes) / (1u << 20) / row.seconds);
  } else {
    std::snprintf(text, sizeof(text), "%.0f/s", static_cast<double>(row.count) / row.seconds);
  }
  return text;
}

}  // namespace

Result<int> BenchCommand(const AdminFlags& flags, const BenchFlags& bench) {
  KVFS_ASSIGN_OR_RETURN(const uint64_t bytes, ParseSize(bench.size));
  if (bytes < kPieceBytes || bytes > kMostBytes) {
    return Status::InvalidArgument("--size must be between 1M and 1T");
  }
  if (bench.files < 1 || bench.files > kMostFiles) {
    return Status::InvalidArgument("--files must be between 1 and 1000000");
  }
  Bench run(bench.directory + "/.kvfs-bench-" + std::to_string(getpid()));
  KVFS_RETURN_IF_ERROR(run.Run(bytes, bench.files));
  nlohmann::json json = nlohmann::json::array();
  std::vector<std::vector<std::string>> table;
  for (const Row& row : run.rows()) {
    json.push_back({{"name", row.test.name},
                    {"operations", row.count},
                    {"bytes", row.bytes},
                    {"seconds", row.seconds},
                    {"p99_millis", row.p99_millis}});
    table.push_back({row.test.label, Rate(row),
                     FormatMicros(static_cast<uint64_t>(std::max(row.p99_millis * 1000, 1.0)))});
  }
  if (flags.json) {
    PrintJson({{"directory", bench.directory}, {"rows", json}});
  } else {
    PrintText(FormatTable({"TEST", "RATE", "P99 LATENCY"}, table));
  }
  return kExitOk;
}

}  // namespace kvfs::tools
