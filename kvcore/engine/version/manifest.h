// A text description of a manifest file (doc/formats/engine.md).
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "kvcore/base/status.h"
#include "kvcore/engine/util/cipher.h"
#include "kvcore/env/file_system.h"

namespace kvfs::engine {

using LineSink = std::function<void(const std::string& line)>;

// One line per field of each edit; for dumps.
Status DumpManifest(env::FileSystem* files, const std::string& path, const LineSink& line,
                    std::shared_ptr<const Cipher> cipher = nullptr);

}  // namespace kvfs::engine
