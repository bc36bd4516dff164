#include "tools/observe/ui_command.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/stat.h>

#include <csignal>

#include "kvcore/env/posix/unique_fd.h"
#include "tools/admin/commands/monitoring/status_command.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/admin/render/render_history.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/process.h"
#include "tools/observe/pages.h"
#include "tools/observe/web_page.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

// Returns null for a path that cannot be shown as it is, since the command would then name another.
json CommandOn(const std::string& before, const std::string& path, const std::string& after) {
  return Printable(path) == path ? json(before + ShellWord(path) + after) : json();
}

// Returns the beginning of a text file, or null.
json Preview(const std::string& path) {
  const env::posix::UniqueFd file(
      open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  std::string text(2048, '\0');
  const ssize_t size = pread(file.get(), text.data(), text.size(), 0);
  text.resize(std::max<ssize_t>(size, 0));
  return size >= 0 && !text.contains('\0') ? json(text) : json();
}

Result<json> ConflictsWithPreviews(const AskDaemon& ask, const std::string& mountpoint) {
  constexpr size_t kMaxShown = 20;
  KVFS_ASSIGN_OR_RETURN(const auto response, ask(OpenConflictsRequest("")));
  json shown = json::array();
  for (const admin::Conflict& conflict : response.conflicts().conflicts()) {
    if (shown.size() == kMaxShown || conflict.versions().empty()) {
      continue;
    }
    json versions = json::array();
    for (const admin::ConflictVersion& version : conflict.versions()) {
      const std::string path = mountpoint + version.path();
      versions.push_back({{"path", Printable(version.path())},
                          {"machine", Printable(version.machine())},
                          {"size", version.size()},
                          {"time_millis", version.time() >> 16U},
                          {"preview", version.is_there() ? Preview(path) : json()}});
    }
    shown.push_back({{"kind", conflict.kind()},
                     {"versions", versions},
                     {"command", CommandOn("kvfs-admin conflicts show ",
                                           mountpoint + conflict.versions(0).path(), "")}});
  }
  return json{{"shown", shown}, {"count", response.conflicts().conflicts_size()}};
}

Result<json> RecentChanges(const AskDaemon& ask, const std::string& mountpoint) {
  ops::AdminRequest request;
  request.mutable_history()->set_action(admin::HistoryRequest::LIST);
  request.mutable_history()->set_path("/");
  request.mutable_history()->set_limit(30);
  KVFS_ASSIGN_OR_RETURN(const auto response, ask(request));
  json changes = json::array();
  for (const admin::HistoryItem& item : response.history().items()) {
    changes.push_back({{"path", Printable(item.path())},
                       {"change", item.what()},
                       {"machine", Printable(item.machine())},
                       {"time_millis", item.until() / 1000},
                       {"undo", CommandOn("kvfs rewind ", mountpoint + item.path(),
                                          " --at " + FormatExactTime(item.until() - 1))}});
  }
  return changes;
}

// Does not wait, because xdg-open may stay for as long as the browser does.
void OpenInBrowser(std::string url) {
  std::string program = "xdg-open";
  const std::array<char*, 3> words{program.data(), url.data(), nullptr};
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);  // with an empty signal mask
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK);
  if (pid_t pid = 0;
      posix_spawnp(&pid, words[0], nullptr, &attributes, words.data(), environ) != 0) {
    PrintError("kvfs ui", "cannot run xdg-open; open the address in a browser yourself");
  }
  posix_spawnattr_destroy(&attributes);
}

}  // namespace

Result<int> UiCommand(AdminFlags flags, const UiFlags& ui) {
  KVFS_ASSIGN_OR_RETURN(flags.store, LocateStore(flags.store));
  KVFS_ASSIGN_OR_RETURN(const Overview first, AskForOverview(flags));
  const AskDaemon ask = [&flags](const ops::AdminRequest& request) {
    return Ask(flags.store, request);
  };
  HttpServer::Pages pages = ClusterPages(ask, first.kind == "local-first", /*has_conflicts=*/true);
  pages["/ring"] = std::exchange(pages["/"], [] { return HtmlAnswer(kHomePage); });
  pages["/overview.json"] = JsonPage([&flags]() -> Result<json> {
    KVFS_ASSIGN_OR_RETURN(const Overview overview, AskForOverview(flags));
    return ToJson(overview);
  });
  pages["/sides.json"] = JsonPage([&] { return ConflictsWithPreviews(ask, first.mountpoint); });
  pages["/changes.json"] = JsonPage([&] { return RecentChanges(ask, first.mountpoint); });
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);  // before the server's threads inherit the mask
  KVFS_ASSIGN_OR_RETURN(const auto server, HttpServer::Start("127.0.0.1:" + std::to_string(ui.port),
                                                             /*insecure=*/false, std::move(pages),
                                                             /*is_private=*/true));
  const std::string url = "http://" + server->address() + "/";
  PrintLine(url);
  std::fflush(stdout);
  PrintError("kvfs ui", "only your user can open this page; Ctrl-C ends it");
  if (!ui.only_serves) {
    OpenInBrowser(url);
  }
  int received = 0;
  sigwait(&signals, &received);
  return kExitOk;
}

}  // namespace kvfs::tools
