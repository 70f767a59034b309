# shellcheck shell=bash
# Sourced by scripts that need a running node.
#   start_node PROGRAM    starts one in a scratch directory, which it makes the current one, and sets url
#   check_node            fails if it has ended or panicked meanwhile
# The node and the directory go when the script ends.

scratch=$(mktemp -d)
node=

stop_node() {
    if [[ -n $node ]]; then kill "$node" 2>/dev/null && wait "$node" || true; fi
    rm -rf "$scratch"
}
trap stop_node EXIT

start_node() {
    cd "$scratch" || exit
    "$1" serve --data data --listen 127.0.0.1:0 >said 2>log &
    node=$!
    for _ in {1..1200}; do
        url=$(grep -som 1 'http://[0-9.:]*' said || true)
        [[ -n $url ]] && return
        check_node
        sleep 0.1
    done
    echo "the node does not start" >&2
    exit 1
}

check_node() {
    kill -0 "$node" || { echo "the node has ended" >&2; tail -n 50 log >&2; exit 1; }
    # The tool `fail` panics when a plan asks for it.
    if grep '"message":"panic"' "$scratch/log" | grep -v tools/src/fail.rs >&2; then exit 1; fi
}
