# Shared by packaging/quickstart and packaging/check: what kvfs needs to be built,
# and how to get it on Debian 12. Sourced by bash; sets no options of its own.

KVFS_ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

# To build and mount, beside GCC 16 and CMake 4.4, which Debian 12 does not have. A build that finds
# ccache only later would compile everything again.
KVFS_BUILD_PACKAGES=(
  libc6-dev binutils ninja-build pkg-config ccache
  protobuf-compiler libprotobuf-dev libfuse3-dev fuse3 libsnappy-dev libssl-dev libxxhash-dev
  libzstd-dev libutf8proc-dev
  libcli11-dev libspdlog-dev libfmt-dev nlohmann-json3-dev libzmq3-dev cppzmq-dev
  libtomlplusplus-dev libgoogle-perftools-dev
)
# To build the tests, and the programs that those of the default check drive a mount with.
KVFS_TEST_PACKAGES=(
  libgtest-dev libgmock-dev libsqlite3-dev libacl1-dev
  python3 tar git sqlite3 attr acl e2fsprogs util-linux procps psmisc iproute2 nftables
  systemd man-db chromium fonts-dejavu-core inotify-tools openssh-client libwrap0
  dbus-daemon dbus-bin python3-gi python3-dbusmock python3-plyvel faketime libglib2.0-bin
)
# What the other tests need.
KVFS_MORE_TEST_PACKAGES=(
  rsync fio xfsprogs strace dpkg-dev zsh vde-switch vde-wirefilter iputils-ping python3-lmdb
  borgbackup rocksdb-tools restic syncthing notmuch exfat-fuse exfatprogs rclone
  mariadb-server-core mariadb-client-core
)
KVFS_LINT_PACKAGES=(
  libgtest-dev libgmock-dev libsqlite3-dev libacl1-dev
  python3 clang-format-22 clang-tidy-22 flake8 mypy shellcheck
)
# The engines that engine_bench compares with; it is built without them where they are missing.
KVFS_BENCH_PACKAGES=(libleveldb-dev librocksdb-dev)
# The fuzz preset is built with clang.
KVFS_FUZZ_PACKAGES=(clang-22 libclang-rt-22-dev)

say() { printf '%s: %s\n' "${0##*/}" "$*"; }
die() { printf '%s: %s\n' "${0##*/}" "$*" >&2; exit 1; }

# Runs a command as root: directly, or through sudo.
as_root() {
  if [ "$(id -u)" = 0 ]; then "$@"
  elif command -v sudo >/dev/null; then sudo "$@"
  else die "this needs root, and sudo is not installed: run me as root, or first run: $*"; fi
}

# Installs what is missing of the packages named; touches apt only then.
need_packages() {
  local missing=() package
  for package in "$@"; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] ||
      missing+=("$package")
  done
  if [ ${#missing[@]} = 0 ]; then say "all packages needed are installed"; return; fi
  command -v apt-get >/dev/null || die "not a Debian system; please install: ${missing[*]}"
  say "installing ${#missing[@]} packages: ${missing[*]}"
  as_root env DEBIAN_FRONTEND=noninteractive apt-get update -q >/dev/null ||
    die "apt-get update failed"
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends \
    "${missing[@]}" >/dev/null || die "could not install: ${missing[*]}"
}

# need_version NAME OLDEST COMMAND...: the command prints the version of a program that apt cannot bring.
need_version() {
  local found
  found=$("${@:3}" 2>/dev/null | grep -oE '[0-9]+(\.[0-9]+)*' | sed -n 1p) || true
  [ -n "$found" ] || die "$3 is missing; install $1 $2 or later, and put it in PATH"
  printf '%s\n' "$2" "$found" | sort --check=quiet --version-sort ||
    die "$3 is version $found; install $1 $2 or later, and put it first in PATH"
}

need_toolchain() {
  need_version GCC 16 "${CXX:-c++}" -dumpversion
  need_version CMake 4.4 cmake --version
}

# need_tool PACKAGE PATH: unpacks one program into build/tools. Installing the package would start a
# server.
need_tool() {
  local tools=$KVFS_ROOT/build/tools
  [ ! -x "$tools/${2##*/}" ] || return 0
  mkdir -p "$tools"
  (
    cd "$tools" || exit
    apt-get download -qq "$1" 2>/dev/null ||
      { as_root apt-get update -q >/dev/null && apt-get download -qq "$1"; } || exit
    dpkg-deb --fsys-tarfile "$1"_*.deb | tar -x --strip-components=3 ".$2" && rm "$1"_*.deb
  ) || die "could not unpack $2 from the package $1 into $tools"
}

# unpack_arm64 DIRECTORY PACKAGE...: unpacks these and their dependencies, unless DIRECTORY exists.
# It uses the machine's apt sources, but lists of its own, so the machine's architectures stay.
unpack_arm64() {
  local work=$1.apt package
  [ ! -d "$1" ] || return 0
  say "fetching libraries for arm64"
  rm -rf "$work"
  mkdir -p "$work/lists/partial" "$work/archives/partial"
  touch "$work/status"
  local apt=(apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Dir::State="$work"
    -o Dir::State::status="$work/status" -o Dir::Cache="$work" -o Debug::NoLocking=1)
  { "${apt[@]}" update && "${apt[@]}" install --download-only --no-install-recommends "${@:2}"; } >/dev/null ||
    die "could not download for arm64: ${*:2}"
  for package in "$work"/archives/*.deb; do dpkg -x "$package" "$work/root"; done
  # An absolute link would lead to this machine's own files.
  find "$work/root" -lname '/*' -exec sh -c 'ln -sfnr "$0$(readlink "$1")" "$1"' "$work/root" {} \;
  mv "$work/root" "$1" # last, so that an interrupted run starts over
  rm -rf "$work"
}

# Prints the name of this version's tarball for a kind of machine, without its suffix.
tarball_name() {
  echo "kvfs-$(sed -n 's/^project(kvfs VERSION \([0-9.]*\).*/\1/p' "$KVFS_ROOT/CMakeLists.txt")-linux-$1"
}

# Configures a preset and builds it, or only the targets named after it.
build_preset() {
  local preset=$1 targets=() target
  shift
  for target in "$@"; do targets+=(--target "$target"); done
  say "building preset $preset on $(nproc) processors (the first time takes minutes)"
  (cd "$KVFS_ROOT" && cmake --preset "$preset" >"$KVFS_ROOT/.configure.log" 2>&1) ||
    { cat "$KVFS_ROOT/.configure.log" >&2; die "configuring preset $preset failed"; }
  rm -f "$KVFS_ROOT/.configure.log"
  (cd "$KVFS_ROOT" && cmake --build --preset "$preset" -j"$(nproc)" "${targets[@]}") ||
    die "building preset $preset failed"
}
