// A vault's place in memory, which can tear and delay writes, fill up, and be rolled back.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "kvcore/env/random.h"
#include "kvcore/env/task_set.h"
#include "kvcore/journal/vault/storage.h"

namespace kvfs::journal::vault {

struct SimPlace {
  uint64_t size() const {
    uint64_t bytes = 0;
    for (const auto& [path, content] : files) {
      bytes += content.size();
    }
    return bytes;
  }

  std::map<std::string, Bytes> files;  // a test may change them, or put back an earlier state
  std::map<std::string, uint64_t> bad_bytes;  // by file: an offset at which reading fails
  uint64_t capacity = UINT64_MAX;
  uint64_t fail_one_in = 0;  // a failed write leaves a part, and a failed deletion may have worked
  bool refuses_deletions = false;
  int64_t max_delay_micros = 20'000;
  uint64_t calls = 0;
  uint64_t calls_that_change = 0;
  uint64_t read_bytes = 0;
  uint64_t written_bytes = 0;
  std::function<void()> on_deleted;  // may be empty
  env::Scheduler* scheduler = nullptr;
  env::Random* random = nullptr;
};

class SimStorage final : public Storage {
 public:
  explicit SimStorage(SimPlace* place) : place_(place) {}

  Task<Result<std::vector<Listed>>> List(std::string directory) override {
    const Status reached = co_await Reach();
    KVFS_CO_RETURN_IF_ERROR(reached);
    std::vector<Listed> listing;
    for (const auto& [path, content] : place_->files) {
      if (path.starts_with(directory + "/")) {
        listing.push_back({path.substr(directory.size() + 1), content.size()});
      }
    }
    co_return listing;
  }

  Task<Result<Pieces>> ReadRanges(std::vector<FileRange> ranges) override {
    const Status reached = co_await Reach();
    KVFS_CO_RETURN_IF_ERROR(reached);
    Pieces pieces;
    for (const auto& [path, offset, size] : ranges) {
      const auto file = place_->files.find(path);
      if (file == place_->files.end()) {
        pieces.emplace_back(Status::NotFound(path + " is not there"));
        continue;
      }
      const auto bad = place_->bad_bytes.find(path);
      if (bad != place_->bad_bytes.end() && offset <= bad->second && bad->second < offset + size) {
        co_return Status::IoError("cannot read " + path);
      }
      pieces.emplace_back(
          file->second.substr(std::min<uint64_t>(offset, file->second.size()), size));
      place_->read_bytes += pieces.back()->size();
    }
    co_return pieces;
  }

  // Others see the first part of the file while the rest is on its way.
  Task<Status> Create(std::string path, Bytes content) override {
    ++place_->calls_that_change;
    const Status begun = co_await Reach();
    KVFS_CO_RETURN_IF_ERROR(begun);
    const uint64_t room = place_->capacity - std::min(place_->capacity, place_->size());
    const uint64_t part = std::min(room, place_->random->Next() % content.size());
    if (!place_->files.emplace(path, content.substr(0, part)).second) {
      co_return Status::AlreadyExists(path + " exists");
    }
    const Status ended = co_await Reach();
    KVFS_CO_RETURN_IF_ERROR(ended);
    if (content.size() > room) {
      co_return Status::NoSpace("the vault is full");
    }
    place_->written_bytes += content.size();
    place_->files[path] = std::move(content);
    co_return co_await Reach();
  }

  Task<Status> MakeDirectory(std::string /*directory*/) override { return Reach(); }

  Task<Status> Delete(std::string path) override {
    ++place_->calls_that_change;
    const Status begun = co_await Reach();
    KVFS_CO_RETURN_IF_ERROR(begun);
    if (place_->refuses_deletions) {
      co_return Status::IoError("deleting is forbidden");
    }
    place_->bad_bytes.erase(path);
    if (place_->files.erase(path) > 0 && place_->on_deleted) {
      place_->on_deleted();
    }
    co_return co_await Reach();
  }

  Task<std::optional<uint64_t>> FreeBytes() override {
    if (place_->capacity == UINT64_MAX) {
      co_return std::nullopt;
    }
    co_return place_->capacity - std::min(place_->capacity, place_->size());
  }
  uint64_t transferred_bytes() const override { return place_->written_bytes; }
  void SetSuspended(bool is_suspended) override { is_suspended_ = is_suspended; }

 private:
  Task<Status> Reach() {
    if (!is_suspended_) {
      ++place_->calls;
      const auto delay = static_cast<int64_t>(place_->random->Next() % place_->max_delay_micros);
      co_await env::SleepFor(place_->scheduler, delay);
    }
    const bool fails =
        place_->fail_one_in != 0 && place_->random->Next() % place_->fail_one_in == 0;
    co_return is_suspended_ || fails ? Status::Unavailable("the connection is broken")
                                     : Status::Ok();
  }

  SimPlace* const place_;
  bool is_suspended_ = false;
};

}  // namespace kvfs::journal::vault
