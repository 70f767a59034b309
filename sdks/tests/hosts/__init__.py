"""The SDKs inside real hosts. `apps` has programs as their users would write them. `.ci/hosts` runs these tests."""
