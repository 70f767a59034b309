-- The large table. Unlike table_rows it has no counters, so writes lock only their own rows.
CREATE TABLE large_rows (
    key   text COLLATE "C" PRIMARY KEY,
    -- Null only within large_writes, in a row that stands for the lock of a missing one.
    value text
) WITH (fillfactor = 90);

-- Older versions leave this false. Their retention would remove the runs and files that large_rows keeps.
ALTER TABLE nodes ADD COLUMN keeps_large_tables boolean NOT NULL DEFAULT false;

-- The first write adds a row to migrations, for which older versions refuse the database.
CREATE FUNCTION has_large_table() RETURNS boolean LANGUAGE sql
    AS $$ SELECT EXISTS (SELECT FROM migrations WHERE version = 2147483647) $$;

CREATE FUNCTION has_older_node() RETURNS boolean LANGUAGE sql
    AS $$ SELECT EXISTS (
        SELECT FROM nodes WHERE NOT keeps_large_tables AND NOT dead AND lease_until > clock_timestamp()
    ) $$;

-- That does not stop a process which has opened the database before, and was without a lease at that moment.
CREATE FUNCTION refuse_older_node() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    IF has_large_table() THEN
        RAISE 'this database has threads, which this version of crane lacks; upgrade node %', NEW.node;
    END IF;
    RETURN NEW;
END
$$;

CREATE TRIGGER refuse_older_node BEFORE INSERT ON nodes
    FOR EACH ROW WHEN (NOT NEW.keeps_large_tables) EXECUTE FUNCTION refuse_older_node();

-- As row_writes, for the large table. Another outcome is 6: a node of an older version has a lease.
--
-- The rows of p_locks are locked first, in order. They are those that a write expects, or else those that it sets.
CREATE FUNCTION large_writes(
    me bigint, p_fences smallint[], p_epochs bigint[],
    p_ends int[], p_names text[], p_values text[],
    p_check_ends int[], p_checks text[], p_expected text[], p_locks text[]
) RETURNS TABLE (outcome smallint, size bigint) LANGUAGE plpgsql AS $$
DECLARE
    lo       int := 1;
    hi       int;
    check_lo int := 1;
    check_hi int;
BEGIN
    IF NOT EXISTS (SELECT FROM migrations m WHERE m.version = 2147483647) THEN
        -- No node joins or renews its lease between the look and the commit.
        LOCK TABLE nodes IN SHARE MODE;
        IF has_older_node() THEN
            RETURN QUERY SELECT 6::smallint, 0::bigint FROM unnest(p_ends);
            RETURN;
        END IF;
        INSERT INTO migrations (version, name, checksum) VALUES (2147483647, 'large_table', 0)
            ON CONFLICT DO NOTHING;
    END IF;
    PERFORM FROM shards s WHERE s.shard = ANY (p_fences) ORDER BY s.shard FOR SHARE;
    INSERT INTO large_rows (key)
        SELECT DISTINCT l.k COLLATE "C" FROM unnest(p_locks) AS l (k) ORDER BY 1
        ON CONFLICT (key) DO UPDATE SET value = NULL WHERE false;
    FOR i IN 1 .. cardinality(p_ends) LOOP
        hi := p_ends[i];
        check_hi := p_check_ends[i];
        SELECT min(c.place) INTO size
            FROM unnest(p_checks[check_lo:check_hi], p_expected[check_lo:check_hi])
                 WITH ORDINALITY AS c (k, v, place)
            WHERE (SELECT r.value FROM large_rows r WHERE r.key = c.k) IS DISTINCT FROM c.v;
        outcome := 0;
        IF p_epochs[i] IS NOT NULL THEN
            PERFORM FROM shards s WHERE s.shard = p_fences[i] AND s.epoch = p_epochs[i] AND s.incarnation = me;
            outcome := CASE WHEN FOUND THEN 0 ELSE 4 END;
        END IF;
        IF outcome = 4 THEN
            size := (SELECT s.epoch FROM shards s WHERE s.shard = p_fences[i]);
        ELSIF size IS NOT NULL THEN
            -- Where everything is as this write would make it, it has been carried out before.
            outcome := CASE WHEN hi >= lo AND NOT EXISTS (
                SELECT FROM unnest(p_names[lo:hi], p_values[lo:hi]) AS c (k, v)
                WHERE (SELECT r.value FROM large_rows r WHERE r.key = c.k) IS DISTINCT FROM c.v
            ) THEN 1 ELSE 5 END;
        ELSE
            WITH changes AS (
                SELECT * FROM unnest(p_names[lo:hi], p_values[lo:hi]) AS c (k, v)
            ), deleted AS (
                DELETE FROM large_rows r WHERE r.key = ANY (ARRAY(SELECT k FROM changes WHERE v IS NULL))
            )
            INSERT INTO large_rows (key, value) SELECT k, v FROM changes WHERE v IS NOT NULL
                ON CONFLICT (key) DO UPDATE SET value = excluded.value;
        END IF;
        size := coalesce(size, 0);
        lo := hi + 1;
        check_lo := check_hi + 1;
        RETURN NEXT;
    END LOOP;
    DELETE FROM large_rows r WHERE r.key = ANY (p_locks) AND r.value IS NULL;
END
$$;
