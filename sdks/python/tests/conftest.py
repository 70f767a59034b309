from replays import model, way

__all__ = ["model", "way"]
