"""The Python SDK leaves its host alone. sdks/typescript/test has the same for TypeScript."""
