// After any flipped byte or lost file, a rescue keeps all that is readable and names the rest.
#include <format>

#include "fs/offline/stored_tree.h"
#include "fs/rescue/local_rescue.h"
#include "fs/rescue/store_rescue.h"
#include "kvcore/journal/sync/rescued_records.h"
#include "tests/sim/local_first/machines_test_support.h"
#include "tests/support/seeds.h"

namespace kvfs::sim {
namespace {

class RescueModel : public Household, public ::testing::WithParamInterface<uint64_t> {
 protected:
  using Contents = std::map<std::string, Bytes>;

  // What was done to a copy of the store.
  struct Damage {
    std::string file;
    std::optional<uint64_t> offset;  // of the flipped byte; else the file is lost

    std::string ToString() const {
      return offset ? std::format("byte {} of {} is flipped", *offset, file) : file + " is lost";
    }
    bool IsOfKind(ByteView ending) const { return file.ends_with(ending); }
  };

  RescueModel() : Household({}, {.seed = GetParam(), .machines = 3, .voters = 3}) {}

  uint64_t Pick(uint64_t bound) { return nodes_.world().random().Next() % bound; }
  env::sim::SimFileSystem& disk() { return nodes_.world().machine(kA).files(); }
  env::Env env() { return nodes_.world().machine(kA).env(); }
  fs::Waiter waiter() {
    return fs::Waiter([this](Task<void> task) { nodes_.Run(std::move(task)); });
  }

  // The first half lies in tables, because a start flushes the log, and the second in the log.
  Contents WriteFilesAndStop(const std::string& directory) {
    Contents files;
    MakeDirectory(kA, directory);
    for (int number = 0; number < 16; ++number) {
      const std::string path = std::format("{}/f{}", directory, number);
      files["/" + path] = RandomBytes(1 + Pick(Pick(3) == 0 ? 300'000 : 3000));
      Write(kA, path, files["/" + path]);
      Sleep(kSecond);
      if (number == 7) {
        SwitchOff(kA);
        Boot(kA);
      }
    }
    SwitchOff(kA);
    return files;
  }

  Damage CopyWithDamage(const std::string& from, const std::string& to) {
    std::map<std::string, Bytes> files;
    for (const std::string& name : disk().List(from).value()) {
      if (Result<Bytes> bytes = disk().ReadFile(from + "/" + name); bytes.ok() && !bytes->empty()) {
        files[name] = std::move(*bytes);
      }
    }
    const auto victim = std::next(files.begin(), static_cast<ptrdiff_t>(Pick(files.size())));
    Damage damage{.file = victim->first};
    if (Pick(4) == 0) {
      files.erase(victim);
    } else {
      // A log is longer than what has been written to it.
      damage.offset = Pick(victim->second.find_last_not_of('\0') + 1);
      char& byte = victim->second[*damage.offset];
      byte = static_cast<char>(static_cast<uint8_t>(byte) ^ (1 + Pick(255)));
    }
    EXPECT_TRUE(disk().CreateDirectory(to).ok());
    for (const auto& [name, bytes] : files) {
      const auto copy = disk().OpenWritable(to + "/" + name, env::FileSystem::Create::kNew);
      EXPECT_TRUE((*copy)->WriteAt(0, bytes).ok());
    }
    return damage;
  }

  // Returns the regular files of a standalone store by their names, which are unique.
  Contents ReadStore(const std::string& directory) {
    const auto store = fs::OfflineStore::Open(directory, {}, env(), waiter());
    EXPECT_TRUE(store.ok()) << store.status().ToString();
    fs::StoredTree tree(store->get(), env(), waiter());
    Contents files;
    for (std::vector<fs::Ino> open{fs::kRootIno}; !open.empty();) {
      std::vector<fs::StoredTree::Name> names;
      EXPECT_TRUE(tree.ListNames(open.back(), &names).ok());
      open.pop_back();
      for (const auto& [name, ref] : names) {
        if (ref.ino == ref.home) {
          open.push_back(ref.ino);
          continue;
        }
        const fs::StoredTree::Version version = tree.Load(ref)->front();
        Bytes& content = files[name.substr(name.find('f'))];  // a displaced one gets a number
        content.resize(version.record.size());
        const auto put = [&content](uint64_t offset, ByteView bytes) {
          content.replace(offset, bytes.size(), bytes);
          return true;
        };
        EXPECT_TRUE(tree.ReadData(version, put).ok()) << name;
      }
    }
    return files;
  }

  static constexpr int kTrials = 25;
};

TEST_P(RescueModel, KeepsEachLocalFileWholeOrNamesIt) {
  Write(kA, ".kvfsignore", "home/\n");
  const Contents written = WriteFilesAndStop("home");
  size_t kept = 0;
  for (int trial = 0; trial < kTrials; ++trial) {
    const fs::LocalRescuePlaces places{.from = std::format("/damaged{}", trial),
                                       .scratch = std::format("/scratch{}", trial),
                                       .to = std::format("/new{}", trial)};
    const Damage damage = CopyWithDamage(nodes_.DirectoryOf(kA) + "/local", places.from);
    SCOPED_TRACE(damage.ToString());
    const Result<fs::LocalRescue> rescue = fs::RescueLocalFiles({}, env(), waiter(), places, {});
    ASSERT_TRUE(rescue.ok()) << rescue.status().ToString();
    const Contents found = ReadStore(places.to);
    // Only the keys of a table or a log can take a file's name with them.
    const bool has_unknown_loss =
        (damage.IsOfKind(".sst") || damage.IsOfKind(".log")) && rescue->has_lost_keys;
    size_t missing = 0;
    for (const auto& [path, content] : written) {
      const auto copy = found.find(path.substr(path.rfind('/') + 1));
      if (copy == found.end()) {
        EXPECT_TRUE(has_unknown_loss || std::ranges::contains(rescue->lost, path)) << path;
        ++missing;
      } else {
        EXPECT_TRUE(copy->second == content || std::ranges::contains(rescue->doubtful, path))
            << path << " has " << copy->second.size() << " of " << content.size() << " bytes";
      }
    }
    // One record of a log or blob file belongs to one file, and the store's own files to none.
    if (!damage.IsOfKind(".sst") && damage.offset.has_value()) {
      EXPECT_LE(missing, 1U);
    }
    kept += written.size() - missing;
  }
  EXPECT_GT(kept, kTrials * written.size() * 3 / 4);
}

TEST_P(RescueModel, KeepsEachUnsentFileOrNamesIt) {
  Isolate(kA);
  Sleep(10 * kSecond);
  const Contents written = WriteFilesAndStop("d");
  const fs::IsChunkElsewhere nowhere = [](const replication::ChunkId& /*id*/) { return false; };
  size_t kept = 0;
  for (int trial = 0; trial < kTrials; ++trial) {
    const std::string from = std::format("/damaged{}", trial);
    const std::string to = std::format("/new{}", trial);
    const Damage damage = CopyWithDamage(nodes_.DirectoryOf(kA), from);
    SCOPED_TRACE(damage.ToString());
    const Result<fs::UnsentLoss> loss = fs::RescueStore({}, env(), waiter(), from, to, nowhere);
    ASSERT_TRUE(loss.ok()) << loss.status().ToString();

    // The new store has the records, with the small files in them, and the chunks.
    const auto db = engine::Db::Open({}, env(), to);
    node::EngineLocalStore store(db->get());
    Bytes records;
    const Bytes table = journal::TablePrefix(journal::Table::kRescued);
    for (auto rows = store.Scan(table, replication::PrefixEnd(table)); rows->Valid();
         rows->Next()) {
      records += rows->value();
    }
    const auto is_kept = [&](const Bytes& content) {
      if (content.size() <= fs::kMaxInlineBytes) {
        return records.contains(content);
      }
      return std::ranges::all_of(content | std::views::chunk(kChunkBytes), [&](const auto& part) {
        Bytes chunk(part.begin(), part.end());
        chunk.resize(chunk.find_last_not_of('\0') + 1);
        const replication::ChunkId id = Sha256(chunk);
        return records.contains(AsBytes(id)) && *store.Contains(replication::ChunkDataKey(id));
      });
    };
    size_t missing = 0;
    for (const auto& [path, content] : written) {
      if (!is_kept(content)) {
        EXPECT_TRUE(loss->lost.contains(path.substr(1)) || loss->changes > 0 || loss->is_end_lost)
            << path;
        ++missing;
      }
    }
    if (!damage.IsOfKind(".sst") && damage.offset.has_value()) {
      EXPECT_LE(missing, 1U);
    }
    kept += written.size() - missing;
  }
  EXPECT_GT(kept, kTrials * written.size() * 3 / 4);
}

INSTANTIATE_TEST_SUITE_P(Seeds, RescueModel, test::SeedParameters(test::IsLongRun() ? 100 : 2));

}  // namespace
}  // namespace kvfs::sim
