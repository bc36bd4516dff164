// PageRoutes: answers the requests that have passed the PageGate. Thread-safe.
//
//   (empty), NAME        the files of tools/page/web
//   folders              the mount points of the user's folders
//   list?path=           a directory (listing.h)
//   file?path=&at=       a file's content (download.h)
//   run/NAME?path=       a command (command_table.h), also with `value` and `dry_run`.
//                        One that makes changes needs POST.
//   ring                 the operator's page of the first folder, and what that loads
//
// The JSON of `folders`, `list` and `run` is Latin1Json().
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "tools/common/server/http_request.h"
#include "tools/common/server/http_server.h"

namespace kvfs::tools {

class PageRoutes {
 public:
  // `first_folder` need not be the user's own. `ring_pages` are keyed by "/" and their route.
  PageRoutes(std::string first_folder, HttpServer::Pages ring_pages);

  // `route` is the request's path without the secret.
  HttpAnswer Answer(const std::string& route, const HttpRequest& request) const;

 private:
  Result<HttpAnswer> Dispatch(const std::string& route, const HttpRequest& request) const;
  // Reads the mounts anew, since folders come and go while the page is open.
  std::vector<std::string> Folders() const;

  const std::string program_;
  const std::string first_folder_;
  const HttpServer::Pages ring_pages_;
};

}  // namespace kvfs::tools
