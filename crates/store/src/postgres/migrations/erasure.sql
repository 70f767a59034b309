-- The ids of erased runs. No run is created with one of them, until retention removes its row.
CREATE TABLE erased_runs (
    run_id    uuid PRIMARY KEY,
    erased_at timestamptz NOT NULL
);
CREATE INDEX erased_runs_by_time ON erased_runs (erased_at);
