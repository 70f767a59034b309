"""gunicorn app:app --workers 2"""

from flask import Flask, Response, current_app, jsonify

import crane

app = Flask(__name__)
app.config["EFFECTS"] = "effects.txt"
crane.configure(around_step=app.app_context)  # steps can use current_app
crane.running()


@crane.step
def reserve(number: int) -> None:
    with open(current_app.config["EFFECTS"], "a") as effects:
        effects.write(f"reserved {number}\n")


@crane.workflow
def order(ctx: crane.sync.Flow, number: int) -> str:
    reserve(number)
    ctx.signal("paid")
    return f"v1 {number}"


@app.post("/orders/<int:number>")
def create(number: int) -> Response:
    return jsonify(order.start(number).run_id)


@app.post("/payments/<run_id>")
def pay(run_id: str) -> Response:
    handle = order.handle(run_id)
    handle.signal("paid")
    return jsonify(handle.result())
