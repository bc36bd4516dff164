#include "tools/vault/place.h"

#include <gtest/gtest.h>

namespace kvfs::tools {
namespace {

TEST(VaultPlace, HasOneSpelling) {
  for (const auto& [typed, text] : std::initializer_list<std::pair<const char*, const char*>>{
           {"/media/usb/kvfs/", "/media/usb/kvfs"},
           {"./a:b", "./a:b"},
           {"me@host:~/my vault", "me@host:my vault"},
           {"me@[::1]:/srv/kvfs", "me@[::1]:/srv/kvfs"},
           {"me@nas:~", "me@nas:."},
           {"./me@nas", "./me@nas"},
           {"me@example.org@host:v", "me@example.org@host:v"},
           {"sftp://me%40example.org@[::1]/my%20vault", "me@example.org@[::1]:/my vault"},
           {"sftp://host:22/100%/%2541", "sftp://host:22/100%25/%2541"},
           {"host:a%20b", "host:a%20b"},
           {"sftp://me@host/srv", "me@host:/srv"},
           {"ssh://host:2222/~/kvfs", "sftp://host:2222/~/kvfs"}}) {
    EXPECT_EQ(ParseVaultPlace(typed)->Text(), text);
    EXPECT_EQ(ParseVaultPlace(text)->Text(), text);
  }
}

TEST(VaultPlace, RefusesWhatIsNoServer) {
  for (const char* const typed : {"", "host:", "-oOption=x:dir", "a;b:dir", "s3://bucket/dir",
                                  "me@nas", "me@nas/kvfs", "sftp://a%3Bb/dir"}) {
    EXPECT_FALSE(ParseVaultPlace(typed).ok()) << typed;
  }
}

}  // namespace
}  // namespace kvfs::tools
