// Interrupts: while it lives, SIGINT and SIGTERM do not end the process but are asked for, so that
// a long command can leave things in order. Threads that are to be spared as well are started
// after it was made. One at a time.
#pragma once

#include <csignal>
#include <ctime>

namespace kvfs::tools {

class Interrupts {
 public:
  Interrupts() {
    sigemptyset(&signals_);
    sigaddset(&signals_, SIGINT);
    sigaddset(&signals_, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &signals_, &before_);
  }
  ~Interrupts() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }
  Interrupts(const Interrupts&) = delete;
  Interrupts& operator=(const Interrupts&) = delete;

  // Whether one has come since this was asked last.
  bool Came() const {
    constexpr timespec kAtOnce{};
    return sigtimedwait(&signals_, nullptr, &kAtOnce) > 0;
  }

 private:
  sigset_t signals_;
  sigset_t before_;
};

}  // namespace kvfs::tools
