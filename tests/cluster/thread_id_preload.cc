// An LD_PRELOAD library with which a thread's id differs from the one in its FUSE requests, as it
// does in another pid namespace.
#include <unistd.h>

extern "C" pid_t gettid() noexcept { return 1; }
