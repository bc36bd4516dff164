#include "tools/cluster/security.h"

#include <fcntl.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <span>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/hash.h"
#include "kvcore/engine/db/store_key.h"
#include "kvcore/engine/util/cipher.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/secrets.h"
#include "tools/common/os/text_input.h"

namespace kvfs::tools {
namespace {

constexpr char kPublic[] = "public";
constexpr char kSecret[] = "secret";
constexpr char kSealed[] = "sealed";
constexpr char kClient[] = "client";
constexpr char kAdmin[] = "admin";
constexpr char kKvWord[] = "kv";

using SealedSecret = std::array<uint8_t, 32 + engine::Cipher::kOverheadBytes>;
// The store's own key is at position 0.
constexpr engine::SealedPlace kSecretPlace{.kind = engine::SealedKind::kStoreKey, .position = 1};

ByteView BytesOf(const SealedSecret& sealed) {
  return {reinterpret_cast<const char*>(sealed.data()), sealed.size()};
}

bool ParseHex(std::string_view text, std::span<uint8_t> bytes) {
  if (text.size() != 2 * bytes.size()) {
    return false;
  }
  for (size_t i = 0; i < bytes.size(); ++i) {
    const char* const digits = text.data() + 2 * i;
    const auto [end, error] = std::from_chars(digits, digits + 2, bytes[i], 16);
    if (error != std::errc() || end != digits + 2) {
      return false;
    }
  }
  return true;
}

Result<std::shared_ptr<const engine::Cipher>> CipherBeside(const std::string& path,
                                                           const SecretKey* owner_key) {
  if (owner_key == nullptr) {
    return Status::InvalidArgument(path +
                                   " is encrypted with its store, and no encryption key was given");
  }
  env::posix::PosixFileSystem files;
  return engine::OpenCipher(&files, std::filesystem::path(path).parent_path(), owner_key);
}

Status Unseal(const std::string& path, const SecretKey* owner_key, const SealedSecret& sealed,
              transport::KeyPair* keys) {
  KVFS_ASSIGN_OR_RETURN(const auto cipher, CipherBeside(path, owner_key));
  return cipher->Open(kSecretPlace, BytesOf(sealed),
                      reinterpret_cast<char*>(keys->secret_key.data()))
             ? Status::Ok()
             : Status::InvalidArgument(path + " is damaged, or was encrypted with another store");
}

// Parses the key on the line that begins with `label`.
bool ParseLabelledKey(const std::vector<TextLine>& lines, std::string_view label,
                      std::span<uint8_t> key) {
  return std::ranges::any_of(lines, [&](const TextLine& line) {
    return line.words.size() == 2 && EqualsIgnoringCase(line.words[0], label) &&
           ParseHex(line.words[1], key);
  });
}

Status AddLine(std::vector<std::string_view> words, Security* security) {
  node::Grant grant;
  if (!words.empty() && EqualsIgnoringCase(words[0], kReadOnlyWord)) {
    grant.is_read_only = true;
    words.erase(words.begin());
  }
  if (words.size() < 2 || !ParseKeyText(words[1], &grant.key)) {
    return Status::InvalidArgument(
        "must be 'NODE KEY', 'client KEY', 'kv KEY' or 'admin KEY', where KEY has 64 hexadecimal "
        "digits");
  }
  node::AccessKey second;
  if (std::any_of(words.begin() + 2, words.end(),
                  [&](std::string_view word) { return ParseKeyText(word, &second); })) {
    return Status::InvalidArgument("has two keys; put each on a line of its own");
  }
  if (words.size() == 3 && node::IsMachineName(words[2])) {
    grant.name = words[2];
  }
  if (EqualsIgnoringCase(words[0], kAdmin)) {
    grant.role = node::Role::kAdmin;
  } else if (EqualsIgnoringCase(words[0], kKvWord)) {
    grant.role = node::Role::kKv;
  } else if (!EqualsIgnoringCase(words[0], kClient)) {
    const auto [end, error] =
        std::from_chars(words[0].data(), words[0].data() + words[0].size(), grant.node);
    if (error != std::errc() || end != words[0].data() + words[0].size() || grant.node == 0 ||
        grant.node >> 63 != 0) {
      return Status::InvalidArgument(
          "must start with a node id (1 or higher), 'client', 'kv' or 'admin'");
    }
    grant.role = node::Role::kNode;
    if (!security->nodes.emplace(grant.node, grant.key).second) {
      return Status::InvalidArgument("lists node " + std::to_string(grant.node) + " a second time");
    }
  }
  if (grant.is_read_only && grant.role == node::Role::kAdmin) {
    return Status::InvalidArgument("is for an admin, whose key cannot be read-only");
  }
  for (const node::Grant& other : security->allowed) {
    if (other.key == grant.key) {
      return Status::InvalidArgument("repeats the key of an earlier line; list each key only once");
    }
  }
  security->allowed.push_back(std::move(grant));
  return Status::Ok();
}

}  // namespace

std::string KeyText(const std::array<uint8_t, 32>& key) { return ToHex(AsBytes(key)); }

bool ParseKeyText(std::string_view text, std::array<uint8_t, 32>* key) {
  return ParseHex(text, *key);
}

Status WriteKeyFile(const std::string& path, const transport::KeyPair& keys) {
  std::string text = "# A kvfs key pair. It grants access to the cluster: keep it secret.\n";
  text += kPublic + (" " + KeyText(keys.public_key)) + "\n";
  text += kSecret + (" " + KeyText(keys.secret_key)) + "\n";
  Status written = WriteSecretFile(path, text);
  Wipe(&text);
  return written;
}

Result<std::string> MakeKeyFile(const std::string& path) {
  const transport::KeyPair keys = transport::NewKeyPair();
  KVFS_RETURN_IF_ERROR(WriteKeyFile(path, keys));
  return KeyText(keys.public_key);
}

Result<transport::KeyPair> LoadKeyFile(const std::string& path, const SecretKey* owner_key) {
  KVFS_ASSIGN_OR_RETURN(std::string text, ReadSecretFile(path));
  transport::KeyPair keys;
  SealedSecret sealed{};
  const auto lines = SplitLines(text);
  const bool is_sealed = lines.ok() && ParseLabelledKey(*lines, kSealed, sealed);
  const bool good = lines.ok() && ParseLabelledKey(*lines, kPublic, keys.public_key) &&
                    (is_sealed || ParseLabelledKey(*lines, kSecret, keys.secret_key));
  Wipe(&text);
  if (!lines.ok()) {
    return Status::InvalidArgument(path + " " + lines.status().message());
  }
  if (!good) {
    return Status::InvalidArgument(
        path + " is not a key pair file; create one with `kvfs-admin keygen FILE`");
  }
  if (is_sealed) {
    KVFS_RETURN_IF_ERROR(Unseal(path, owner_key, sealed, &keys));
  }
  return keys;
}

Status SealKeyFile(const std::string& path, const SecretKey& owner_key) {
  const Result<transport::KeyPair> keys = LoadKeyFile(path);
  if (!keys.ok()) {
    return LoadKeyFile(path, &owner_key).status();
  }
  KVFS_ASSIGN_OR_RETURN(const auto cipher, CipherBeside(path, &owner_key));
  SealedSecret sealed{};
  std::ranges::copy(keys->secret_key, sealed.begin() + engine::Cipher::kFrontBytes);
  cipher->Seal(kSecretPlace, keys->secret_key.size(), reinterpret_cast<char*>(sealed.data()));
  std::string text = "# A kvfs key pair. Its secret is encrypted with the store beside it.\n";
  text += kPublic + (" " + KeyText(keys->public_key)) + "\n";
  text += kSealed + (" " + ToHex(BytesOf(sealed))) + "\n";
  // The block of the replaced file would keep the secret on the disk.
  const env::posix::UniqueFd plain(open(path.c_str(), O_WRONLY | O_DSYNC | O_CLOEXEC));
  KVFS_RETURN_IF_ERROR(ReplaceFile(path, text, 0600));
  const std::string zeros(text.size(), '\0');
  return write(plain.get(), zeros.data(), zeros.size()) >= 0
             ? Status::Ok()
             : ErrnoStatus("cannot erase the unencrypted " + path, errno);
}

Result<Security> ParseAllowList(std::string_view text) {
  Security security;
  KVFS_ASSIGN_OR_RETURN(const std::vector<TextLine> lines, SplitLines(text));
  for (const TextLine& line : lines) {
    if (const Status added = AddLine(line.words, &security); !added.ok()) {
      return Status::InvalidArgument("line " + std::to_string(line.number) + " " + added.message());
    }
  }
  return security;
}

Result<Security> LoadSecurity(const std::string& key_file, const std::string& allow_file,
                              const SecretKey* owner_key) {
  if (key_file.empty() && allow_file.empty()) {
    return Security{};
  }
  if (key_file.empty() || allow_file.empty()) {
    return Status::InvalidArgument("--key and --allow must be given together");
  }
  KVFS_ASSIGN_OR_RETURN(const transport::KeyPair keys, LoadKeyFile(key_file, owner_key));
  KVFS_ASSIGN_OR_RETURN(const std::string text, ReadWholeFile(ExpandHome(allow_file)));
  Result<Security> security = ParseAllowList(text);
  if (!security.ok()) {
    return security.error().Annotate(allow_file);
  }
  security->keys = std::make_shared<const transport::KeyPair>(keys);
  return security;
}

}  // namespace kvfs::tools
