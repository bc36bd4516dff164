// The readers of a vault's files, and of an SFTP server's replies.
#include <algorithm>

#include "kvcore/journal/vault/contents.h"
#include "kvcore/journal/vault/crypto.h"
#include "kvcore/journal/vault/data_file.h"
#include "kvcore/journal/vault/keys_file.h"
#include "kvcore/journal/vault/phrase.h"
#include "tests/fuzz/check.h"
#include "tests/fuzz/targets.h"
#include "tools/vault/sftp_packet.h"

namespace kvfs::fuzz {
namespace {

namespace vault = journal::vault;

class FixedVaultRandom final : public env::Random {
 public:
  uint64_t Next() override { return ++count_; }

 private:
  uint64_t count_ = 0;
};

vault::WritingKey FuzzedVaultKey() {
  vault::WritingKey writing{{}, Bytes(vault::kKeyBytes, 's')};
  writing.key.set_id(Bytes(vault::kKeyIdBytes, 'i'));
  writing.key.set_secret(Bytes(vault::kKeyBytes, 'k'));
  writing.key.set_verifier(vault::VerifierOf(writing.signing_seed));
  return writing;
}

// The vault can give any bytes the name that fits them.
Result<vault::DataFile> OpenAsLogFile(ByteView file, const vault::pb::Key& key) {
  const uint64_t size = std::min<uint64_t>(vault::TailBytes(file).value_or(0), file.size());
  const ByteView tail = file.substr(file.size() - size);
  const std::string path = vault::PathOf(vault::kLogDirectory, tail);
  return vault::KeyIdOf(path, tail).has_value() ? vault::OpenTail(path, file.size(), tail, key)
                                                : Status::Corruption("torn");
}

}  // namespace

// Nothing opens that was not sealed. The input also serves as a batch that a machine has signed.
void FuzzVault(const uint8_t* data, size_t size) {
  static const vault::WritingKey kWriting = FuzzedVaultKey();
  const ByteView input(reinterpret_cast<const char*>(data), size);
  const Bytes& secret = kWriting.key.secret();
  (void)tools::sftp::ParseReply(input);
  if (const Result<Bytes> phrase = vault::ParsePhrase(input); phrase.ok()) {
    FUZZ_CHECK(*vault::ParsePhrase(vault::FormatPhrase(*phrase)) == *phrase);
  }
  FUZZ_CHECK(!vault::OpenRoot(Bytes(input) + vault::DigestOf(input), secret).ok());
  FUZZ_CHECK(!vault::OpenKeysFile(input, secret).has_value());
  FUZZ_CHECK(!vault::OpenItem(secret, {}, input).ok());
  FUZZ_CHECK(!vault::FindCopyOfTail("packs/none", input).has_value());
  FUZZ_CHECK(!OpenAsLogFile(input, kWriting.key).ok());

  vault::pb::Batch batch;
  if (!batch.ParseFromString(Bytes(input))) {
    return;
  }
  FixedVaultRandom random;
  Bytes file;
  vault::DataFileBuilder(kWriting, &random).Finish(1, batch, &file);
  if (const auto opened = OpenAsLogFile(file, kWriting.key); opened.ok()) {
    vault::Files files;
    *files[""].mutable_batch() = opened->trailer.batch();
    FUZZ_CHECK(vault::Summarize(files).chain.size() <= 1);
    FUZZ_CHECK(vault::DoomedBy(files[""], files, {}).size() <= 1);
  }
}

}  // namespace kvfs::fuzz
