-- What lists and searches need of long runs that have ended. Any row may be deleted: the next reader writes it again.
-- The foreign key removes a digest also when an older version removes its run.
CREATE TABLE run_digests (
    run_id uuid PRIMARY KEY REFERENCES runs ON DELETE CASCADE,
    -- The last event of the run when the digest was made.
    seq    bigint NOT NULL,
    form   text NOT NULL,
    digest text NOT NULL
);
