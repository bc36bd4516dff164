#include "tools/admin/connect/long_request.h"

#include "kvcore/model/ping.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/every_node.h"
#include "tools/common/os/interrupts.h"

namespace kvfs::tools {

Result<ops::AdminResponse> AskLong(const LongRequest& request) {
  const Interrupts interrupts;
  const std::function<Result<ops::AdminResponse>()> ask = [&] {
    return Ask(request.data_directory, request.request);
  };
  const auto text = [&](double seconds) {
    const auto progress = Ask(request.data_directory, request.progress);
    return progress.ok() ? request.text(*progress, seconds) : std::string();
  };
  return Watch(ask, text, [&] {
    if (interrupts.Came()) {
      // If nobody hears it the daemon is gone, and the answer comes at once.
      (void)Ask(request.data_directory, request.cancel);
    }
  });
}

Result<ops::AdminResponse> AskPatiently(Asker* asker, uint64_t node,
                                        const ops::AdminRequest& request) {
  const ops::AdminRequest ping;  // an empty request
  auto response = AskNode(asker, node, request);
  while (!response.ok() && response.error().code() == Code::kOutcomeUnknown &&
         replication::IsPingAnswered(AskNode(asker, node, ping).status())) {
    response = AskNode(asker, node, request);
  }
  return response;
}

}  // namespace kvfs::tools
