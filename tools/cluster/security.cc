#include "tools/cluster/security.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <fstream>
#include <iterator>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/hash.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/secrets.h"

namespace kvfs::tools {
namespace {

constexpr char kPublic[] = "public ";
constexpr char kSecret[] = "secret ";
constexpr char kClient[] = "client";
constexpr char kAdmin[] = "admin";

Result<std::string> ReadAll(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (!file) {
    return ErrnoStatus("cannot read " + path, errno);
  }
  std::string content{std::istreambuf_iterator<char>(file), {}};
  if (file.bad()) {
    return ErrnoStatus("cannot read " + path, errno);
  }
  return content;
}

std::vector<std::string_view> Words(std::string_view line) {
  std::vector<std::string_view> words;
  constexpr std::string_view kBlank = " \t\r";
  for (size_t begin = line.find_first_not_of(kBlank); begin != std::string_view::npos;) {
    const size_t end = std::min(line.find_first_of(kBlank, begin), line.size());
    words.push_back(line.substr(begin, end - begin));
    begin = line.find_first_not_of(kBlank, end);
  }
  return words;
}

// A word in front of the line with the key; empty: there is none.
std::string_view After(std::string_view text, std::string_view word) {
  while (!text.empty()) {
    const size_t end = std::min(text.find('\n'), text.size());
    if (text.substr(0, end).starts_with(word)) {
      return text.substr(word.size(), end - word.size());
    }
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return {};
}

Status AddLine(const std::vector<std::string_view>& words, Security* security) {
  node::Grant grant;
  if (words.size() != 2 || !ParseKeyText(words[1], &grant.key)) {
    return Status::InvalidArgument(
        "must be 'NODE KEY', 'client KEY' or 'admin KEY', where KEY has 64 hexadecimal digits");
  }
  if (words[0] == kAdmin) {
    grant.role = node::Role::kAdmin;
  } else if (words[0] != kClient) {
    const auto [end, error] =
        std::from_chars(words[0].data(), words[0].data() + words[0].size(), grant.node);
    if (error != std::errc() || end != words[0].data() + words[0].size() || grant.node == 0 ||
        grant.node >> 63 != 0) {
      return Status::InvalidArgument(
          "must start with a node id (1 or higher), 'client' or 'admin'");
    }
    grant.role = node::Role::kNode;
    if (!security->nodes.emplace(grant.node, grant.key).second) {
      return Status::InvalidArgument("lists node " + std::to_string(grant.node) + " a second time");
    }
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
  if (text.size() != 2 * key->size()) {
    return false;
  }
  for (size_t i = 0; i < key->size(); ++i) {
    const char* const digits = text.data() + 2 * i;
    const auto [end, error] = std::from_chars(digits, digits + 2, (*key)[i], 16);
    if (error != std::errc() || end != digits + 2) {
      return false;
    }
  }
  return true;
}

Result<std::string> MakeKeyFile(const std::string& path) {
  const transport::KeyPair keys = transport::NewKeyPair();
  const std::string public_text = KeyText(keys.public_key);
  std::string text = "# A kvfs key pair. It grants access to the cluster: keep it secret.\n" +
                     (kPublic + public_text) + "\n" + kSecret + KeyText(keys.secret_key) + "\n";
  const Status written = WriteSecretFile(path, text);
  Wipe(&text);
  KVFS_RETURN_IF_ERROR(written);
  return public_text;
}

Result<transport::KeyPair> LoadKeyFile(const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(std::string text, ReadSecretFile(path));
  transport::KeyPair keys;
  const bool good = ParseKeyText(After(text, kPublic), &keys.public_key) &&
                    ParseKeyText(After(text, kSecret), &keys.secret_key);
  Wipe(&text);
  if (!good) {
    return Status::InvalidArgument(
        path + " is not a key pair file; create one with `kvfs-admin keygen FILE`");
  }
  return keys;
}

Result<Security> ParseAllowList(std::string_view text) {
  Security security;
  for (size_t number = 1; !text.empty(); ++number) {
    const size_t end = std::min(text.find('\n'), text.size());
    const auto words = Words(text.substr(0, end));
    if (!words.empty() && words[0].front() != '#') {
      if (const Status added = AddLine(words, &security); !added.ok()) {
        return Status::InvalidArgument("line " + std::to_string(number) + " " + added.message());
      }
    }
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return security;
}

Result<Security> LoadSecurity(const std::string& key_file, const std::string& allow_file) {
  if (key_file.empty() && allow_file.empty()) {
    return Security{};
  }
  if (key_file.empty() || allow_file.empty()) {
    return Status::InvalidArgument("--key and --allow must be given together");
  }
  KVFS_ASSIGN_OR_RETURN(const transport::KeyPair keys, LoadKeyFile(key_file));
  KVFS_ASSIGN_OR_RETURN(const std::string text, ReadAll(allow_file));
  Result<Security> security = ParseAllowList(text);
  if (!security.ok()) {
    return security.error().Annotate(allow_file);
  }
  security->keys = std::make_shared<const transport::KeyPair>(keys);
  return security;
}

}  // namespace kvfs::tools
