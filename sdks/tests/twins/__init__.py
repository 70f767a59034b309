"""Scenarios that are the same in both SDKs, written once.

A test uses the SDK inside app.py, or inside its twin in typescript/test/cases/twins, as if it were in that process:

    run = sdk.start(ctx.approve("Pay?", groups=["finance"]).by)
    sdk.server.approve(run, by="eve", groups=["finance"])
    assert run.result() == "eve"

What is called on `sdk` happens at once. What is built from `app`, `ctx` and `api` is code for later, such as the
program of a workflow. In TypeScript, names become camelCase, and the keywords of a call become its last argument.
"""
