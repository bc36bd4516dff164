// Requests that take their time: with a line of progress on a terminal, and an end by Ctrl-C.
#pragma once

#include <chrono>
#include <functional>
#include <future>
#include <string>

#include "kvcore/ops/admin_service.h"
#include "tools/admin/connect/ask.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {

// What `ask` returns, on a thread of its own. Meanwhile a terminal shows `text`, which is given the
// seconds since the begin; empty: there is nothing new to say. `tick` is called beside it, on a
// terminal or not.
template <typename Answer>
Answer Watch(const std::function<Answer()>& ask,
             const std::function<std::string(double seconds)>& text,
             const std::function<void()>& tick = {}) {
  constexpr auto kPause = std::chrono::milliseconds(200);
  using std::chrono::steady_clock;
  ProgressLine line;
  const auto begin = steady_clock::now();
  auto answer = std::async(std::launch::async, ask);
  while (answer.wait_for(kPause) != std::future_status::ready) {
    if (tick) {
      tick();
    }
    const std::chrono::duration<double> took = steady_clock::now() - begin;
    if (const std::string shown = line.is_watched() ? text(took.count()) : ""; !shown.empty()) {
      line.Show(shown);
    }
  }
  return answer.get();
}

struct LongRequest {
  std::string data_directory;  // whose daemon is asked
  ops::AdminRequest request;
  // Asked now and then while that runs, and what its answer is for people.
  ops::AdminRequest progress;
  std::function<std::string(const ops::AdminResponse& progress, double seconds)> text;
  ops::AdminRequest cancel;  // sent on SIGINT and SIGTERM; the request then ends with an error
};

// As Ask. Called by a program's only thread.
Result<ops::AdminResponse> AskLong(const LongRequest& request);

// The answer to what may take longer than one answer: asked again where that is so, and the node
// still there.
Result<ops::AdminResponse> AskPatiently(Asker* asker, uint64_t node,
                                        const ops::AdminRequest& request);

}  // namespace kvfs::tools
