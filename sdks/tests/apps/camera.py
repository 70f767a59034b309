"""An MCP server on standard input and output, whose only tool returns the image in its argument."""

import json
import sys
from typing import Any

RESULTS: dict[str, Any] = {
    "initialize": {
        "protocolVersion": "2025-06-18",
        "capabilities": {"tools": {}},
        "serverInfo": {"name": "camera", "version": "1"},
    },
    "tools/list": {"tools": [{"name": "shoot", "inputSchema": {"type": "object"}}]},
    "tools/call": {"content": [{"type": "image", "mimeType": "image/png", "data": sys.argv[1]}]},
}

for line in sys.stdin:
    request = json.loads(line)
    if "id" in request:
        result = RESULTS.get(request["method"])
        outcome = {"result": result} if result else {"error": {"code": -32601, "message": "unknown method"}}
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **outcome}), flush=True)
