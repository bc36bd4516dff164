#include "tools/page/ui_command.h"

#include <spawn.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "tools/admin/commands/monitoring/status_command.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/overview.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/paths.h"
#include "tools/common/server/http_server.h"
#include "tools/observe/pages.h"
#include "tools/page/gate.h"
#include "tools/page/routes.h"

namespace kvfs::tools {
namespace {

// Returns the store of the folder with which the page opens.
Result<std::string> LocateFirstStore(const std::string& named) {
  const std::vector<std::string> own = OwnMountPoints();
  const bool is_undecided = named.empty() && IsOutsideOfSeveralMounts() && !own.empty();
  return LocateStore(is_undecided ? own.front() : named);
}

HttpServer::Pages RingPages(const AdminFlags& flags, const Overview& first) {
  const AskDaemon ask = [flags](const ops::AdminRequest& request) {
    return Ask(flags.store, request);
  };
  HttpServer::Pages pages = ClusterPages(ask, first.kind == "local-first", /*has_conflicts=*/true);
  pages["/ring"] = pages.extract("/").mapped();
  pages["/overview.json"] = JsonPage([flags]() -> Result<nlohmann::json> {
    KVFS_ASSIGN_OR_RETURN(const Overview overview, AskForOverview(flags));
    return ToJson(overview);
  });
  return pages;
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
  using std::chrono::steady_clock;
  KVFS_ASSIGN_OR_RETURN(flags.store, LocateFirstStore(flags.store));
  KVFS_ASSIGN_OR_RETURN(const Overview first, AskForOverview(flags));
  if (chdir("/") != 0) {  // a working directory on a mount would keep that busy
    return ErrnoStatus("cannot change to /", errno);
  }
  PageGate gate;
  const PageRoutes routes(first.mountpoint, RingPages(flags, first));
  const auto answer = [&gate, &routes](const HttpRequest& request) {
    const auto route = gate.Admit(request, steady_clock::now());
    return route.has_value() ? routes.Answer(*route, request) : route.error();
  };

  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);  // before the server's threads inherit the mask
  KVFS_ASSIGN_OR_RETURN(const auto server, HttpServer::StartPrivate(ui.port, answer));
  const std::string origin = "http://" + server->address();
  PrintLine(origin + gate.root());
  std::fflush(stdout);
  PrintError("kvfs ui", "keep this address to yourself; Ctrl-C ends the page");
  if (!ui.only_serves) {
    OpenInBrowser(origin + gate.IssueTicket(steady_clock::now()));
  }
  int received = 0;
  sigwait(&signals, &received);
  // The server waits for the commands under way. A second signal does not.
  pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
  return kExitOk;
}

}  // namespace kvfs::tools
