-- Payloads: inputs and outputs that are stored apart from events, equal ones once.

-- A statement that adds or removes references or blocks locks the payload's row here first.
CREATE TABLE payloads (
    hash  bytea PRIMARY KEY,
    bytes bigint NOT NULL
) WITH (fillfactor = 80);

-- The JSON text of a payload in blocks of 256 KiB, numbered from 0.
CREATE TABLE payload_blocks (
    hash     bytea NOT NULL,
    number   bigint NOT NULL,
    checksum bigint NOT NULL,
    data     bytea NOT NULL,
    PRIMARY KEY (hash, number)
);

-- Not compressed: that would take several times as long as the write, while other runs wait.
ALTER TABLE payload_blocks ALTER COLUMN data SET STORAGE EXTERNAL;

-- A reference keeps a payload while events of its run name it, or while it is being uploaded for them.
CREATE TABLE payload_references (
    run_id       uuid NOT NULL,
    hash         bytea NOT NULL,
    shard        smallint NOT NULL,
    named        boolean NOT NULL,
    -- The epoch in which it is uploaded. Once the shard has another, the events cannot follow any more.
    upload_epoch bigint,
    PRIMARY KEY (run_id, hash)
);

CREATE INDEX payload_references_by_hash ON payload_references (hash, named);
CREATE INDEX payload_references_unnamed ON payload_references (hash) WHERE NOT named;

-- Removes some references that keep nothing any more, and each payload with its last one. Returns how many
-- references it has looked at.
--
-- Each statement of a function sees what was committed before it: after the lock, all references of the payload.
-- A writer that comes later waits for the lock, and then inserts the payload again.
CREATE FUNCTION release_payloads(max_references bigint, max_bytes bigint)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    unused record;
    seen   bigint := 0;
    freed  bigint := 0;
BEGIN
    FOR unused IN
        SELECT r.run_id, r.hash, p.bytes
        FROM payload_references r
        JOIN shards s ON s.shard = r.shard
        JOIN payloads p ON p.hash = r.hash
        WHERE NOT r.named AND coalesce(r.upload_epoch, -1) < s.epoch
        LIMIT max_references FOR UPDATE OF p SKIP LOCKED
    LOOP
        seen := seen + 1;
        DELETE FROM payload_references r USING shards s
            WHERE r.run_id = unused.run_id AND r.hash = unused.hash AND s.shard = r.shard
              AND NOT r.named AND coalesce(r.upload_epoch, -1) < s.epoch;
        IF NOT EXISTS (SELECT FROM payload_references r WHERE r.hash = unused.hash) THEN
            DELETE FROM payload_blocks b WHERE b.hash = unused.hash;
            DELETE FROM payloads p WHERE p.hash = unused.hash;
            freed := freed + unused.bytes;
            EXIT WHEN freed >= max_bytes;
        END IF;
    END LOOP;
    RETURN seen;
END
$$;

CREATE VIEW crane_payloads AS
SELECT r.run_id,
       encode(p.hash, 'hex') AS hash,
       p.bytes,
       (SELECT convert_from(string_agg(b.data, ''::bytea ORDER BY b.number), 'UTF8')
        FROM payload_blocks b WHERE b.hash = p.hash) AS value
FROM payload_references r JOIN payloads p ON p.hash = r.hash
WHERE r.named;

COMMENT ON VIEW crane_payloads IS
    'One row for each payload of a run. value is its JSON text, which is read only when it is selected.';

COMMENT ON VIEW crane_steps IS
    'One row a step of an ended run that started at least once or was decided on. An input or output that is stored apart is {"$payload": {"bytes": N, "hash": ".."}}, see crane_payloads; others of more than 16 KiB are null. Sizes are in input_bytes and output_bytes.';
