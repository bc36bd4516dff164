// The phrase, and the files of a vault.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "kvcore/journal/vault/crypto.h"
#include "kvcore/journal/vault/data_file.h"
#include "kvcore/journal/vault/keys_file.h"
#include "kvcore/journal/vault/phrase.h"

namespace kvfs::journal::vault {
namespace {

class CountingRandom final : public env::Random {
 public:
  uint64_t Next() override { return ++count_ * 0x9e37'79b9'7f4a'7c15; }

 private:
  uint64_t count_ = 0;
};

class VaultFormats : public ::testing::Test {
 protected:
  Bytes NewSecret() { return DrawBytes(&random_, kKeyBytes); }

  WritingKey NewWritingKey() {
    WritingKey writing{{}, NewSecret()};
    writing.key.set_id(DrawBytes(&random_, kKeyIdBytes));
    writing.key.set_secret(NewSecret());
    writing.key.set_verifier(VerifierOf(writing.signing_seed));
    return writing;
  }

  // Returns the only chunk of a file, as a reader would.
  static std::optional<Bytes> ReadBack(const std::string& path, ByteView file, const pb::Key& key) {
    const std::optional<uint64_t> size = TailBytes(file);
    const ByteView tail =
        file.substr(file.size() - std::min<uint64_t>(size.value_or(0), file.size()));
    if (!KeyIdOf(path, tail).has_value()) {
      return std::nullopt;
    }
    const Result<DataFile> opened = OpenTail(path, file.size(), tail, key);
    if (!opened.ok()) {
      return std::nullopt;
    }
    const pb::Item& item = opened->trailer.chunks(0);
    const Result<Bytes> data =
        OpenItem(opened->file_key, item, file.substr(item.offset(), item.size()));
    return data.ok() ? std::optional(*data) : std::nullopt;
  }

  // Whether the two have 16 equal bytes at one offset, as a repeated key stream gives.
  static bool ShareABlock(ByteView one, ByteView other) {
    constexpr size_t kBlock = 16;
    for (size_t i = 0; i + kBlock <= std::min(one.size(), other.size()); ++i) {
      if (one.substr(i, kBlock) == other.substr(i, kBlock)) {
        return true;
      }
    }
    return false;
  }

  CountingRandom random_;
};

TEST_F(VaultFormats, PhraseIsReadInAnyCaseAndSpacing) {
  const Bytes secret = DrawBytes(&random_, kPhraseSecretBytes);
  std::string typed = "\xef\xbb\xbf 1. ";
  for (const char c : FormatPhrase(secret)) {
    typed += c == ' ' ? ",\r\n" : std::string(1, static_cast<char>(c - 'a' + 'A'));
  }
  EXPECT_EQ(*ParsePhrase(typed), secret);
}

TEST_F(VaultFormats, PhraseWithAnyWrongLetterIsRefused) {
  const std::string phrase = FormatPhrase(DrawBytes(&random_, kPhraseSecretBytes));
  for (size_t i = 0; i < phrase.size(); ++i) {
    for (char letter = 'a'; letter <= 'z'; ++letter) {
      std::string typed = phrase;
      typed[i] = letter;
      EXPECT_EQ(ParsePhrase(typed).ok(), typed == phrase) << typed;
    }
  }
}

TEST_F(VaultFormats, RootOpensOnlyWithItsPhrase) {
  const Bytes phrase = NewSecret();
  Bytes root = MakeRoot(phrase, {7, NewSecret()}, &random_);
  EXPECT_EQ(OpenRoot(root, phrase)->node, 7U);
  EXPECT_EQ(OpenRoot(root, NewSecret()).status().code(), Code::kInvalidArgument);
  root[20] ^= 1;
  EXPECT_EQ(OpenRoot(root, phrase).status().code(), Code::kCorruption);
}

TEST_F(VaultFormats, KeysReachOnlyTheirReadersAndProveTheirSender) {
  const Bytes sender = NewSecret();
  const Bytes reader = NewSecret();
  const Bytes removed = NewSecret();
  pb::Keys keys;
  keys.set_phrase_key(NewSecret());
  keys.set_millis(5);
  *keys.add_keys() = NewWritingKey().key;
  const Bytes file =
      MakeKeysFile(keys, sender, {{PublicKeyOf(reader)}, {PublicKeyOf(removed)}}, &random_);

  EXPECT_EQ(OpenKeysFile(file, reader)->sender, PublicKeyOf(sender));
  EXPECT_EQ(OpenKeysFile(file, reader)->keys.keys(0).secret(), keys.keys(0).secret());
  EXPECT_TRUE(OpenKeysFile(file, removed)->is_removal_notice);
  EXPECT_EQ(OpenKeysFile(file, removed)->keys.keys_size(), 0);
  EXPECT_FALSE(OpenKeysFile(file, NewSecret()).has_value());
  EXPECT_FALSE(file.contains(PublicKeyOf(sender)) || file.contains(PublicKeyOf(reader)));
  EXPECT_FALSE(OpenKeysFile(file.substr(0, file.size() - 1), reader).has_value());
}

TEST_F(VaultFormats, DataFileShowsNothingAndNoticesAnyChange) {
  const WritingKey writing = NewWritingKey();
  const Bytes data = "the plain text of a chunk";
  DataFileBuilder builder(writing, &random_);
  builder.AddChunk(DigestOf(data), data);
  Bytes file;
  const std::string path = builder.Finish(1, std::nullopt, &file).path;

  EXPECT_EQ(ReadBack(path, file, writing.key), data);
  ASSERT_EQ(file.size(), 3 * kPaddingUnit);  // the item, and the tail twice
  EXPECT_FALSE(file.contains("plain") || file.contains(DigestOf(data)));
  EXPECT_FALSE(file.contains(Bytes(16, '\0')));
  const size_t item_bytes = 1 + data.size() + kTagBytes;
  for (size_t i = 0; i < file.size(); i += 7) {
    Bytes altered = file;
    altered[i] ^= 1;
    const bool is_in_tail = i >= 2 * kPaddingUnit;
    const bool is_in_copy = !is_in_tail && i >= kPaddingUnit;
    EXPECT_EQ(ReadBack(path, altered, writing.key),
              i < item_bytes || is_in_tail ? std::nullopt : std::optional(data))
        << i;
    EXPECT_EQ(FindCopyOfTail(path, altered).has_value(), !is_in_copy) << i;
    EXPECT_EQ(ReadBack(path, file.substr(0, i), writing.key), std::nullopt) << i;
  }
}

// A copy of an object is what the second run of a VM's snapshot has.
TEST_F(VaultFormats, TwoRunsOfASnapshotShareNoKeyStreamInADataFile) {
  DataFileBuilder first(NewWritingKey(), &random_);
  DataFileBuilder second = first;
  const Bytes common = DigestOf("does not compress") + DigestOf("nor does this");
  first.AddChunk(DigestOf(common + "1"), common + "1");
  second.AddChunk(DigestOf(common + "2"), common + "2");
  Bytes one;
  Bytes other;
  first.Finish(1, std::nullopt, &one);
  second.Finish(1, std::nullopt, &other);
  constexpr size_t kBeforeFooter = kPaddingUnit + 3900;  // the item and the trailer, with padding
  EXPECT_FALSE(ShareABlock(one.substr(0, kBeforeFooter), other));
}

TEST_F(VaultFormats, TwoRunsOfASnapshotShareNoKeyStreamInAKeysFile) {
  const Bytes sender = NewSecret();
  const Recipients recipients{{PublicKeyOf(NewSecret())}, {}};
  pb::Keys keys;
  keys.set_phrase_key(NewSecret());
  CountingRandom repeated = random_;
  keys.set_millis(1);
  const Bytes one = MakeKeysFile(keys, sender, recipients, &random_);
  keys.set_millis(2);
  EXPECT_FALSE(ShareABlock(one, MakeKeysFile(keys, sender, recipients, &repeated)));
}

TEST_F(VaultFormats, ReaderOfAKeyCannotWriteWithIt) {
  const WritingKey writing = NewWritingKey();
  DataFileBuilder builder({writing.key, NewSecret()}, &random_);
  builder.AddChunk(DigestOf("forged"), "forged");
  Bytes file;
  const std::string path = builder.Finish(1, std::nullopt, &file).path;
  EXPECT_EQ(ReadBack(path, file, writing.key), std::nullopt);
}

}  // namespace
}  // namespace kvfs::journal::vault
