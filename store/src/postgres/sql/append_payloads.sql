, wanted AS MATERIALIZED (
    SELECT w.*, NULL::bigint AS upload_epoch
    FROM unnest($16::uuid[], $17::smallint[], $18::bytea[], $19::bigint[]) AS w (run_id, shard, hash, bytes)
    WHERE (w.run_id IN (SELECT a.run_id FROM added a)) IS TRUE
), sent AS (
    SELECT unnest($20::bytea[]) AS hash, unnest($21::bigint[]) AS number,
           unnest($22::bigint[]) AS checksum, unnest($23::bytea[]) AS data
),
