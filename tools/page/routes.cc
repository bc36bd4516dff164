#include "tools/page/routes.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>

#include "tools/admin/connect/locate.h"
#include "tools/admin/render/latin1_json.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/process.h"
#include "tools/page/assets.h"
#include "tools/page/command_process.h"
#include "tools/page/command_table.h"
#include "tools/page/download.h"
#include "tools/page/folder_path.h"
#include "tools/page/listing.h"
#include "tools/page/query.h"

namespace kvfs::tools {
namespace {

constexpr std::string_view kRunPrefix = "run/";
constexpr size_t kMaxCommandOutputBytes = 32U << 20U;

// Trusted types make the browser refuse every assignment of markup, such as to innerHTML.
constexpr char kPagePolicy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'";

// The address holds the secret, so no other site may learn it or keep a handle on the page.
constexpr char kIsolationHeaders[] =
    "Referrer-Policy: same-origin\r\n"
    "Cross-Origin-Resource-Policy: same-origin\r\n"
    "Cross-Origin-Opener-Policy: same-origin\r\n";

HttpAnswer AssetAnswer(std::string_view name, std::string_view content) {
  const char* const type = name.ends_with(".js")    ? "text/javascript; charset=utf-8"
                           : name.ends_with(".css") ? "text/css; charset=utf-8"
                           : name.ends_with(".svg") ? "image/svg+xml"
                                                    : "text/html; charset=utf-8";
  return {.type = type, .body = std::string(content), .policy = kPagePolicy};
}

HttpAnswer DataAnswer(const nlohmann::json& value) {
  return {.type = "application/json", .body = Latin1Json(value), .policy = kPagePolicy};
}

HttpAnswer FailureAnswer(const Status& failure) {
  const int status = failure.code() == Code::kInvalidArgument ? 400
                     : failure.code() == Code::kNotFound      ? 404
                                                              : 503;
  return {.status = status, .body = failure.message() + "\n", .policy = kPagePolicy};
}

// Answers with `exit_code`, `messages`, and the output as `json` or `text`.
Result<HttpAnswer> RunToEnd(const std::string& program, const PageCommand& command,
                            const FolderPath& target) {
  KVFS_ASSIGN_OR_RETURN(const auto process,
                        CommandProcess::Start(program, command.arguments, target));
  std::string output;
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const std::string piece, process->Read());
    if (piece.empty()) {
      break;
    }
    output += piece;
    // A command that makes changes must not be killed. It limits its output by itself.
    if (output.size() > kMaxCommandOutputBytes && !command.makes_changes) {
      return Status::NoSpace("there is too much to show here; use the command `" +
                             command.arguments.front() + "` in a terminal");
    }
  }
  const int exit_code = process->Wait();
  HttpAnswer answer = DataAnswer({{"exit_code", exit_code},
                                  {"messages", process->Messages()},
                                  {"text", command.prints_json ? "" : output}});
  if (command.prints_json && nlohmann::json::accept(output)) {
    // The command has encoded its JSON already, so that goes in as it is, before the last brace.
    answer.body.insert(answer.body.size() - 1, ",\"json\":" + output);
  }
  return answer;
}

Result<HttpAnswer> RunAnswer(const std::string& program, const std::string& name, FolderPath target,
                             const Query& query, bool is_post) {
  KVFS_ASSIGN_OR_RETURN(const PageCommand command,
                        PageCommandFor({.name = name,
                                        .path = target.path(),
                                        .value = query.Get("value"),
                                        .plan = query.Get("plan"),
                                        .is_dry_run = !query.Get("dry_run").empty()}));
  if (command.makes_changes && !is_post) {
    return HttpAnswer{.status = 405, .body = "An action needs POST.\n"};
  }
  if (command.follows_symlink && target.is_symlink()) {
    return Status::InvalidArgument(target.path() +
                                   " is a symbolic link, which the page does not follow");
  }
  target.Close();  // a first invitation has to remount the folder
  return RunToEnd(program, command, target);
}

}  // namespace

PageRoutes::PageRoutes(std::string first_folder, HttpServer::Pages ring_pages)
    : program_(OwnProgram()),
      first_folder_(std::move(first_folder)),
      ring_pages_(std::move(ring_pages)) {}

HttpAnswer PageRoutes::Answer(const std::string& route, const HttpRequest& request) const {
  Result<HttpAnswer> result = Dispatch(route, request);
  HttpAnswer answer = result.ok() ? std::move(*result) : FailureAnswer(result.status());
  answer.headers += kIsolationHeaders;
  return answer;
}

Result<HttpAnswer> PageRoutes::Dispatch(const std::string& route,
                                        const HttpRequest& request) const {
  if (const auto asset = FindPageAsset(route.empty() ? "index.html" : route)) {
    return AssetAnswer(route, *asset);
  }
  if (const auto page = ring_pages_.find("/" + route); page != ring_pages_.end()) {
    return page->second();
  }
  if (route == "folders") {
    return DataAnswer({{"folders", Folders()}, {"first", first_folder_}});
  }
  if (route != "list" && route != "file" && !route.starts_with(kRunPrefix)) {
    return Status::NotFound("the page has no such address");
  }
  KVFS_ASSIGN_OR_RETURN(const Query query, Query::Parse(request.query));
  KVFS_ASSIGN_OR_RETURN(FolderPath target, FolderPath::Check(Folders(), query.Get("path")));
  if (route == "list") {
    KVFS_ASSIGN_OR_RETURN(const nlohmann::json listing, ListForPage(target, query));
    return DataAnswer(listing);
  }
  if (route == "file") {
    return DownloadAnswer(program_, target, query.Get("at"));
  }
  return RunAnswer(program_, route.substr(kRunPrefix.size()), std::move(target), query,
                   request.is_post);
}

std::vector<std::string> PageRoutes::Folders() const {
  std::vector<std::string> folders = OwnMountPoints();
  const auto first = MountAt(ReadMounts(), first_folder_);
  if (first.has_value() && first->is_kvfs() && !std::ranges::contains(folders, first_folder_)) {
    folders.push_back(first_folder_);
  }
  std::ranges::sort(folders);
  return folders;
}

}  // namespace kvfs::tools
