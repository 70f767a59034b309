# shellcheck shell=bash
# The tests of this release's SDKs that .ci/compatibility runs against today's program. Paths are below its sdks/.

short_form() {
    prepare
    python_tests python/tests/test_{chat_passes,client}.py tests/test_protocol.py tests/workflows/test_steps.py
    node_tests typescript/build/{client,workflows}.test.js
}

broad_form() {
    let_the_bank_find_the_payment
    keep_look_ups_at_their_bank
    prepare
    python_tests python/tests/test_{administration,agents,applications,approvals,chat_passes,client,functions}.py \
        python/tests/test_{look_ups,reconciling,safeguards,schedules,scores,signals,sqlite_transactions,step_tools}.py \
        python/tests/test_{thread_turns,workflows,workflow_replays}.py tests/test_{protocol,permits}.py \
        tests/apps tests/files/test_routes.py tests/workflows/test_{changes,crashes,customers,ends,retries,steps,waits}.py \
        tests/workflows/threads/test_{delays,messages,turns}.py
    node_tests typescript/build/{administration,agents,applications,approvals,client,errors,passes,reconcile}.test.js \
        typescript/build/{record,safeguards,scores,sdk,step-tools,threads,values,workflows}.test.js
}

prepare() {
    unpack 01e03355 tests/kit
    build_typescript
    # Without this variable, the release's conftest.py would install tools and compile the SDK again.
    export SDK_BUILD=$PWD
}

# The release's `undo` refunded a payment that no look-up had found, so the bank may have paid out money that it never
# took. That is corrected. The test still expects its refund, for a payment that the bank can find by then.
let_the_bank_find_the_payment() {
    sed -i "/keeps the undos of a cancelled run back/,/client.undo/ s/await client.undo/claim.find = () => ({ id: 'found' }); &/" \
        typescript/test/reconcile.test.ts
}

# Look-ups go on after a run has ended, so those of an earlier test would reach the bank of the next one.
keep_look_ups_at_their_bank() {
    sed -i -e 's/^LOST = .*/&\nBANK_OF_PAYMENT = {}/' \
        -e 's/self.paid.append(crane.current().reference)/&; BANK_OF_PAYMENT[crane.current().reference] = self/' \
        -e 's/self.looks.append(crane.current().reference)/self = BANK_OF_PAYMENT.get(crane.current().reference, self); &/' \
        python/tests/payouts.py
}
