# shellcheck shell=bash
# The tests of this release's SDKs that .ci/compatibility runs against today's program. Paths are below its sdks/.

broad_form() {
    vary_retries_instead_of_timeouts
    build_typescript
    python_tests python/tests/test_{administration,agents,applications,chat_passes,client,functions,schedules}.py \
        python/tests/test_{scores,thread_turns,workflows,workflow_replays}.py tests/test_{protocol,permits}.py \
        tests/apps tests/files/test_routes.py tests/workflows/test_{changes,crashes,customers,ends,retries,steps,waits}.py \
        tests/workflows/threads/test_{delays,messages,turns}.py
    node_tests typescript/build/{administration,agents,applications,client,errors,passes,record,scores,sdk}.test.js \
        typescript/build/{threads,values,workflows}.test.js
}
