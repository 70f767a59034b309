, wanted AS MATERIALIZED (
    SELECT w.*, NULL::bigint AS upload_epoch
    FROM unnest($17::uuid[], $18::smallint[], $19::bytea[], $20::bigint[]) AS w (run_id, shard, hash, bytes)
    WHERE (w.run_id IN (SELECT a.run_id FROM added a)) IS TRUE
), sent AS (
    SELECT unnest($21::bytea[]) AS hash, unnest($22::bigint[]) AS number,
           unnest($23::bigint[]) AS checksum, unnest($24::bytea[]) AS data
),
