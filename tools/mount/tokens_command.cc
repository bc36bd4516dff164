#include "tools/mount/tokens_command.h"

#include <algorithm>
#include <cctype>
#include "kvcore/ops/invitation_admin.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/admin/render/render_jobs.h"
#include "tools/cluster/token.h"
#include "tools/mount_daemon/options/daemon_options.h"

namespace kvfs::tools {
namespace {

// Returns an empty id for "all".
Result<std::string> IdToRevoke(const std::string& text) {
  if (const auto invitation = DecodeToken(text); invitation.ok()) {
    return ops::InvitationId(invitation->code());
  }
  std::string word = text;
  std::erase_if(word, [](unsigned char c) { return std::isspace(c) != 0; });
  std::ranges::transform(word, word.begin(), [](unsigned char c) { return std::tolower(c); });
  if (word == "all") {
    return std::string();
  }
  if (word.size() != ops::InvitationId({}).size() ||
      word.find_first_not_of("0123456789abcdef") != std::string::npos) {
    return Status::InvalidArgument(
        "--revoke takes an id that `kvfs tokens` lists, a whole token, or `all`");
  }
  return word;
}

}  // namespace

Status TokensCommand(const TokensFlags& flags) {
  ops::AdminRequest request;
  admin::TokensRequest* const wanted = request.mutable_tokens();
  if (flags.revoke.has_value()) {
    KVFS_ASSIGN_OR_RETURN(*wanted->mutable_revoke(), IdToRevoke(*flags.revoke));
  }
  KVFS_ASSIGN_OR_RETURN(const std::string data_directory, LocateStore(flags.mountpoint));
  KVFS_ASSIGN_OR_RETURN(DaemonOptions options, AskForOptions(data_directory));
  ops::AdminResponse response;
  if (options.contains("cluster") && options["peers"].empty()) {  // other mounts have never invited
    KVFS_ASSIGN_OR_RETURN(response, Ask(data_directory, request));
  }
  auto& tokens = *response.mutable_tokens()->mutable_tokens();
  if (tokens.empty() && !wanted->revoke().empty()) {
    return Status::NotFound("this machine has no unused token " + wanted->revoke() +
                            "; run the command where `kvfs invite` ran, or `kvfs remove` if "
                            "a machine has joined with it");
  }
  std::sort(tokens.begin(), tokens.end(),
            [](const auto& a, const auto& b) { return a.expires_millis() < b.expires_millis(); });
  nlohmann::json listed = nlohmann::json::array();
  std::string text = tokens.empty() ? "This machine has no unused tokens.\n" : "";
  for (const auto& token : tokens) {
    listed.push_back({{"id", token.id()},
                      {"expires_millis", token.expires_millis()},
                      {"read_only", token.is_read_only()}});
    text += token.id() +
            (wanted->has_revoke() ? "  revoked"
                                  : "  expires " + LocalTimeText(token.expires_millis())) +
            (token.is_read_only() ? "  read-only\n" : "\n");
  }
  if (flags.json) {
    PrintJson({{wanted->has_revoke() ? "revoked" : "tokens", listed}});
  } else {
    PrintText(text);
  }
  return Status::Ok();
}

}  // namespace kvfs::tools
