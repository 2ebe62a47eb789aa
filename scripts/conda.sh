# Installs packages from conda-forge. The set-up and release scripts source this file.

# shellcheck source=scripts/debian.sh
. "$(dirname "${BASH_SOURCE[0]}")/debian.sh"

# conda_install DIR ARGUMENT…: installs into DIR. The root prefix is temporary, so no package cache is left behind.
conda_install() (
    root=$(mktemp -d)
    trap 'rm -rf "$root"' EXIT
    # With --quiet, micromamba would hide its errors too.
    MAMBA_ROOT_PREFIX=$root micromamba create --yes --channel conda-forge --prefix "$@" >"$root/log" 2>&1 && exit
    echo "cannot install from conda-forge: ${*:2}" >&2
    # The last lines are general advice, and the cause comes before them.
    tail_of "$root/log" 20 >&2
    exit 1
)
