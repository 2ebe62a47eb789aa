# Installs packages from Debian. The set-up, image and release scripts source this file.

# tail_of LOG [LINES]: prints the end of a failed command's output, without the addresses of registries.
tail_of() {
    tail -n "${2:-5}" "$1" |
        sed -E 's#[a-zA-Z][a-zA-Z0-9+.-]*://[^ ]*#(address)#g; s#([a-zA-Z0-9-]+\.)+[a-zA-Z]{2,}(:[0-9]+)?/[^ ]*#(address)#g'
}

# absent PROGRAM=PACKAGE…: prints each package whose program is missing, one per line.
absent() {
    local pair
    for pair; do command -v "${pair%%=*}" >/dev/null || printf '%s\n' "${pair#*=}"; done
}

# apt_install PACKAGE…: installs as root, one caller at a time. A temporary policy stops apt from starting services.
apt_install() (
    exec 8>/run/lock/redleader-apt
    flock 8
    policy=/usr/sbin/policy-rc.d
    if [ ! -e $policy ]; then
        trap 'rm -f $policy' EXIT
        printf '#!/bin/sh\nexit 101\n' >$policy
        chmod 755 $policy
    fi
    export DEBIAN_FRONTEND=noninteractive
    apt-get update && apt-get -o Dpkg::Options::=--force-unsafe-io install -y --no-install-recommends "$@"
)

# debian_root DIR SUITE [OPTION…]: bootstraps a minimal Debian, on a Debian host from its own apt mirror.
debian_root() {
    local dir=$1 suite=$2 mirror=''
    shift 2
    if grep -qx ID=debian /etc/os-release; then
        mirror=$({ grep -rhoP '^(URIs:|deb) *\K[a-z]+:\S+' /etc/apt/ --include='*.sources' --include='*.list' || true; } |
            head -n 1)
    else
        # Ubuntu's mirrors lack Debian's suites, so debootstrap uses its default, which it verifies with these keys.
        apt_install debian-archive-keyring || return
    fi
    debootstrap --variant=minbase "$@" "$suite" "$dir" ${mirror:+"$mirror"} &&
        rm -f "$dir"/var/cache/apt/archives/*.deb
}
