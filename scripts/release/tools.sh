# The tools that build a release. Source this file from the repository root; `release_tools` installs missing tools.

# shellcheck source=scripts/debian.sh
. scripts/debian.sh
# shellcheck source=scripts/conda.sh
. scripts/conda.sh

version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
# shellcheck disable=SC2034 # The scripts that source this file use it.
name=redleader-$version

# Build with the minimum supported Rust version, so that each release verifies it.
rust=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
declare -A target_of=([amd64]=x86_64-unknown-linux-gnu [arm64]=aarch64-unknown-linux-gnu)
auditable=$(sed -n 's/^RUN .* cargo-auditable@//p' Dockerfile)
cyclonedx=0.5.10
# These are the newest builds on conda-forge.
qemu=10.2.2
syft=1.44.0
tools=${REDLEADER_CACHE:-$HOME/.cache/redleader}/release
emulator=$tools/qemu-$qemu
scanner=$tools/syft-$syft
export PATH=$tools/auditable-$auditable/bin:$tools/cyclonedx-$cyclonedx/bin:$PATH:/usr/sbin:/sbin

die() {
    printf '%s\n' "$*" >&2
    exit 1
}

check_registry() {
    [[ ${REGISTRY:-} =~ ^[a-z0-9.-]+(:[0-9]+)?(/[a-z0-9._-]+)*$ ]] ||
        die "REGISTRY must be a host with an optional path, in lower case and without a scheme, such as ghcr.io/owner"
}

# Creates a tar archive that does not depend on file owners or modification times.
archive() {
    tar --create --format=ustar --sort=name --mtime="@${SOURCE_DATE_EPOCH:-0}" --owner=0 --group=0 --numeric-owner "$@"
}

# from_debian PROGRAM=PACKAGE…
from_debian() {
    local wanted
    mapfile -t wanted < <(absent "$@")
    [ ${#wanted[@]} -gt 0 ] || return 0
    [ "$(id -u)" = 0 ] || die "missing packages: sudo apt-get install ${wanted[*]}"
    apt_install "${wanted[@]}"
}

# from_conda DIR ARGUMENT…
from_conda() {
    [ ! -e "$1/complete" ] || return 0
    command -v micromamba >/dev/null || die "missing: ${*: -1}. Install micromamba, which fetches it from conda-forge."
    rm -rf "$1"
    conda_install "$@"
    touch "$1/complete"
}

# cargo_plugin SUBCOMMAND VERSION
cargo_plugin() {
    [ -x "$tools/$1-$2/bin/cargo-$1" ] || cargo install --quiet --locked --debug --root "$tools/$1-$2" "cargo-$1@$2"
}

# Sets `architectures` from ARCHITECTURES, and checks that Rust can build them.
choose_architectures() {
    local target=${target_of[arm64]}
    case ${ARCHITECTURES:-amd64,arm64} in
    amd64) architectures=(amd64) ;;
    amd64,arm64)
        architectures=(amd64 arm64)
        [ -d "$(rustc --print target-libdir --target "$target")" ] ||
            die "Rust lacks the target for arm64: run rustup target add $target," \
                "or build only amd64 with make release ARCHITECTURES=amd64"
        ;;
    *) die "ARCHITECTURES is $ARCHITECTURES, but has to be amd64,arm64 or amd64" ;;
    esac
}

release_tools() {
    [ "$(uname -m)" = x86_64 ] || die "a release is built on an amd64 host, for both architectures"
    [[ $(rustc --version) = "rustc $rust."* ]] || die "a release is built with Rust $rust: run rustup override set $rust"
    choose_architectures

    from_debian cc=build-essential buildah=buildah jq=jq update-ca-certificates=ca-certificates
    [[ ${architectures[*]} != *arm64* ]] || from_debian aarch64-linux-gnu-gcc=crossbuild-essential-arm64
    cargo_plugin auditable "$auditable"
    cargo_plugin cyclonedx "$cyclonedx"
}

scan_tools() {
    from_debian skopeo=skopeo jq=jq
    from_conda "$scanner" "syft=$syft"
}

# Debian 12's QEMU does not let a process become a subreaper, which the wrapper needs.
arm64_tools() {
    from_debian redis-server=redis-server unshare=util-linux ip=iproute2 ps=procps
    from_conda "$emulator" "qemu-execve-aarch64=$qemu"
}
