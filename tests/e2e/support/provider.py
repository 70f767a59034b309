"""The example's fake model as a process that can be killed. It bills each request before it answers."""

import signal

from fakes import model, web


def respond(path, request, key):
    turn = 1 + sum(message["role"] == "assistant" for message in request["messages"])
    bill = {"ticket": model.facts(request)["ticket"]["id"], "turn": turn, **model.usage(request)}
    web.post(f"{web.COMPANY}/bill", bill)
    return model.respond(path, request, key)


web.serve(web.MODEL_PORT, respond)
print("ready", flush=True)
signal.pause()
