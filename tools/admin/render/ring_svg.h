// The ring as a drawing: one circle for each replica, the outermost for the homes that are asked
// first, in which each node has its colour. Pure.
#pragma once

#include <string>

#include "kvcore/ring/layout.h"

namespace kvfs::tools {

// A whole SVG document.
std::string RingSvg(const ring::Layout& layout);

}  // namespace kvfs::tools
