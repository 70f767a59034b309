-- What figures count of a run, and its scores. An older version leaves these columns as they are.

ALTER TABLE runs
    -- What it has spent on all models, as of its last change of status at the latest; null without any. The cost is in
    -- billionths of a dollar. They are whole numbers, which this type adds fastest.
    ADD COLUMN tokens double precision,
    ADD COLUMN input_tokens double precision,
    ADD COLUMN output_tokens double precision,
    ADD COLUMN cost double precision,
    ADD COLUMN plan text COLLATE "C",
    -- Its only model. With several, models has the four amounts of each: [{"model": .., "tokens": .., ..}].
    ADD COLUMN model text COLLATE "C",
    ADD COLUMN models jsonb;

-- The foreign key removes the scores also when an older version removes their run.
CREATE TABLE run_scores (
    run_id   uuid NOT NULL REFERENCES runs ON DELETE CASCADE,
    name     text COLLATE "C" NOT NULL,
    value    double precision NOT NULL,
    comment  text,
    given_by text,
    given_at timestamptz NOT NULL,
    -- How often it was set.
    changes  integer NOT NULL,
    PRIMARY KEY (run_id, name)
);

CREATE INDEX run_scores_by_value ON run_scores (name, value);
