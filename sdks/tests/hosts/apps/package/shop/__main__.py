import crane
import shop.orders  # noqa: F401

crane.configure(slots=16)
crane.serve()
