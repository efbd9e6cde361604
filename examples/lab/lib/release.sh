# shellcheck shell=bash
# Other Debian releases. Each is installed once into a folder, whose /usr and /etc a
# host mounts over its own.

LAB_RELEASES='bullseye|trixie|trixie-backports'

# release_dir RELEASE: raise the number when release_build changes what it installs.
release_dir() { echo "$LAB_ROOT/release/$1.1"; }

command_release() {
  need_root
  need_debian
  local release releases=("$@")
  [ $# -gt 0 ] || IFS='|' read -ra releases <<<"$LAB_RELEASES"
  for release in "${releases[@]}"; do
    [[ $release =~ ^($LAB_RELEASES)$ ]] || die "unknown release '$release'; there are ${LAB_RELEASES//|/, }"
  done
  for release in "${releases[@]}"; do
    release_provide "$release"
    release_dir "$release"
  done
}

release_provide() { tree_provide "$1" release_build; }

# tree_provide NAME BUILD calls BUILD NAME DIR ORIGIN, unless the tree is there. The folder gets
# its name last, so an interrupted build is never used.
tree_provide() (
  dir=$(release_dir "$1")
  [ ! -d "$dir" ] || return 0
  need_extra releases
  mkdir -p "$LAB_ROOT"
  mkdir -p -m 700 "$LAB_ROOT/release" # its setuid programs get no security updates
  exec 8>"$dir.lock"
  flock 8
  [ ! -d "$dir" ] || return 0
  mirror=${NOVAPLAN_LAB_MIRROR:-$(debian_mirror)}
  [ -n "$mirror" ] || die "apt knows no Debian mirror; run 'apt-get update', or set NOVAPLAN_LAB_MIRROR"
  echo "lab: fetching Debian $1, which takes about a minute" >&2
  rm -rf --one-file-system "$dir.new"
  origin="deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror"
  if ! "$2" "$1" "$dir.new" "$origin" >"$dir.log" 2>&1; then
    tail "$dir.log" >&2
    rm -rf --one-file-system "$dir.new"
    die "Debian $1 can't be built; see $dir.log. If apt's mirror lacks it, name another in NOVAPLAN_LAB_MIRROR"
  fi
  mv -T "$dir.new" "$dir"
)

debian_mirror() {
  # shellcheck disable=SC2016 # apt expands it
  apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' | sed -n 1p
}

# release_build RELEASE DIR ORIGIN
# shellcheck disable=SC2016 # mmdebstrap expands the hooks
release_build() {
  local origin=$3 suite=${1%-backports}
  local sources=("$origin $suite main") options=()
  local packages=libvirt-daemon-system,libvirt-clients,qemu-system-x86,qemu-utils,ovmf,iproute2,iptables
  packages+=,locales,libfaketime,bindfs
  if [ "$1" = bullseye ]; then
    options+=(--setup-hook=/usr/share/mmdebstrap/hooks/merged-usr/setup00.sh)
  else
    packages+=,libvirt-daemon-driver-interface,libvirt-daemon-lock,libvirt-l10n,qemu-system-modules-spice
  fi
  if [ "$1" != "$suite" ]; then
    sources+=("$origin $1 main")
    options+=(--aptopt="APT::Default-Release \"$1\"")
  fi
  bootstrap --include="$packages" --dpkgopt='path-include=/usr/share/locale/de/LC_MESSAGES/*' \
    --customize-hook='chroot "$1" localedef -i de_DE -f UTF-8 de_DE.UTF-8' \
    "${options[@]}" "$suite" "$2" "${sources[@]}" && release_adapt "$2"
}

# bootstrap ARGUMENT... runs mmdebstrap.
bootstrap() {
  # mmdebstrap doesn't read this machine's apt settings.
  eval "$(apt-config shell http_proxy Acquire::http::Proxy https_proxy Acquire::https::Proxy)"
  export http_proxy https_proxy
  # Its mounts stay in a namespace, so none is left if it is killed.
  unshare --mount --propagation private mmdebstrap --variant=apt --mode=root \
    --aptopt='Acquire::Retries "3"' --dpkgopt=force-unsafe-io \
    --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*/LC_MESSAGES/*' \
    "$@" </dev/null
}

# release_adapt DIR adds the files that a host needs.
release_adapt() {
  touch "$1"/etc/{hosts,hostname,fuse.conf}
  # Debian 11's libvirt finds bridges only in this file.
  mkdir -p "$1/etc/network"
  printf 'auto br0\niface br0 inet manual\n  bridge_ports eth0\n' >"$1/etc/network/interfaces"
}
