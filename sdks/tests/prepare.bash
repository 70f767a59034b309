# shellcheck shell=bash
# Sourced by preparation.py and by the scripts of CI. Provides what the tests need besides Python's packages.
#   prepare_tests DIRECTORY SUITE    fills the directory for `main`, `frameworks`, `hosts`, `transactions` or `python`,
#                                    and exports the variables that lead there
#   framework_packages               prints the directory with the frameworks for Node
# shellcheck disable=SC2154    # tools.bash sets sdks, cache and node_modules

. "$(dirname "${BASH_SOURCE[0]}")/../tools.bash"

is_full() {
    [[ ${CRANE_SDK_TESTS:-} == all ]]
}

prepare_tests() {
    export SDK_BUILD=$1 SDK_NODE_MODULES=$1/installed/node_modules PYTHONPATH=$sdks/python/src
    mkdir -p "$SDK_NODE_MODULES"
    if [[ $2 != python ]]; then
        use_tools
        "prepare_$2"
    fi
    # Each process would compile its libraries again, and Node would parse certificates that no test needs.
    unset PYTHONDONTWRITEBYTECODE NODE_EXTRA_CA_CERTS
}

compile_sdk() {
    mkdir -p "$1" &&
        cp -r "$sdks"/typescript/{src,package.json,tsconfig.json} "$1" &&
        ln -sfn "$node_modules" "$1/node_modules" &&
        tsc --project "$1"
}

# Adds the TypeScript SDK with its declarations. All suites share one compilation, which fails at an error of types.
add_typed_sdk() {
    local compiled
    compiled=$cache/typescript-$(cd "$sdks/typescript" && find src ./*.json -type f -exec sha256sum {} + | sort |
        sha256sum | cut -c -12)
    install_once "$compiled" compile_sdk
    mkdir -p "$SDK_NODE_MODULES/crane-runtime"
    cp -r "$compiled"/{dist,package.json} "$SDK_NODE_MODULES/crane-runtime"
}

# The suites that run examples also check their types.
add_example_tools() {
    add_typed_sdk
    mkdir -p "$SDK_NODE_MODULES/.bin"
    ln -s "$node_modules"/{tsx,@types} "$SDK_NODE_MODULES"
    ln -s "$node_modules/.bin/tsx" "$SDK_NODE_MODULES/.bin"
    PATH=$(pyright_directory)/node_modules/.bin:$PATH
}

# Loading zod's hundred modules would be a quarter of each start of Node.
bundle_zod() {
    mkdir -p "$1/node_modules" &&
        cp -r "$node_modules/zod" "$1/node_modules" &&
        esbuild --bundle --format=esm --log-level=warning "$node_modules/zod/index.js" \
            --outfile="$1/node_modules/zod/index.js"
}

prepare_main() {
    local zod=$node_modules/zod bundled=${node_modules%/*}-zod
    add_example_tools
    if ! is_full; then
        install_once "$bundled" bundle_zod
        zod=$bundled/node_modules/zod
    fi
    ln -s "$zod" "$SDK_NODE_MODULES"
    # Apart from the other packages, since the SDKs must work without them.
    TRACING_PYTHON=$(python_environment python3 opentelemetry-sdk==1.45.2 pydantic==2.14.4)/bin/python
    TRACING_NODE_MODULES=$(node_environment @opentelemetry/api@1.9.0 @opentelemetry/sdk-trace-node@2.12.2)/node_modules
    export TRACING_PYTHON TRACING_NODE_MODULES
    (cd "$sdks" && copy_sources "$SDK_BUILD" typescript)
    mkdir "$SDK_BUILD/typescript/node_modules"
    ln -s "$node_modules"/{*,.bin} "$SDK_BUILD/typescript/node_modules"
    ln -sfn "$zod" "$SDK_BUILD/typescript/node_modules/zod"
    cp -r "$SDK_NODE_MODULES/crane-runtime/dist" "$SDK_BUILD/typescript"
    tsc --strict --project "$SDK_BUILD/typescript/test"
}

install_frameworks() {
    mkdir -p "$1" &&
        cp "$sdks"/tests/frameworks/package{,-lock}.json "$1" &&
        (cd "$1" && npm ci --loglevel error --no-audit --no-fund --ignore-scripts)
}

framework_packages() {
    local directory
    directory=$cache/frameworks-node-$(sha256sum <"$sdks/tests/frameworks/package-lock.json" | cut -c -12)
    install_once "$directory" install_frameworks && echo "$directory"
}

prepare_frameworks() {
    local packages
    packages=$(framework_packages)
    add_example_tools
    ln -s "$packages"/node_modules/{ai,zod,@ai-sdk,@langchain,@mastra,@modelcontextprotocol} "$SDK_NODE_MODULES"
    if is_full; then
        CLIENT_NODE_MODULES=$(node_environment genkit@1.45.0 @genkit-ai/compat-oai@1.42.0 @genkit-ai/google-genai@1.42.0 \
            @google/genai@3.12.0 @ai-sdk/google@4.0.150 openai@7.83.0)/node_modules
        export CLIENT_NODE_MODULES
    fi
    PAGE_COMMANDS=$(
        cd "$sdks/.." || exit
        .ci/pages/blocks.py docs/frameworks.md 'fake_model.py'
        .ci/pages/blocks.py docs/frameworks.md 'openai_agents.py'
        .ci/pages/blocks.py docs/frameworks-reference.md 'pydantic_agent.py'
        .ci/pages/blocks.py docs/frameworks-reference.md 'langgraph_agent.py'
        .ci/pages/blocks.py docs/frameworks-reference.md 'vercel_agent.mts'
        .ci/pages/blocks.py docs/frameworks-reference.md 'sdk_loop.py'
    )
    export PAGE_COMMANDS
}

prepare_hosts() {
    PATH=$(conda_environment deno=2.8.0)/bin:$PATH
    PATH=$(conda_environment bun=1.3.11)/bin:$PATH
    transpile_sdk "$SDK_NODE_MODULES"
    if is_full; then
        NEXT_NODE_MODULES=$(node_environment next@16.5.3 react@19.3.1 react-dom@19.3.1 zod@4.7.4 typescript@5.9.3 \
            @types/node@26.6.13 @types/react@19.3.5)/node_modules
        export NEXT_NODE_MODULES
        # `next build` checks the application's types.
        add_typed_sdk
    fi
}

# Prisma would download its engine for migrations, which generating a client does not use, and look for updates.
add_prisma() {
    local packages
    packages=$(node_environment prisma@7.10.1 @prisma/client@7.10.1 @prisma/adapter-pg@7.10.1)/node_modules
    ln -s "$packages/@prisma" "$SDK_NODE_MODULES"
    cp "$sdks/tests/transactions/schema.prisma" "$SDK_BUILD/installed"
    echo '{"type": "module"}' >"$SDK_BUILD/installed/package.json"
    (cd "$SDK_BUILD/installed" && PRISMA_SCHEMA_ENGINE_BINARY=/bin/false CHECKPOINT_DISABLE=1 \
        "$sdks/../.ci/isolated" 120 "$packages/.bin/prisma" generate >/dev/null)
}

prepare_transactions() {
    local packages
    packages=$(node_environment pg@8.23.1 @types/pg@8.23.1 @types/node@26.6.13 drizzle-orm@0.45.4 kysely@0.29.10)
    transpile_sdk "$SDK_NODE_MODULES"
    ! is_full || add_typed_sdk
    ! is_full || add_prisma
    ln -sf "$packages"/node_modules/{pg,drizzle-orm,kysely,@types} "$SDK_NODE_MODULES"
    cp "$sdks"/tests/transactions/*.mjs "$SDK_BUILD/installed"
    esbuild --log-level=warning "$sdks/typescript/test/cases/world.ts" --outfile="$SDK_BUILD/installed/world.mjs"
}
