// Keyring: the keys of one vault that this machine, or the phrase, knows. It reads and writes the
// files in keys/, and decides whose files count (doc/design/vault.md). One task uses it.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "kvcore/env/clock.h"
#include "kvcore/journal/vault/data_file.h"
#include "kvcore/journal/vault/keys_file.h"
#include "kvcore/journal/vault/membership.h"
#include "kvcore/journal/vault/notes.h"
#include "kvcore/journal/vault/storage.h"

namespace kvfs::journal::vault {

class Keyring {
 public:
  struct Parts {
    env::NodeId self = 0;  // 0 for the phrase, which only reads
    Bytes secret;
    Bytes root;
    Storage* storage = nullptr;
    const Notes* notes = nullptr;
    Membership* membership = nullptr;
    env::Clock* clock = nullptr;
    env::Random* random = nullptr;
  };
  // The paths of the files that count, each with the id of its key.
  using FileKeys = std::map<std::string, Bytes>;

  explicit Keyring(Parts parts) : parts_(std::move(parts)) {}

  Status Load();
  // Begins the keyring of a new vault.
  Status Found(Bytes phrase_key);
  bool is_founded() const { return !state_.phrase_key().empty(); }

  // Takes in the new keys files and their rosters. Fails with kConflict if machines have removed
  // each other, or one has removed this one.
  Task<Status> Read();
  // Whether the last Read() has found that this machine's files do not count.
  bool is_excluded() const { return is_excluded_; }
  // Reads the files again that it has read before.
  Task<Status> Verify();
  // Writes again the files that these two have found altered or gone, and returns their number.
  // It also writes the second copy of each.
  Task<Result<uint64_t>> Restore();
  // Deletes the files that each Read() has found torn for `age_millis`.
  Task<Status> DeleteTorn(int64_t age_millis);

  // Whether the writing key is for exactly the present members, who have all other keys too, and
  // the non-members have their notices.
  Result<bool> IsPublished() const;
  // Draws a new writing key, and writes a keys file.
  Task<Status> Publish(FileKeys files, bool has_left);
  WritingKey writing_key() const;

  // Returns the key if the file may count. This is the one place where a writer is accepted.
  Result<const pb::Key*> Accept(ByteView key_id, const std::string& path) const;
  // Whether the key is known to be that of a machine which is no member any more.
  Result<bool> IsOfFormerMember(ByteView key_id) const;
  // Returns null if the key is unknown.
  const pb::Key* Find(ByteView key_id) const;
  // Changes whenever Accept() may accept more.
  uint64_t version() const { return version_; }

  Result<Machines> machines() const { return parts_.membership->With({}); }
  // Returns the members that write to the vault.
  Result<std::set<env::NodeId>> Users() const;
  // Whether one of the listed files is known to be this vault's.
  bool KeepsAnyOf(const std::vector<Listed>& keys_files) const;
  // Returns a keys file that neither this machine nor, as far as it knows, a member has opened. It
  // may be that of an unknown user, or remove this machine's inviter.
  std::optional<std::string> FindStranger() const;

 private:
  struct Candidate {
    std::string path;
    env::NodeId sender = 0;
    const pb::Keys* keys = nullptr;
  };

  Task<Status> ListFiles();
  Task<Status> Fetch(std::string path, uint64_t size);
  // Returns nullopt if the copy that lies at `place` does not fit the name `path`.
  Task<Result<std::optional<Bytes>>> ReadCopy(std::string path, std::string place);
  // Returns the unread files of members, each sender's in the order of writing.
  Result<std::vector<Candidate>> Candidates() const;
  // Returns the first file of a sender that no other sender removes.
  Result<Candidate> Choose(const std::vector<Candidate>& candidates) const;
  Task<Status> Take(Candidate file);
  Status CheckIsNotRemoved() const;
  // Returns the public keys that the files of non-members name.
  std::set<Bytes> FindOutsiders() const;
  // Returns the public keys of the machines that may wrongly believe that their files count.
  std::vector<Bytes> NoticeRecipients(const Machines& now) const;
  // Changes whenever a new keys file is due.
  Bytes PublishedDigest(const pb::Roster& roster, const Machines& now) const;
  Status Save() { return parts_.notes->Put(Note::kKeyring, {}, state_); }

  struct Fetched {
    Bytes content;  // empty if it is torn
    uint64_t size = 0;
    std::optional<OpenedKeys> opened;
  };

  const Parts parts_;
  pb::Keyring state_;
  std::set<std::string> accepted_;          // as in state_
  std::map<std::string, uint64_t> listed_;  // with the size; the second copies too
  std::map<std::string, Fetched> unread_;   // of those
  uint64_t altered_copies_ = 0;             // second ones, that Restore() has yet to count
  std::set<Bytes> outsiders_;               // as of the last Read()
  bool is_excluded_ = false;
  uint64_t version_ = 0;
};

}  // namespace kvfs::journal::vault
