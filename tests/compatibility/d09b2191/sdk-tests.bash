# shellcheck shell=bash
# The tests of this release's SDKs that .ci/compatibility runs against today's program. Paths are below its sdks/.

broad_form() {
    build_typescript
    python_tests python/tests/test_{agents,client,schedules}.py tests/test_{protocol,failures}.py
    node_tests typescript/build/{agents,client,sdk}.test.js
}
