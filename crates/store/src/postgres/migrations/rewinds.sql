-- The latest commits of each series; see commits.rs. Rows are never updated, so that a commit waits for no abandoned
-- one, and a long dump leaves it no chain of versions to walk.
CREATE TABLE commits (
    series bigint NOT NULL,
    number bigint NOT NULL,
    PRIMARY KEY (series, number)
);

CREATE FUNCTION note_commit(p_series bigint, p_number bigint) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO commits VALUES (p_series, p_number);
    IF p_number % 32 = 0 THEN
        DELETE FROM commits WHERE series = p_series AND number BETWEEN p_number - 64 AND p_number - 1;
    END IF;
    RETURN true;
END
$$;

-- One row that knows where it was written. A dump carries its columns, but neither its xmin nor its table's OID.
CREATE TABLE marker (written_in xid NOT NULL, relation oid NOT NULL);

INSERT INTO marker VALUES (pg_current_xact_id()::xid, 'marker'::regclass);

ALTER TABLE nodes
    -- Older versions leave this false. They would repeat the calls of rewound runs.
    ADD COLUMN knows_rewinds boolean NOT NULL DEFAULT false,
    -- After a failover, no shard is taken until then, unless this node is back: only it can tell what it has lost.
    ADD COLUMN awaited_until timestamptz;

-- What follows from a new mark, whoever writes it: every shard is taken up anew, by an owner that reads the mark.
CREATE FUNCTION follow_rewind() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
DECLARE
    marks   jsonb := NEW.value::jsonb -> 'marks';
    -- The lost time may have had marks too, so only the clock leads past its epochs and incarnations.
    seconds numeric := extract(epoch FROM clock_timestamp());
    first   bigint;
BEGIN
    IF marks -> -1 -> 'at' IS NOT DISTINCT FROM OLD.value::jsonb -> 'marks' -> -1 -> 'at' THEN
        RETURN NULL;
    END IF;
    LOCK TABLE nodes IN EXCLUSIVE MODE;
    UPDATE nodes SET dead = true, awaited_until = NULL;
    first := setval('incarnations', greatest(nextval('incarnations') + 1000, (seconds * 1000)::bigint));
    PERFORM FROM shards ORDER BY shard FOR UPDATE;
    UPDATE shards SET epoch = greatest(epoch + 1000000, (seconds * 1000000)::bigint), incarnation = NULL;
    -- The mark covers the failover or the dump that has led to it.
    UPDATE timeline SET id = 0;
    DELETE FROM marker;
    INSERT INTO marker VALUES (pg_current_xact_id()::xid, 'marker'::regclass);
    -- Older versions refuse a database with this row. Incarnations above its checksum have joined after the mark.
    IF marks @> '[{"extent": "certain"}]' THEN
        INSERT INTO migrations (version, name, checksum) VALUES (2147483646, 'rewound', first)
            ON CONFLICT (version) DO UPDATE SET checksum = first WHERE marks -> -1 ->> 'extent' = 'certain';
    END IF;
    RETURN NULL;
END
$$;

-- The load of a dump has an empty search path. The marks that it brings along are not new.
CREATE TRIGGER follow_rewind AFTER INSERT OR UPDATE ON table_rows
    FOR EACH ROW WHEN (NEW.name = 'crane.rewinds.1' AND NEW.key = 'marks' AND current_schema() IS NOT NULL)
    EXECUTE FUNCTION follow_rewind();

-- For an older node that was running already.
CREATE FUNCTION refuse_unaware_node() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    IF EXISTS (SELECT FROM migrations WHERE name = 'rewound') THEN
        RAISE 'this database was rewound, and this version of crane would repeat calls; upgrade node %', NEW.node;
    END IF;
    RETURN NEW;
END
$$;

CREATE TRIGGER refuse_unaware_node BEFORE INSERT ON nodes
    FOR EACH ROW WHEN (NOT NEW.knows_rewinds AND NOT NEW.dead) EXECUTE FUNCTION refuse_unaware_node();
