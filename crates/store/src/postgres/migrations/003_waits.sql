-- What runs wait for that somebody can end: to find them, and to count their waits.

ALTER TABLE runs
    -- The kinds of its open waits: 1 signal, 2 approval, 4 question, and their sums; null without any.
    ADD COLUMN wait_kinds smallint,
    -- How many of each kind, and since when the oldest: [{"kind": .., "count": .., "since": ..}].
    ADD COLUMN waits jsonb;

CREATE INDEX runs_by_waits ON runs (wait_kinds, created_at, run_id) WHERE wait_kinds IS NOT NULL;
