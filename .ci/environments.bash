# shellcheck shell=bash
# Sourced by scripts that need Python packages in the versions of tests/constraints.txt. It adds to sdks/tools.bash:
#   pinned_environment PACKAGE...    prints the directory of an environment with these packages
#   e2e_environment                  the same for tests/e2e/requirements.txt
# PINNED_PYTHON names another interpreter for them than python3.
# shellcheck disable=SC2154    # tools.bash sets sdks and cache
. "$(dirname "${BASH_SOURCE[0]}")/../sdks/tools.bash"

pinned_environment() {
    local python=${PINNED_PYTHON:-python3} directory constraints=$sdks/../tests/constraints.txt
    directory=$cache/pinned-$({ "$python" --version; echo "$@"; cat "$constraints"; } | sha256sum | cut -c -12)
    install_once "$directory" install_python "$python" --constraints "$constraints" "$@" && echo "$directory"
}

e2e_environment() {
    local packages
    mapfile -t packages < <(grep '^\w' "$sdks/../tests/e2e/requirements.txt")
    pinned_environment "${packages[@]}"
}
