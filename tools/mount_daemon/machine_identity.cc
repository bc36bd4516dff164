#include "tools/mount_daemon/machine_identity.h"

#include <string>

#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/text_input.h"
#include "transport/address.h"

namespace kvfs::tools {

uint64_t MachineIdentity() {
  constexpr size_t kIdDigits = 32;
  for (const char* const file : {"/etc/machine-id", "/var/lib/dbus/machine-id"}) {
    const Result<std::string> text = ReadWholeFile(file);
    if (!text.ok() || Trim(*text).size() != kIdDigits) {
      continue;
    }
    // machine-id(5) forbids showing the id itself. Machines from one disk image often share it, and
    // differ in their host names.
    const std::string id(Trim(*text));
    return DecodeFixed64(AsBytes(Sha256("kvfs machine " + id + transport::HostName())).data());
  }
  return 0;
}

}  // namespace kvfs::tools
