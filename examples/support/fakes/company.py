"""Stands for the systems of a shop. It keeps chat messages and mails in memory, and prints them."""

import threading
import time

RECORDS = {
    "/orders": [{"id": "A-17", "item": "teapot"}],
    "/invoices": [{"order": "A-17", "euros": 41, "paid": True}],
    "/parcels": ["P-4711"],
    "/tracking": "Your parcel arrives tomorrow.",
    "/handbook": "Shipping is free when a parcel is late.",
}


class Company:
    """All systems at one address. Like many real services, it accepts each idempotency key once."""

    def __init__(self, show=print):
        self.chat, self.mails = [], []
        self._show, self._keys, self._lock = show, set(), threading.Lock()

    def respond(self, path, body, key):
        """Answers one request."""
        with self._lock:
            if key and key in self._keys:
                return None
            self._keys.add(key)
            match path:
                case "/customer":
                    return {"name": body["email"].split("@")[0].title()}
                case "/chat":
                    self.chat.append(body)
                    self._show("\nchat: {ticket}: {text}\n      approve it at {link}".format(**body))
                case "/mail":
                    self.mails.append(body | {"at": time.time()})
                    self._show("\nmail to {to}: {subject}\n      {text}".format(**body))
                case "/answers":
                    answers = (mail for mail in self.mails if mail["subject"].startswith("Re: "))
                    return sum(body["since"] <= mail["at"] < body["until"] for mail in answers)
                case _:
                    return RECORDS[path]
