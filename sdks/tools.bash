# shellcheck shell=bash
# Sourced by scripts that generate or check the SDKs. Installs pinned tools under ~/.cache.
#   python_environment PYTHON PACKAGE...    prints the directory of an environment with these packages
#   locked_environment NAME REQUIREMENTS    the same for a file that pins every package
#   conda_environment NAME=VERSION ...      the same for a program of conda-forge; further arguments go to micromamba
#   node_environment PACKAGE@VERSION...     the same for packages of npm, which are in its node_modules
#   pyright_directory                       the same for pyright, which is in its node_modules/.bin
#   copy_sources DIRECTORY PATHSPEC...      copies the files that Git does not ignore, as they are now
#   use_tools                               puts generators, compilers and formatters on the PATH; sets node_modules
#   transpile_sdk NODE_MODULES              after use_tools: puts the TypeScript SDK there, without types, and zod

sdks=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
cache=$HOME/.cache/crane-ci/sdks

# Calls a function with a directory to fill, unless that is complete. Scripts that run side by side take turns.
#   install_once DIRECTORY FUNCTION [ARGUMENT ...]
install_once() {
    mkdir -p "$cache"
    {
        flock 9
        [[ -f $1/complete ]] || { "$2" "$1" "${@:3}" >&2 && touch "$1/complete"; }
    } 9>"$1.lock"
}

copy_sources() {
    git ls-files -coz --exclude-standard "${@:2}" | { grep -zvxFf <(git ls-files --deleted) || true; } |
        xargs -0 cp --parents -t "$1"
}

# An environment on the PATH may have no pip, unlike the Python that it is made from.
install_uv() {
    "$(python3 -c 'import sys; print(sys.base_prefix)')/bin/python3" -m pip install -q --disable-pip-version-check \
        --root-user-action ignore --no-compile --upgrade --target "$1" "uv==${1##*-}"
}

# uv takes a fraction of pip's time, and unpacks a package once for all environments.
install_python() {
    local uv=$cache/uv-0.13.8
    install_once "$uv" install_uv &&
        "$2" -m venv --clear --without-pip "$1" &&
        "$uv/bin/uv" pip install --quiet --cache-dir "$uv/cache" --python "$1" "${@:3}"
}

python_environment() {
    local directory
    directory=$cache/python-$({ "$1" --version; echo "${@:2}"; } | sha256sum | cut -c -12)
    install_once "$directory" install_python "$@" && echo "$directory"
}

locked_environment() {
    local directory
    directory=$cache/$1-$({ python3 --version; cat "$2"; } | sha256sum | cut -c -12)
    install_once "$directory" install_python python3 --no-deps --requirements "$2" && echo "$directory"
}

install_conda() {
    rm -rf "$1" && micromamba create --quiet --yes --prefix "$1" --override-channels --channel conda-forge "${@:2}"
}

conda_environment() {
    local directory=$HOME/.cache/crane-ci/${1/=/-}
    install_once "$directory" install_conda "$@" && echo "$directory"
}

install_packages() {
    npm install --loglevel error --no-audit --no-fund --ignore-scripts --prefix "$1" "${@:2}"
}

node_environment() {
    local directory
    directory=$cache/npm-$(echo "$@" | sha256sum | cut -c -12)
    install_once "$directory" install_packages "$@" && echo "$directory"
}

install_pyright() {
    npm install --loglevel error --no-audit --no-fund --prefix "$1" "pyright@${1##*-}"
}

pyright_directory() {
    local directory=$cache/pyright-1.1.414
    install_once "$directory" install_pyright && echo "$directory"
}

install_node_tools() {
    mkdir -p "$1" &&
        cp "$sdks"/typescript/package{,-lock}.json "$1" &&
        (cd "$1" && npm ci --loglevel error --no-audit --no-fund --ignore-scripts)
}

use_tools() {
    local node_tools python_tools
    node_tools=$cache/node-$(cat "$sdks"/typescript/package{,-lock}.json | sha256sum | cut -c -12)
    install_once "$node_tools" install_node_tools &
    python_tools=$(python_environment python3 datamodel-code-generator==0.114.0 pydantic==2.14.4 ruff==0.17.8 \
        build==1.6.1 hatchling==1.33.0)
    wait $!
    node_modules=$node_tools/node_modules
    export PATH=$python_tools/bin:$node_modules/.bin:$PATH
}

transpile_sdk() {
    mkdir -p "$1/crane-runtime"
    cp -r "$node_modules/zod" "$1"
    cp "$sdks/typescript/package.json" "$1/crane-runtime"
    find "$sdks/typescript/src" -name '*.ts' -exec esbuild --format=esm --target=es2022 --log-level=warning \
        --outdir="$1/crane-runtime/dist" {} +
}
