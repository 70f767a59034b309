-- Which runs may have a call with an unknown outcome.

-- The value of seq at which the run had none. An older version changes seq alone, which puts the run in doubt.
ALTER TABLE runs ADD COLUMN certain_seq bigint;

CREATE INDEX runs_in_doubt ON runs (created_at, run_id) WHERE certain_seq IS DISTINCT FROM seq;
