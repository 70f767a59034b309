-- What a cluster keeps in common. Applied once, in one transaction, in Crane's own schema.

-- Every start of a node is an incarnation; its row is its lease.
CREATE SEQUENCE incarnations;

CREATE TABLE nodes (
    incarnation bigint PRIMARY KEY,
    node        text NOT NULL,
    -- application_name of its connections.
    application text NOT NULL,
    joined_at   timestamptz NOT NULL,
    lease_until timestamptz NOT NULL,
    -- Declared dead: its lease can never be renewed again, so its shards may be taken.
    dead        boolean NOT NULL DEFAULT false
) WITH (fillfactor = 50);

-- Who owns which shard. The epoch grows with every change of owner; every write names it.
CREATE TABLE shards (
    shard       smallint PRIMARY KEY,
    epoch       bigint NOT NULL DEFAULT 0,
    incarnation bigint
) WITH (fillfactor = 50);

INSERT INTO shards (shard) SELECT generate_series(0, 511);

-- The server's timeline: it changes when a standby takes over, which may have lost the last epochs.
CREATE TABLE timeline (id bigint NOT NULL);

INSERT INTO timeline (id) VALUES (0);

-- One row a run. Live runs: exact but for seq, which the journal's last row has.
CREATE TABLE runs (
    run_id       uuid PRIMARY KEY,
    shard        smallint NOT NULL,
    -- 0 pending, 1 running, 2 waiting; from 10 on ended: 10 completed, 11 failed, 12 cancelled
    status       smallint NOT NULL,
    round        integer NOT NULL,
    seq          bigint NOT NULL,
    created_at   timestamptz NOT NULL,
    completed_at timestamptz,
    wake_at      timestamptz,
    labels       jsonb NOT NULL,
    -- What SQL can read of an ended run; written a moment after its end.
    history      jsonb
) WITH (fillfactor = 80);

CREATE INDEX runs_by_time ON runs (created_at, run_id);
CREATE INDEX runs_by_status ON runs (status, created_at, run_id);
CREATE INDEX runs_unfinished ON runs (created_at, run_id) WHERE status < 10;
CREATE INDEX runs_ended ON runs (completed_at) WHERE status >= 10;
CREATE INDEX runs_undescribed ON runs (shard) WHERE status >= 10 AND history IS NULL;
CREATE INDEX runs_by_label ON runs USING gin (labels jsonb_path_ops);

-- Events of runs, (after, seq] a row, as they were appended or merged. The rows of a run form a
-- chain from 0 to its last event. A row that lies within an earlier one is a leftover and counts
-- for nothing. Who wrote a row is only ever looked at by the checker: in one epoch of a shard it must
-- be one incarnation.
CREATE TABLE journal (
    run_id      uuid NOT NULL,
    after       bigint NOT NULL,
    seq         bigint NOT NULL,
    epoch       bigint NOT NULL,
    incarnation bigint NOT NULL,
    events      bytea NOT NULL,
    PRIMARY KEY (run_id, after),
    CHECK (seq > after)
);

-- Rows: small values by table and key. A table belongs to a shard, or (-1) to all nodes.
CREATE TABLE row_tables (
    name  text COLLATE "C" NOT NULL,
    shard smallint NOT NULL,
    -- Number and bytes of its rows; number of receipts that belong to no run.
    rows  bigint NOT NULL DEFAULT 0,
    bytes bigint NOT NULL DEFAULT 0,
    loose bigint NOT NULL DEFAULT 0,
    PRIMARY KEY (name, shard)
) WITH (fillfactor = 50);

CREATE TABLE table_rows (
    name  text COLLATE "C" NOT NULL,
    shard smallint NOT NULL,
    key   text COLLATE "C" NOT NULL,
    value text NOT NULL,
    PRIMARY KEY (name, shard, key)
);

-- What writes with an idempotency key have returned.
CREATE TABLE receipts (
    name   text COLLATE "C" NOT NULL,
    shard  smallint NOT NULL,
    key    text COLLATE "C" NOT NULL,
    run_id uuid,
    value  text NOT NULL,
    number bigint GENERATED ALWAYS AS IDENTITY,
    PRIMARY KEY (name, shard, key)
);

CREATE INDEX receipts_by_run ON receipts (run_id) WHERE run_id IS NOT NULL;
CREATE INDEX receipts_loose ON receipts (name, shard, number) WHERE run_id IS NULL;

-- Carries out writes of rows in order, all in the caller's transaction.
--
-- The i-th write sets names[ends[i-1]+1 .. ends[i]] (a null value deletes), if the rows
-- checks[check_ends[i-1]+1 .. check_ends[i]] hold what is expected (null: they do not exist), and if
-- incarnation `me` still owns the shard of its fence in that epoch (no epoch: no fence).
--
-- Outcome: 0 written, 1 a repeat, which changes nothing, 2 too many rows, 3 too many bytes (size: how
-- many there would be), 4 fenced (size: the current epoch), 5 a row is not as expected (size: its place
-- among the checks).
--
-- The shards are locked first, in order, as a takeover locks them; then the row of the table. Each
-- statement of a function sees what was committed before it, so that numbers and epochs are exact.
CREATE FUNCTION row_writes(
    me bigint, p_fences smallint[], p_epochs bigint[],
    p_tables text[], p_shards smallint[],
    p_keys text[], p_runs uuid[], p_results text[],
    p_ends int[], p_names text[], p_values text[],
    p_check_ends int[], p_checks text[], p_expected text[],
    max_rows bigint, max_bytes bigint, max_loose bigint
) RETURNS TABLE (outcome smallint, size bigint) LANGUAGE plpgsql AS $$
DECLARE
    has       row_tables%ROWTYPE;
    old_rows  bigint;
    old_bytes bigint;
    new_rows  bigint;
    new_bytes bigint;
    lo        int := 1;
    hi        int;
    check_lo  int := 1;
    check_hi  int;
BEGIN
    PERFORM FROM shards s WHERE s.shard = ANY (p_fences) ORDER BY s.shard FOR SHARE;
    FOR i IN 1 .. cardinality(p_tables) LOOP
        hi := p_ends[i];
        check_hi := p_check_ends[i];
        INSERT INTO row_tables (name, shard) VALUES (p_tables[i], p_shards[i]) ON CONFLICT DO NOTHING;
        SELECT * INTO has FROM row_tables t
            WHERE t.name = p_tables[i] AND t.shard = p_shards[i] FOR UPDATE;
        SELECT count(*), coalesce(sum(octet_length(r.key) + octet_length(r.value)), 0)
            INTO old_rows, old_bytes
            FROM table_rows r
            WHERE r.name = p_tables[i] AND r.shard = p_shards[i] AND r.key = ANY (p_names[lo:hi]);
        SELECT count(c.v), coalesce(sum(octet_length(c.k) + octet_length(c.v)), 0)
            INTO new_rows, new_bytes
            FROM unnest(p_names[lo:hi], p_values[lo:hi]) AS c (k, v);
        SELECT min(c.place) INTO size
            FROM unnest(p_checks[check_lo:check_hi], p_expected[check_lo:check_hi])
                 WITH ORDINALITY AS c (k, v, place)
            LEFT JOIN table_rows r
                ON r.name = p_tables[i] AND r.shard = p_shards[i] AND r.key = c.k
            WHERE r.value IS DISTINCT FROM c.v;
        IF p_epochs[i] IS NOT NULL AND NOT EXISTS (
            SELECT FROM shards s
            WHERE s.shard = p_fences[i] AND s.epoch = p_epochs[i] AND s.incarnation = me
        ) THEN
            outcome := 4;
            size := (SELECT s.epoch FROM shards s WHERE s.shard = p_fences[i]);
        ELSIF EXISTS (
            SELECT FROM receipts r
            WHERE r.name = p_tables[i] AND r.shard = p_shards[i] AND r.key = p_keys[i]
        ) THEN
            outcome := 1;
        ELSIF size IS NOT NULL THEN
            -- Where everything is as this write would make it, it has been carried out before.
            outcome := CASE WHEN hi >= lo AND NOT EXISTS (
                SELECT FROM unnest(p_names[lo:hi], p_values[lo:hi]) AS c (k, v)
                LEFT JOIN table_rows r
                    ON r.name = p_tables[i] AND r.shard = p_shards[i] AND r.key = c.k
                WHERE r.value IS DISTINCT FROM c.v
            ) THEN 1 ELSE 5 END;
        ELSIF new_rows > 0 AND has.rows - old_rows + new_rows > max_rows THEN
            outcome := 2;
            size := has.rows - old_rows + new_rows;
        ELSIF new_rows > 0 AND has.bytes - old_bytes + new_bytes > max_bytes THEN
            outcome := 3;
            size := has.bytes - old_bytes + new_bytes;
        ELSE
            outcome := 0;
            DELETE FROM table_rows r USING unnest(p_names[lo:hi], p_values[lo:hi]) AS c (k, v)
                WHERE c.v IS NULL
                  AND r.name = p_tables[i] AND r.shard = p_shards[i] AND r.key = c.k;
            INSERT INTO table_rows (name, shard, key, value)
                SELECT p_tables[i], p_shards[i], c.k, c.v
                FROM unnest(p_names[lo:hi], p_values[lo:hi]) AS c (k, v) WHERE c.v IS NOT NULL
                ON CONFLICT (name, shard, key) DO UPDATE SET value = excluded.value;
            IF p_keys[i] IS NOT NULL THEN
                INSERT INTO receipts (name, shard, key, run_id, value)
                    VALUES (p_tables[i], p_shards[i], p_keys[i], p_runs[i], p_results[i]);
            END IF;
            IF p_keys[i] IS NOT NULL AND p_runs[i] IS NULL THEN
                has.loose := has.loose + 1;
                IF has.loose > max_loose THEN
                    DELETE FROM receipts r
                    WHERE r.name = p_tables[i] AND r.shard = p_shards[i] AND r.key = (
                        SELECT o.key FROM receipts o
                        WHERE o.name = p_tables[i] AND o.shard = p_shards[i] AND o.run_id IS NULL
                        ORDER BY o.number LIMIT 1);
                    has.loose := has.loose - 1;
                END IF;
            END IF;
            UPDATE row_tables t SET rows = has.rows - old_rows + new_rows,
                                    bytes = has.bytes - old_bytes + new_bytes,
                                    loose = has.loose
                WHERE t.name = p_tables[i] AND t.shard = p_shards[i];
        END IF;
        size := coalesce(size, 0);
        lo := hi + 1;
        check_lo := check_hi + 1;
        RETURN NEXT;
    END LOOP;
END
$$;
