#include "kvcore/journal/vault/keys_file.h"

#include <algorithm>
#include <map>

#include "kvcore/base/coding.h"
#include "kvcore/journal/vault/crypto.h"
#include "kvcore/model/messages.h"

namespace kvfs::journal::vault {
namespace {

constexpr ByteView kRootMark = "kvfs vault 1\n";
constexpr size_t kNameDigits = 32;

// A box holds its kind, a key or a time, the sender, and the proof of the sender.
constexpr char kKeyBox = 'k';
constexpr char kNoticeBox = 'r';
constexpr size_t kBoxClaimBytes = 1 + 2 * kKeyBytes;
constexpr size_t kBoxBytes = kBoxClaimBytes + kKeyBytes + kTagBytes;

// Only the sender and the reader can compute it. It covers the body, which all readers could seal.
Bytes ProofOf(ByteView static_secret, ByteView exchange, ByteView claim, ByteView body_digest) {
  return Derive(static_secret, "sender", Bytes(exchange).append(claim).append(body_digest));
}

bool IsWellFormed(const pb::Keys& keys) {
  return keys.phrase_key().size() == kKeyBytes &&
         std::ranges::all_of(keys.keys(), [](const pb::Key& key) {
           return key.secret().size() == kKeyBytes && key.verifier().size() == kKeyBytes;
         });
}

}  // namespace

Bytes MakeRoot(ByteView phrase_secret, const Founder& founder, env::Random* random) {
  Bytes plain;
  PutFixed64(&plain, founder.node);
  plain += founder.key;
  const Bytes salt = DrawKey(random, phrase_secret, plain);
  Bytes root = Bytes(kRootMark) + salt;
  Seal(Derive(phrase_secret, "root", salt), 0, plain, &root);
  return root + DigestOf(root);
}

Status CheckRoot(ByteView root) {
  if (root.size() < kRootMark.size() + 2 * kKeyBytes ||
      !root.ends_with(DigestOf(root.substr(0, root.size() - kKeyBytes)))) {
    return Status::Corruption("the vault's file `root` is damaged");
  }
  if (!root.starts_with(kRootMark)) {
    return Status::InvalidArgument("the vault has a later format; upgrade kvfs");
  }
  return Status::Ok();
}

Result<Founder> OpenRoot(ByteView root, ByteView phrase_secret) {
  KVFS_RETURN_IF_ERROR(CheckRoot(root));
  root.remove_prefix(kRootMark.size());
  root.remove_suffix(kKeyBytes);
  const std::optional<Bytes> plain =
      Unseal(Derive(phrase_secret, "root", root.substr(0, kKeyBytes)), 0, root.substr(kKeyBytes));
  if (!plain.has_value() || plain->size() != sizeof(uint64_t) + kKeyBytes) {
    return Status::InvalidArgument("the recovery phrase belongs to another vault");
  }
  return Founder{DecodeFixed64(plain->data()), plain->substr(sizeof(uint64_t))};
}

std::string PathOf(std::string_view directory, ByteView bytes) {
  return std::string(directory) + "/" + ToHex(DigestOf(bytes)).substr(0, kNameDigits);
}

bool IsFileName(std::string_view name) {
  return name.size() == kNameDigits &&
         name.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

Bytes MakeKeysFile(const pb::Keys& keys, ByteView own_secret, const Recipients& recipients,
                   env::Random* random) {
  const Bytes plain = replication::SerializeInOrder(keys);
  const Bytes body_key = DrawKey(random, own_secret, plain);
  Bytes body;
  Seal(body_key, 0, plain, &body);
  const Bytes body_digest = DigestOf(body);

  std::map<Bytes, Bytes> contents;  // by recipient, so that no key seals two boxes
  Bytes notice(1, kNoticeBox);
  PutFixed64(&notice, static_cast<uint64_t>(keys.millis()));
  notice.resize(1 + kKeyBytes);
  for (const Bytes& reader : recipients.readers) {
    contents.emplace(reader, kKeyBox + body_key);
  }
  for (const Bytes& removed : recipients.removed) {
    contents.emplace(removed, notice);
  }
  Bytes all_contents = body_digest;
  for (const auto& [recipient, content] : contents) {
    all_contents += recipient + content;
  }
  const Bytes ephemeral = DrawKey(random, own_secret, all_contents);
  Bytes file = PublicKeyOf(ephemeral);
  Bytes boxes;
  for (const auto& [recipient, content] : contents) {
    const std::optional<Bytes> once = Agree(ephemeral, recipient);
    const std::optional<Bytes> lasting = Agree(own_secret, recipient);
    if (once.has_value() && lasting.has_value()) {  // else no machine can have that key
      const Bytes exchange = file + recipient;
      const Bytes claim = content + PublicKeyOf(own_secret);
      Seal(Derive(*once, "box", exchange), 0,
           claim + ProofOf(*lasting, exchange, claim, body_digest), &boxes);
    }
  }
  PutLengthPrefixed(&file, boxes);
  return file + body;
}

std::optional<OpenedKeys> OpenKeysFile(ByteView file, ByteView own_secret) {
  const ByteView ephemeral = file.substr(0, kKeyBytes);
  ByteView body = file.substr(ephemeral.size());
  ByteView boxes;
  const std::optional<Bytes> once = Agree(own_secret, ephemeral);
  if (!once.has_value() || !GetLengthPrefixed(&body, &boxes)) {
    return std::nullopt;
  }
  const Bytes exchange = Bytes(ephemeral) + PublicKeyOf(own_secret);
  const Bytes box_key = Derive(*once, "box", exchange);
  std::optional<Bytes> box;
  for (; !box.has_value() && boxes.size() >= kBoxBytes; boxes.remove_prefix(kBoxBytes)) {
    box = Unseal(box_key, 0, boxes.substr(0, kBoxBytes));
  }
  if (!box.has_value()) {
    return std::nullopt;
  }
  const ByteView claim = ByteView(*box).substr(0, kBoxClaimBytes);
  OpenedKeys opened{.sender = Bytes(claim.substr(1 + kKeyBytes)),
                    .is_removal_notice = claim.front() == kNoticeBox,
                    .keys = {}};
  const std::optional<Bytes> lasting = Agree(own_secret, opened.sender);
  if (!lasting.has_value() || !AreEqual(ByteView(*box).substr(kBoxClaimBytes),
                                        ProofOf(*lasting, exchange, claim, DigestOf(body)))) {
    return std::nullopt;
  }
  if (opened.is_removal_notice) {
    opened.keys.set_millis(static_cast<int64_t>(DecodeFixed64(claim.data() + 1)));
    return opened;
  }
  const std::optional<Bytes> plain = Unseal(claim.substr(1, kKeyBytes), 0, body);
  if (!plain.has_value() || !opened.keys.ParseFromString(*plain) || !IsWellFormed(opened.keys)) {
    return std::nullopt;
  }
  return opened;
}

}  // namespace kvfs::journal::vault
