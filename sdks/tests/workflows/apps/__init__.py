"""The programs that the tests start. Each has a twin of the same name in typescript/test/cases."""
