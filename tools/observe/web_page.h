// The web page of a node or mount: web_page.html, put into the program at build time.
#pragma once

namespace kvfs::tools {

extern const char kWebPage[];
// The page of `kvfs ui`: home_page.html.
extern const char kHomePage[];

}  // namespace kvfs::tools
