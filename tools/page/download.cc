#include "tools/page/download.h"

#include <array>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>

#include "tools/common/cli/exit_code.h"
#include "tools/common/os/text_input.h"
#include "tools/page/command_process.h"
#include "tools/page/query.h"

namespace kvfs::tools {
namespace {

using PieceSource = std::function<Result<std::string>()>;

// Only pictures get their own type, which an <img> needs. It runs no script of an SVG file.
std::string DownloadType(std::string_view name) {
  constexpr auto kPictures = std::to_array<std::pair<std::string_view, std::string_view>>({
      {"avif", "image/avif"},
      {"bmp", "image/bmp"},
      {"gif", "image/gif"},
      {"jpeg", "image/jpeg"},
      {"jpg", "image/jpeg"},
      {"png", "image/png"},
      {"svg", "image/svg+xml"},
      {"webp", "image/webp"},
  });
  const std::string_view extension = name.substr(name.rfind('.') + 1);
  for (const auto& [known, type] : kPictures) {
    if (EqualsIgnoringCase(extension, known)) {
      return std::string(type);
    }
  }
  return "application/octet-stream";
}

Result<PieceSource> PresentContent(const FolderPath& file) {
  KVFS_ASSIGN_OR_RETURN(env::posix::UniqueFd opened, file.OpenFile());
  const auto fd = std::make_shared<env::posix::UniqueFd>(std::move(opened));
  return PieceSource([fd] { return ReadPiece(fd->get()); });
}

Result<PieceSource> PastContent(const std::string& program, const FolderPath& file,
                                const std::string& time) {
  KVFS_ASSIGN_OR_RETURN(
      const std::shared_ptr<CommandProcess> process,
      CommandProcess::Start(program, {"history", file.path(), "--print", "--at=" + time}, file));
  return PieceSource([process]() -> Result<std::string> {
    KVFS_ASSIGN_OR_RETURN(std::string piece, process->Read());
    if (piece.empty() && process->Wait() != kExitOk) {
      return Status::NotFound(process->Messages());
    }
    return piece;
  });
}

}  // namespace

Result<HttpAnswer> DownloadAnswer(const std::string& program, const FolderPath& file,
                                  const std::string& time) {
  KVFS_ASSIGN_OR_RETURN(PieceSource next,
                        time.empty() ? PresentContent(file) : PastContent(program, file, time));
  const std::string name = file.path().substr(file.path().rfind('/') + 1);
  // Opened in a tab, the file is saved and not shown. The sandbox is the second defence.
  HttpAnswer answer{.type = DownloadType(name),
                    .policy = "sandbox; default-src 'none'; frame-ancestors 'none'",
                    .headers = "Content-Disposition: attachment; filename*=UTF-8''" +
                               PercentEncoded(name) + "\r\n"};
  // The first piece comes before the status, so that most failures have their message.
  KVFS_ASSIGN_OR_RETURN(answer.body, next());
  if (!answer.body.empty()) {
    answer.more = std::move(next);
  }
  return answer;
}

}  // namespace kvfs::tools
